/**
 * Writes the keys of a partial restore into a table that clients use, on one connection to each node. Each key appears whole
 * and at most once (guarded-write.ts). A large value grows under a work key, which that transaction renames.
 * A key that the target refuses is noted, and stops no other key.
 */

import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { redisSlotOf } from "../../../node/meta/slot.ts";
import type { Command } from "../../../operator/redis/connection.ts";
import { interrupted } from "../../../operator/redis/link.ts";
import type { Patience } from "../../../operator/redis/patience.ts";
import type { Reply } from "../../../operator/redis/reply-parser.ts";
import type { Lane, Result } from "../../../operator/redis/routed-server.ts";
import { errorReplyOf } from "../../../operator/redis/server.ts";
import type { Channel } from "../../writer/channel.ts";
import { KeyWriter, type WholeValue } from "../../writer/key-writer.ts";
import { OversizedPieces } from "../../writer/oversized-pieces.ts";
import { lostPieces } from "../../writer/piece-writer.ts";
import type { Expiry } from "../../writer/values.ts";
import type { LargeValue } from "../stored-value.ts";
import { clockOf, TABLE_PLAN } from "../target-table.ts";
import {
  type GuardedOutcome,
  type GuardedRequest,
  GuardedWrite,
  isError,
  type KeyWrite,
  toResults,
} from "./guarded-write.ts";
import type { Outcome, Outcomes } from "./outcomes.ts";
import type { WorkKeyForm, WorkKeySet } from "./work-key-set.ts";

export interface LiveWriterDeps {
  readonly lane: Lane;
  readonly patience: Patience;
  readonly workKeys: WorkKeySet;
  readonly outcomes: Outcomes;
}

/** How a group of keys is being tried. `formIndex` beyond the last form means without a receipt. */
interface Try {
  readonly database: number;
  readonly formIndex: number;
  readonly cancelCount: number;
}

/** A transaction holds up the clients of its table, and is slow under `maxOpsPerSecond`. */
const TRANSACTION_KEYS = 100;
const REDIS_SLOT_BITS = 14;
/** After this many cancelled transactions, a key is given up. Pieces that the target loses count the same. */
const MAX_TRIES = 20;
const MAX_REFUSALS = 3;
const UNKNOWN = "the reply was lost, and the user may write no work key that would show the outcome; check the key";
const UNSTEADY = "the target has cancelled or lost every try to write it";
const WRONG_WORK_KEY = /^(NOPERM .*to access .*key|CROSSSLOT|ERR key is too long)/;

export class LiveWriter {
  readonly #isReplacing: boolean;
  readonly #deps: LiveWriterDeps;
  readonly #oversized = new OversizedPieces();
  /** Keys share a transaction if so many leading bits of their Redis slots agree. It grows with each CROSSSLOT. */
  #slotBits = 0;
  #lacksRoom = false;

  constructor(isReplacing: boolean, deps: LiveWriterDeps) {
    this.#isReplacing = isReplacing;
    this.#deps = deps;
  }

