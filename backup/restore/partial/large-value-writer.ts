/**
 * Writes a large value of a partial restore into a live table. The value is built under a work key.
 * One transaction (guarded-write.ts) then sets its expiry and renames it.
 * If the target refuses a value, that is recorded and the restore continues.
 */

import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { interrupted } from "../../../operator/redis/link.ts";
import type { Reply } from "../../../operator/redis/reply-parser.ts";
import { errorReplyOf } from "../../../operator/redis/server.ts";
import type { Channel } from "../../../operator/redis/writer/channel.ts";
import { KeyWriter } from "../../../operator/redis/writer/key-writer.ts";
import { OversizedPieces } from "../../../operator/redis/writer/oversized-pieces.ts";
import { lostPieces } from "../../../operator/redis/writer/piece-writer.ts";
import type { LargeValue } from "../stored-value.ts";
import { clockOf, TABLE_PLAN } from "../target-table.ts";
import { isError, toResults } from "./guarded-write.ts";
import { type LiveTable, MAX_TRIES, UNKNOWN, UNSTEADY, WRONG_WORK_KEY, wallMsOf } from "./live-table.ts";
import type { Outcome } from "./outcomes.ts";
import type { WorkKeyForm } from "./work-key-set.ts";

const MAX_REFUSALS = 3;

export class LargeValueWriter {
  readonly #table: LiveTable;
  readonly #oversized = new OversizedPieces();

  constructor(table: LiveTable) {
    this.#table = table;
  }

  /** Writes one large value, with retries, and records the result in the table's `outcomes`. */
  async write(database: number, value: LargeValue, onSent: (sizeBytes: number) => void): Promise<void> {
    const { outcomes, workKeys } = this.#table;
    if ((await this.#table.dropSettled(database, [value])).length === 0) return;
    let [formIndex, refusalCount] = [0, 0];
    let cause: unknown = UNSTEADY;
    for (let tries = 0; tries < MAX_TRIES && refusalCount < MAX_REFUSALS; tries++) {
      const form = workKeys.forms[formIndex];
      if (form === undefined) {
        cause = `a large value needs a work key in its slot, such as the key with a suffix: ${messageOf(cause)}`;
        break;
      }
      try {
        const outcome = await this.#try(value, { database, form, onSent });
        if (outcome === "unknown") return outcomes.noteRefused(database, value.key, UNKNOWN);
        return outcomes.note(outcome, database, value.key);
      } catch (error) {
        if (codeOf(error) === "Changed") continue;
        if (codeOf(error) === "NoRoom") return outcomes.noteRefused(database, value.key, error);
        if (codeOf(error) !== "Refused") throw error;
        cause = error;
        // If the target refused the work key's name, try the next WorkKeyForm.
        // Retry other refusals up to MAX_REFUSALS times, because a command can fail just because a failover lost an earlier part
        // of the value.
        if (WRONG_WORK_KEY.test(errorReplyOf(error))) formIndex++;
        else refusalCount++;
      } finally {
        await this.#table.clearWorkKeys();
      }
    }
    outcomes.noteRefused(database, value.key, cause);
  }

  /**
   * Makes one attempt to build the value under a work key and rename it to its real key.
   * @throws OperatingError `Refused`, `NoRoom`, or `Changed` if another attempt may succeed.
   */
  async #try(
    value: LargeValue,
    how: { readonly database: number; readonly form: WorkKeyForm; readonly onSent: (sizeBytes: number) => void },
  ): Promise<Outcome | "unknown"> {
    const { lane, workKeys } = this.#table;
    const { database, form, onSent } = how;
    const { key } = value;
    const expireAtMs = wallMsOf(await value.readExpiry());
    const build = async () => {
      await workKeys.clear();
      const into = workKeys.createName(key, form);
      workKeys.add(database, into);
      const deps = { clock: clockOf(lane.target), onSent, oversized: this.#oversized };
      const keys = new KeyWriter(this.#openPieceChannel(database), { ...TABLE_PLAN, workKey: into }, deps);
      const built = await keys.build(key, value);
      return (await built.isGone()) ? undefined : built;
    };
    // Do not retry after OOM. Each retry would fill the table again, and its clients would get OOM each time.
    const writer = await this.#table.insist(() =>
      build().catch((error: unknown) => {
        if (!errorReplyOf(error).startsWith("OOM")) throw error;
        throw new OperatingError("NoRoom", `the target has no room for it: ${messageOf(error)}`);
      }),
    );
    if (writer === undefined || this.#table.hasPassed(expireAtMs)) return "expired";
    const { into } = writer;
    const commands = [
      expireAtMs === 0 ? ["PERSIST", into] : ["PEXPIREAT", into, expireAtMs],
      [this.#table.isReplacing ? "RENAME" : "RENAMENX", into, key],
    ];
    const verify = () => writer.verify((reads) => lane.send(lane.target.leaderOf(into), reads, database));
    const outcome = await this.#table.commit({ database, writes: [{ key, commands }], verify }, form);
    if (outcome.kind === "refused") throw outcome.error;
    if (outcome.kind === "unknown") return "unknown";
    if (outcome.kind === "cancelled") throw lostPieces();
    const [result] = outcome.results ?? [];
    if (!isError(result)) return outcome.written.length === 0 || result === 0 ? "kept" : "restored";
    if (this.#table.hasPassed(expireAtMs)) return "expired";
    throw result;
  }

  /** Sends each batch of pieces as a transaction that ends with EXPIRE, so that no failure leaves the work key without an expiry. */
  #openPieceChannel(database: number): Channel {
    const { lane, workKeys } = this.#table;
    return {
      isConfirming: true,
      async send(into, pieces, reads = []) {
        const writes = [["MULTI"], ...pieces, ["EXPIRE", into, workKeys.seconds], ["EXEC"]];
        const results = await lane.replicate(lane.target.leaderOf(into), { writes, reads }, database);
        const refusal = results.slice(0, writes.length).find(isError);
        if (refusal !== undefined) throw refusal;
        const executed = results[writes.length - 1] as Reply;
        if (executed === null) throw interrupted("the target has cancelled a transaction");
        const replies = toResults(lane, executed).slice(0, pieces.length);
        const failure = replies.find((reply) => isError(reply) && reply.code !== "Refused");
        if (failure !== undefined) throw failure;
        return [...replies, ...results.slice(writes.length)];
      },
    };
  }
}
