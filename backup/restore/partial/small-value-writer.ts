/**
 * Writes the small values of a partial restore into a live table, in transactions of one slot each (guarded-write.ts).
 * If the target refuses or cancels a group of keys, the group is split, so that one bad key does not block the others.
 */

import type { OperatingError } from "../../../node/base/errors.ts";
import { redisSlotOf } from "../../../node/meta/slot.ts";
import type { Command } from "../../../operator/redis/command-socket.ts";
import type { Result } from "../../../operator/redis/routed-server.ts";
import { errorReplyOf } from "../../../operator/redis/server.ts";
import type { WholeValue } from "../../../operator/redis/writer/key-writer.ts";
import { isError } from "./guarded-write.ts";
import { type LiveTable, MAX_TRIES, UNKNOWN, UNSTEADY, WRONG_WORK_KEY, wallMsOf } from "./live-table.ts";
import type { WorkKeyForm } from "./work-key-set.ts";

/**
 * The retry state for one group of keys.
 * `formIndex` selects how to name the work key that proves that the transaction ran.
 * Once all forms have failed, the transaction runs without that key.
 */
interface Try {
  readonly database: number;
  readonly formIndex: number;
  readonly cancelCount: number;
}

/** Transactions are kept small, because they block the table's clients and are slow under `maxOpsPerSecond`. */
const TRANSACTION_KEYS = 100;
const REDIS_SLOT_BITS = 14;

export class SmallValueWriter {
  readonly #table: LiveTable;
  /**
   * A guess at how many leading bits of a Redis hash slot select the target table's slot.
   * Keys that agree in these bits share a transaction. The guess is raised after a CROSSSLOT error.
   */
  #slotBits = 0;

  constructor(table: LiveTable) {
    this.#table = table;
  }

  /** Writes the values in small transactions, and records each key's result in the table's `outcomes`. */
  async write(database: number, batch: readonly WholeValue[]): Promise<void> {
    for (let at = 0; at < batch.length; at += TRANSACTION_KEYS) {
      const values = await this.#table.dropSettled(database, batch.slice(at, at + TRANSACTION_KEYS));
      for (const group of this.#group(values))
        await this.#writeGroup(group, { database, formIndex: 0, cancelCount: 0 });
    }
  }

  /** Splits the values into groups that probably lie in one slot each. */
  #group(values: readonly WholeValue[]): WholeValue[][] {
    const { target } = this.#table.lane;
    const slotOf = ({ key }: WholeValue) =>
      target.ranges?.slotOf(key, 0, key.length) ??
      redisSlotOf(key, 0, key.length) >>> (REDIS_SLOT_BITS - this.#slotBits);
    return [...Map.groupBy(values, ({ key }) => target.leaderOf(key)).values()].flatMap((ofNode) => [
      ...Map.groupBy(ofNode, slotOf).values(),
    ]);
  }

  async #writeGroup(values: readonly WholeValue[], attempt: Try): Promise<void> {
    const { outcomes, workKeys } = this.#table;
    const { database, formIndex, cancelCount } = attempt;
    const writes = values.flatMap((value) => {
      const { key, expiry, endMs } = value;
      if (!this.#table.hasPassed(endMs || wallMsOf(expiry)))
        return [{ key, commands: [this.#toCommand(value)], value }];
      outcomes.note("expired", database, key);
      return [];
    });
    if (writes.length === 0) return;
    const left = writes.map(({ value }) => value);
    const form = workKeys.forms[formIndex];
    const outcome = await this.#table.commit({ database, writes }, form);
    await this.#table.clearWorkKeys();
    const giveUp = (cause: unknown) => {
      for (const { key } of left) outcomes.noteRefused(database, key, cause);
    };
    if (outcome.kind === "unknown") return giveUp(UNKNOWN);
    if (outcome.kind === "done") {
      const written = new Map(outcome.written.map(({ value }, index) => [value, outcome.results?.[index]]));
      for (const value of left) {
        if (!written.has(value)) outcomes.note("kept", database, value.key);
        else await this.#noteWritten(value, written.get(value), attempt);
      }
    } else if (outcome.kind === "cancelled") {
      if (cancelCount === MAX_TRIES) return giveUp(UNSTEADY);
      const absent = await this.#table.dropSettled(database, left);
      const next = { ...attempt, cancelCount: cancelCount + 1 };
      for (const part of cancelCount === 0 ? [absent] : halve(absent)) await this.#writeGroup(part, next);
    } else if (left.length > 1) {
      for (const part of this.#split(left, outcome.error)) await this.#writeGroup(part, attempt);
    } else if (form === undefined) giveUp(outcome.error);
    else await this.#writeGroup(left, { ...attempt, formIndex: formIndex + 1 });
  }

  /** Divides a group that the target has refused as a whole. */
  #split(values: readonly WholeValue[], error: OperatingError): WholeValue[][] {
    const { ranges } = this.#table.lane.target;
    while (ranges === undefined && errorReplyOf(error).startsWith("CROSSSLOT") && this.#slotBits < REDIS_SLOT_BITS) {
      const groups = this.#group(values);
      if (groups.length > 1) return groups;
      this.#slotBits++;
    }
    return halve(values);
  }

  /**
   * Records a key's outcome after its transaction has run. If its command failed with a temporary error, writes the key again.
   * @param reply the command's reply, or undefined if the reply was lost.
   */
  async #noteWritten(value: WholeValue, reply: Result | undefined, attempt: Try): Promise<void> {
    const { outcomes, patience } = this.#table;
    const { database } = attempt;
    const result = reply === undefined && !value.isString ? await this.#rehearse(value, attempt) : reply;
    if (!isError(result)) return outcomes.note(result === null ? "kept" : "restored", database, value.key);
    if (errorReplyOf(result).startsWith("BUSYKEY")) return outcomes.note("kept", database, value.key);
    const cancelCount = attempt.cancelCount + 1;
    const isFinal = result.code === "Refused" || reply === undefined || cancelCount > MAX_TRIES;
    if (isFinal) return outcomes.noteRefused(database, value.key, result);
    await patience.waitAfter(result);
    await this.#writeGroup([value], { ...attempt, cancelCount });
  }

  /**
   * Infers the result of a RESTORE whose reply was lost, by sending the same value to a work key.
   * Knowing that the transaction ran is not enough, because a RESTORE can fail inside a successful EXEC.
   */
  async #rehearse({ key, data }: WholeValue, { database, formIndex }: Try): Promise<Result> {
    const { lane, workKeys } = this.#table;
    const name = workKeys.createName(key, workKeys.forms[formIndex] as WorkKeyForm);
    const command = ["RESTORE", name, 1000 * workKeys.seconds, data, "REPLACE"];
    workKeys.add(database, name);
    const [result] = await this.#table.insist(() => lane.send(lane.target.leaderOf(name), [command], database));
    return isError(result) && !WRONG_WORK_KEY.test(errorReplyOf(result)) ? result : "OK";
  }

  #toCommand({ key, data, isString, expiry }: WholeValue): Command {
    const atMs = wallMsOf(expiry);
    if (!isString) return ["RESTORE", key, atMs, data, "ABSTTL", ...(this.#table.isReplacing ? ["REPLACE"] : [])];
    return ["SET", key, data, ...(atMs === 0 ? [] : ["PXAT", atMs]), ...(this.#table.isReplacing ? [] : ["NX"])];
  }
}

function halve<Item>(items: readonly Item[]): Item[][] {
  const middle = Math.ceil(items.length / 2);
  return [items.slice(0, middle), items.slice(middle)];
}