  /** Resolves once the outcome of each value is noted. */
  async write(database: number, batch: readonly WholeValue[]): Promise<void> {
    for (let at = 0; at < batch.length; at += TRANSACTION_KEYS) {
      const values = await this.#dropSettled(database, batch.slice(at, at + TRANSACTION_KEYS));
      for (const group of this.#group(values))
        await this.#writeGroup(group, { database, formIndex: 0, cancelCount: 0 });
    }
  }

  async writeLarge(database: number, value: LargeValue, onSent: (sizeBytes: number) => void): Promise<void> {
    const { outcomes, workKeys } = this.#deps;
    if ((await this.#dropSettled(database, [value])).length === 0) return;
    let [formIndex, refusalCount] = [0, 0];
    let cause: unknown = UNSTEADY;
    for (let tries = 0; tries < MAX_TRIES && refusalCount < MAX_REFUSALS; tries++) {
      const form = workKeys.forms[formIndex];
      if (form === undefined) {
        cause = `a large value needs a work key in its slot, such as the key with a suffix: ${messageOf(cause)}`;
        break;
      }
      try {
        const outcome = await this.#tryLarge(value, { database, form, onSent });
        if (outcome === "unknown") return outcomes.noteRefused(database, value.key, UNKNOWN);
        return outcomes.note(outcome, database, value.key);
      } catch (error) {
        if (codeOf(error) === "Changed") continue;
        if (codeOf(error) !== "Refused") throw error;
        cause = error;
        // Another refusal may come from a piece that a failover has lost.
        if (WRONG_WORK_KEY.test(errorReplyOf(error))) formIndex++;
        else refusalCount++;
      } finally {
        await this.#clearWorkKeys();
      }
    }
    outcomes.noteRefused(database, value.key, cause);
  }

  /** For a dry run: notes what `write` would do. */
  async preview(database: number, values: readonly { readonly key: Buffer }[]): Promise<void> {
    const { outcomes } = this.#deps;
    const counts = await this.#lookUp(database, values);
    for (const [index, { key }] of values.entries()) {
      const count = counts[index];
      if (isError(count)) outcomes.noteRefused(database, key, count);
      else outcomes.note(count === 0 ? "restored" : this.#isReplacing ? "replaced" : "kept", database, key);
    }
  }

  /** Notes the keys that are refused or kept, and returns the others. Watching a key that clients write would cancel every try. */
  async #dropSettled<Value extends { readonly key: Buffer }>(
    database: number,
    values: readonly Value[],
  ): Promise<Value[]> {
    const { outcomes } = this.#deps;
    const counts = await this.#lookUp(database, values);
    return values.filter(({ key }, index) => {
      const count = counts[index];
      if (isError(count)) outcomes.noteRefused(database, key, count);
      else if (count === 0 || this.#isReplacing) return true;
      else outcomes.note("kept", database, key);
      return false;
    });
  }

  /** The result of EXISTS for each key. If the target refuses the database, that is the result of all. */
  #lookUp(database: number, values: readonly { readonly key: Buffer }[]): Promise<Result[]> {
    const { lane } = this.#deps;
    const lookUp = async () => {
      const results = new Map<Buffer, Result>();
      for (const [node, keys] of Map.groupBy(
        values.map(({ key }) => key),
        (key) => lane.target.leaderOf(key),
      )) {
        const counts = await lane.send(
          node,
          keys.map((key) => ["EXISTS", key]),
          database,
        );
        for (const [index, key] of keys.entries()) results.set(key, counts[index] as Result);
      }
      return values.map(({ key }) => results.get(key) as Result);
    };
    return this.#insist(lookUp).catch((error: unknown) => {
      if (isError(error) && error.code === "Refused") return values.map(() => error);
      throw error;
    });
  }

  /** The groups that probably lie in one slot each. */
  #group(values: readonly WholeValue[]): WholeValue[][] {
    const { target } = this.#deps.lane;
    const slotOf = ({ key }: WholeValue) =>
      target.ranges?.slotOf(key, 0, key.length) ??
      redisSlotOf(key, 0, key.length) >>> (REDIS_SLOT_BITS - this.#slotBits);
    return [...Map.groupBy(values, ({ key }) => target.leaderOf(key)).values()].flatMap((ofNode) => [
      ...Map.groupBy(ofNode, slotOf).values(),
    ]);
  }

  async #writeGroup(values: readonly WholeValue[], attempt: Try): Promise<void> {
    const { outcomes, workKeys } = this.#deps;
    const { database, formIndex, cancelCount } = attempt;
    const writes = values.flatMap((value) => {
      const { key, expiry, endMs } = value;
      if (!this.#hasPassed(endMs || wallMsOf(expiry))) return [{ key, commands: [this.#toCommand(value)], value }];
      outcomes.note("expired", database, key);
      return [];
    });
    if (writes.length === 0) return;
    const left = writes.map(({ value }) => value);
    const form = workKeys.forms[formIndex];
    const outcome = await this.#commit({ database, writes }, form);
    await this.#clearWorkKeys();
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
      const absent = await this.#dropSettled(database, left);
      const next = { ...attempt, cancelCount: cancelCount + 1 };
      for (const part of cancelCount === 0 ? [absent] : halve(absent)) await this.#writeGroup(part, next);
    } else if (left.length > 1) {
      for (const part of this.#split(left, outcome.error)) await this.#writeGroup(part, attempt);
    } else if (form === undefined) giveUp(outcome.error);
    else await this.#writeGroup(left, { ...attempt, formIndex: formIndex + 1 });
  }

  /** Divides a group that the target has refused as a whole. */
  #split(values: readonly WholeValue[], error: OperatingError): WholeValue[][] {
    const { ranges } = this.#deps.lane.target;
    while (ranges === undefined && errorReplyOf(error).startsWith("CROSSSLOT") && this.#slotBits < REDIS_SLOT_BITS) {
      const groups = this.#group(values);
      if (groups.length > 1) return groups;
      this.#slotBits++;
    }
    return halve(values);
  }

  /** @param reply undefined if it was lost. */
  async #noteWritten(value: WholeValue, reply: Result | undefined, attempt: Try): Promise<void> {
    const { outcomes, patience } = this.#deps;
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

