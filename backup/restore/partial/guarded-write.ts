/**
 * Writes keys of one slot to a live table in one transaction, at most once, and learns what it did even if its reply is lost.
 *
 *   WATCH receipt keys… · EXISTS key… · MULTI · SET receipt 1 · the writes · EXEC · WAIT
 *
 * Invariants
 * 1. Which keys the transaction writes is known before EXEC, because WATCH cancels it if a client creates one of them.
 * 2. The receipt exists exactly if the transaction took effect. A failover keeps or loses both together.
 * 3. After an EXEC that no follower has confirmed, `SET receipt 0 NX` settles the question: it finds the receipt, or it
 *    cancels an EXEC that is still on its way. The keys themselves are never read back, because a client may have changed them.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { Command } from "../../../operator/redis/command-socket.ts";
import { toError } from "../../../operator/redis/link.ts";
import { ErrorReply, type Reply } from "../../../operator/redis/reply-parser.ts";
import { type Lane, type Result, repliesOf } from "../../../operator/redis/routed-server.ts";
import { itemsOf } from "../../../operator/redis/server.ts";

export interface KeyWrite {
  readonly key: Buffer;
  /** The last one gives the key its value. */
  readonly commands: readonly Command[];
}

export interface GuardedRequest<Write extends KeyWrite> {
  readonly database: number;
  readonly writes: readonly Write[];
  readonly isReplacing: boolean;
  /** Undefined if the user may write no work key. The outcome may then stay unknown. */
  readonly receipt: { readonly name: Buffer; readonly seconds: number } | undefined;
  /** Runs after WATCH, so that a failover after its checks cancels the transaction. It must send no WAIT. */
  readonly verify?: () => Promise<void>;
}

export type GuardedOutcome<Write> =
  /** The other keys exist, and were kept. An error is `Refused` or `Interrupted`. `results` is undefined if the reply was lost. */
  | { readonly kind: "done"; readonly written: readonly Write[]; readonly results: readonly Result[] | undefined }
  /** Nothing was written, and another try may succeed. */
  | { readonly kind: "cancelled" }
  /** Nothing was written. */
  | { readonly kind: "refused"; readonly error: OperatingError }
  | { readonly kind: "unknown" };

export class GuardedWrite<Write extends KeyWrite> {
  readonly #lane: Lane;
  readonly #request: GuardedRequest<Write>;
  /** Set from the moment at which EXEC is sent. */
  #sent: Extract<GuardedOutcome<Write>, { kind: "done" }> | undefined;

  constructor(lane: Lane, request: GuardedRequest<Write>) {
    this.#lane = lane;
    this.#request = request;
  }

  /** One try within `lane.attempt`. Call it again after an interruption, until it resolves. */
  async advance(): Promise<GuardedOutcome<Write>> {
    return (this.#sent === undefined ? await this.#execute() : undefined) ?? (await this.#settle());
  }

  /** Undefined if the outcome is not certain. */
  async #execute(): Promise<GuardedOutcome<Write> | undefined> {
    const lane = this.#lane;
    const { database, writes, isReplacing, receipt, verify } = this.#request;
    const keys = writes.map(({ key }) => key);
    // WATCH belongs to one connection, so the node must not change.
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
    const { results, isConfirmed } = await lane.confirm(node, { writes: transaction, reads: [] }, database);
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
    return isConfirmed || !hasReceipt ? this.#sent : undefined;
  }

  async #settle(): Promise<GuardedOutcome<Write>> {
    const { database, receipt } = this.#request;
    if (receipt === undefined || this.#sent === undefined) return { kind: "unknown" };
    const { name, seconds } = receipt;
    // EXPIRE always writes, so WAIT covers the transaction before it.
    const writes = [
      ["SET", name, 0, "NX", "EX", seconds],
      ["EXPIRE", name, seconds],
    ];
    const lane = this.#lane;
    const results = await lane.replicate(lane.target.leaderOf(name), { writes, reads: [["GET", name]] }, database);
    if (results.some(isError)) return { kind: "unknown" };
    return String(repliesOf(results).at(-1)) === "1" ? this.#sent : { kind: "cancelled" };
  }
}

/** The replies within that of EXEC, with an OperatingError for each error. */
export function toResults({ target }: Lane, reply: Reply): Result[] {
  return itemsOf(reply).map((item) => (item instanceof ErrorReply ? toError(target.address, item) : item));
}

export function isError(result: unknown): result is OperatingError {
  return result instanceof OperatingError;
}
