/**
 * Writes keys of one slot to a live table in one transaction, at most once.
 * The transaction also sets a work key, the "receipt". If the reply is lost, the receipt shows whether the transaction ran.
 *
 *   WATCH receipt keys… · EXISTS key… · MULTI · SET receipt 1 · the writes · EXEC · WAIT · WAITAOF
 *
 * Invariants
 * 1. EXISTS decides which keys are written. If a client creates one of them before EXEC, WATCH cancels the transaction.
 * 2. The receipt has the value 1 if and only if the transaction took effect. A failover or a power cut keeps or loses both together.
 * 3. If no follower has confirmed the EXEC, `SET receipt 0 NX` settles the outcome. Either the receipt already exists, or this
 *    write triggers the WATCH and cancels an EXEC that is still in flight.
 *    The restored keys are never read back, because a client may have changed them.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { Command } from "../../../operator/redis/command-socket.ts";
import { toError } from "../../../operator/redis/link.ts";
import { ErrorReply, type Reply } from "../../../operator/redis/reply-parser.ts";
import { type Lane, type Result, repliesOf } from "../../../operator/redis/routed-server.ts";
import { itemsOf } from "../../../operator/redis/server.ts";

export interface KeyWrite {
  readonly key: Buffer;
  /** The commands that write the key. The last command gives the key its value. */
  readonly commands: readonly Command[];
}

export interface GuardedRequest<Write extends KeyWrite> {
  readonly database: number;
  readonly writes: readonly Write[];
  readonly isReplacing: boolean;
  /**
   * The work key that proves that the transaction ran. Undefined if the user may not write work keys, in which case the outcome
   * may stay unknown.
   */
  readonly receipt: { readonly name: Buffer; readonly seconds: number } | undefined;
  /**
   * Extra checks before the transaction. They run after WATCH, so that a later failover cancels the transaction.
   * They must not send WAIT.
   */
  readonly verify?: () => Promise<void>;
}

export type GuardedOutcome<Write> =
  /**
   * The write is finished. Keys that are not in `written` already existed and were kept.
   * `results` has the reply for each written key, which may be a `Refused` or `Interrupted` error.
   * It is undefined if the reply to EXEC was lost.
   */
  | { readonly kind: "done"; readonly written: readonly Write[]; readonly results: readonly Result[] | undefined }
  /** Nothing was written, and another try may succeed. */
  | { readonly kind: "cancelled" }
  /** The target refused a command with `error`, and nothing was written. */
  | { readonly kind: "refused"; readonly error: OperatingError }
  | { readonly kind: "unknown" };

export class GuardedWrite<Write extends KeyWrite> {
  readonly #lane: Lane;
  readonly #request: GuardedRequest<Write>;
  /** The outcome to report if the transaction turns out to have run. Undefined until EXEC is sent. */
  #sent: Extract<GuardedOutcome<Write>, { kind: "done" }> | undefined;

  constructor(lane: Lane, request: GuardedRequest<Write>) {
    this.#lane = lane;
    this.#request = request;
  }

  /**
   * Runs the transaction or, if it was already sent, finds out its outcome.
   * Call this inside `lane.attempt`, and call it again after each interruption.
   */
  async advance(): Promise<GuardedOutcome<Write>> {
    return (this.#sent === undefined ? await this.#execute() : undefined) ?? (await this.#settle());
  }

  /** Runs the transaction. Returns undefined if its outcome is uncertain. */
  async #execute(): Promise<GuardedOutcome<Write> | undefined> {
    const lane = this.#lane;
    const { database, writes, isReplacing, receipt, verify } = this.#request;
    const keys = writes.map(({ key }) => key);
    // Look up the leader only once, because WATCH and EXEC must use the same connection.
    const node = lane.target.leaderOf(keys[0] as Buffer);
    const checked = isReplacing ? [] : keys;
    const watched = [...(receipt ? [receipt.name] : []), ...checked];
    const checks = checked.map((key) => ["EXISTS", key]);
    const found = await lane.send(node, watched.length === 0 ? [] : [["WATCH", ...watched], ...checks], database);
    const written = writes.filter((_, index) => isReplacing || found[index + 1] === 0);
    const denial = found.find(isError);
    if (denial !== undefined || written.length === 0) {
      await lane.send(node, [["UNWATCH"]], database);
      return denial === undefined ? { kind: "done", written, results: [] } : { kind: "refused", error: denial };
    }
    await verify?.();
    const head = receipt ? [["SET", receipt.name, 1, "EX", receipt.seconds]] : [];
    const transaction = [["MULTI"], ...head, ...written.flatMap(({ commands }) => commands), ["EXEC"]];
    this.#sent = { kind: "done", written, results: undefined };
    const { results, isConfirmed } = await lane.confirm(
      node,
      { writes: transaction, reads: [], mustSync: true },
      database,
    );
    const error = results.find(isError);
    if (error !== undefined) return { kind: "refused", error };
    if (results.at(-1) === null) return { kind: "cancelled" };
    const replies = toResults(lane, results.at(-1) as Reply);
    let end = head.length;
    const lastReplies = written.map(({ commands }) => {
      end += commands.length;
      return replies[end - 1] as Result;
    });
    this.#sent = { kind: "done", written, results: lastReplies };
    const hasReceipt = receipt !== undefined && !isError(replies[0]);
    if (!isConfirmed && hasReceipt) return undefined;
    lane.target.hasUnconfirmedWrites ||= !isConfirmed;
    return this.#sent;
  }

  async #settle(): Promise<GuardedOutcome<Write>> {
    const { database, receipt } = this.#request;
    if (receipt === undefined || this.#sent === undefined) return { kind: "unknown" };
    const { name, seconds } = receipt;
    // Add EXPIRE to force a write even if SET NX does nothing.
    // A follower that confirms this write to the following WAIT must then have the earlier transaction too.
    const writes = [
      ["SET", name, 0, "NX", "EX", seconds],
      ["EXPIRE", name, seconds],
    ];
    const lane = this.#lane;
    const { results, isConfirmed } = await lane.confirm(
      lane.target.leaderOf(name),
      { writes, reads: [["GET", name]], mustSync: true },
      database,
    );
    if (results.some(isError)) return { kind: "unknown" };
    lane.target.hasUnconfirmedWrites ||= !isConfirmed;
    return String(repliesOf(results).at(-1)) === "1" ? this.#sent : { kind: "cancelled" };
  }
}

/** Returns the elements of an EXEC reply, with each error reply converted to an OperatingError. */
export function toResults({ target }: Lane, reply: Reply): Result[] {
  return itemsOf(reply).map((item) => (item instanceof ErrorReply ? toError(target.address, item) : item));
}

export function isError(result: unknown): result is OperatingError {
  return result instanceof OperatingError;
}