  /** A RESTORE can fail inside a transaction that succeeds. After a lost reply, the same RESTORE of a work key shows whether it did. */
  async #rehearse({ key, data }: WholeValue, { database, formIndex }: Try): Promise<Result> {
    const { lane, workKeys } = this.#deps;
    const name = workKeys.createName(key, workKeys.forms[formIndex] as WorkKeyForm);
    const command = ["RESTORE", name, 1000 * workKeys.seconds, data, "REPLACE"];
    workKeys.add(database, name);
    const [result] = await this.#insist(() => lane.send(lane.target.leaderOf(name), [command], database));
    return isError(result) && !WRONG_WORK_KEY.test(errorReplyOf(result)) ? result : "OK";
  }

  /** @throws OperatingError `Changed` if another try may succeed, or `Refused`. */
  async #tryLarge(
    value: LargeValue,
    how: { readonly database: number; readonly form: WorkKeyForm; readonly onSent: (sizeBytes: number) => void },
  ): Promise<Outcome | "unknown"> {
    const { lane, workKeys } = this.#deps;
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
    // A value that does not fit must not stop the smaller ones. Only the first such value waits for room.
    const writer = await this.#insist(() =>
      build().catch((error: unknown) => Promise.reject(this.#lacksRoom && isFull(error) ? noRoom(error) : error)),
    ).catch((error: unknown) => {
      if (codeOf(error) !== "GaveUp" || !isFull((error as Error).cause)) throw error;
      this.#lacksRoom = true;
      throw noRoom((error as Error).cause);
    });
    if (writer === undefined || this.#hasPassed(expireAtMs)) return "expired";
    const { into } = writer;
    const commands = [
      expireAtMs === 0 ? ["PERSIST", into] : ["PEXPIREAT", into, expireAtMs],
      [this.#isReplacing ? "RENAME" : "RENAMENX", into, key],
    ];
    const verify = () => writer.verify((reads) => lane.send(lane.target.leaderOf(into), reads, database));
    const outcome = await this.#commit({ database, writes: [{ key, commands }], verify }, form);
    if (outcome.kind === "refused") throw outcome.error;
    if (outcome.kind === "unknown") return "unknown";
    if (outcome.kind === "cancelled") throw lostPieces();
    const [result] = outcome.results ?? [];
    if (!isError(result)) return outcome.written.length === 0 || result === 0 ? "kept" : "restored";
    if (this.#hasPassed(expireAtMs)) return "expired";
    throw result;
  }

  /** Sends each batch of pieces as a transaction that ends with the work key's expiry, so no failure leaves it without one. */
  #openPieceChannel(database: number): Channel {
    const { lane, workKeys } = this.#deps;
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

  /** Runs one transaction until its outcome is known. */
  async #commit<Write extends KeyWrite>(
    request: Pick<GuardedRequest<Write>, "database" | "writes" | "verify">,
    form: WorkKeyForm | undefined,
  ): Promise<GuardedOutcome<Write>> {
    const { lane, workKeys } = this.#deps;
    const name = form && workKeys.createName((request.writes[0] as Write).key, form);
    if (name !== undefined) workKeys.add(request.database, name);
    const receipt = name && { name, seconds: workKeys.seconds };
    const write = new GuardedWrite(lane, { ...request, receipt, isReplacing: this.#isReplacing });
    return await this.#insist(() => write.advance());
  }

  /** What a failure leaves here is deleted the next time, or at the end. */
  async #clearWorkKeys(): Promise<void> {
    const { lane, workKeys } = this.#deps;
    if (!workKeys.isEmpty) await lane.attempt(() => workKeys.clear()).catch(() => {});
  }

  #toCommand({ key, data, isString, expiry }: WholeValue): Command {
    const atMs = wallMsOf(expiry);
    if (!isString) return ["RESTORE", key, atMs, data, "ABSTTL", ...(this.#isReplacing ? ["REPLACE"] : [])];
    return ["SET", key, data, ...(atMs === 0 ? [] : ["PXAT", atMs]), ...(this.#isReplacing ? [] : ["NX"])];
  }

  /** @param timeMs 0 for never. */
  #hasPassed(timeMs: number): boolean {
    return timeMs !== 0 && timeMs <= this.#deps.lane.target.nowMs();
  }

  #insist<Value>(work: () => Promise<Value>): Promise<Value> {
    const { lane, patience } = this.#deps;
    return patience.insist(() => lane.attempt(work));
  }
}

function halve<Item>(items: readonly Item[]): Item[][] {
  const middle = Math.ceil(items.length / 2);
  return [items.slice(0, middle), items.slice(middle)];
}

/** 0 for never. An archive has only times since 1970. */
function wallMsOf(expiry: Expiry): number {
  return expiry !== undefined && "wallMs" in expiry ? Math.min(expiry.wallMs, Number.MAX_SAFE_INTEGER) : 0;
}

function isFull(error: unknown): boolean {
  return errorReplyOf(error).startsWith("OOM");
}

function noRoom(cause: unknown): OperatingError {
  return new OperatingError("Refused", `it does not fit into the target's quota or disk: ${messageOf(cause)}`);
}
