/**
 * Writes keys to the target of an import or a restore. Small values are written whole, in batches.
 * Large values are written in pieces.
 * Every write is safe to repeat after a failure. The caller decides when to retry, and how to handle a refused key.
 *
 * Calls reject with an OperatingError that has one of these codes:
 * - `Interrupted`: a retry may succeed.
 * - `Refused`: the target rejects the value.
 * - `Changed`: the target has lost pieces of the value.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import type { Command } from "../command-socket.ts";
import { interrupted } from "../link.ts";
import { type Result, repliesOf } from "../routed-server.ts";
import { errorReplyOf, unlessRefused } from "../server.ts";
import { cutsKeysAtZero, isAtLeast, isPikaBefore4 } from "../survey.ts";
import { type Channel, call } from "./channel.ts";
import { type FailedWrite, OversizedPieces, WHOLE } from "./oversized-pieces.ts";
import { EXPIRY_MARGIN_MS, PieceWriter, placeValue } from "./piece-writer.ts";
import { formatNumber } from "./progress.ts";
import type { Expiry, TargetPlan, ValueType } from "./values.ts";

/**
 * The result of copying one key. `kept` means that the target already had the key, and it was not overwritten.
 * `gone` means that the key expired or was deleted in the source after it was listed.
 */
export type CopyOutcome = "copied" | "kept" | "gone";

/** The state of copying one key, which persists across retries. */
export interface KeyTask {
  readonly key: Buffer;
  readonly isReplacing: boolean;
  /** True if an earlier attempt got no reply, and so may already have created the key. */
  mayBeWritten: boolean;
}

/** A value that is written with a single command, which also sets its expiry. */
export interface WholeValue {
  readonly key: Buffer;
  /** A DUMP payload for RESTORE. If `isString` is set, it is the plain string value instead. */
  readonly data: Buffer;
  readonly isString?: boolean;
  readonly expiry: Expiry;
  /**
   * When the hash will disappear because its last field expires, in ms since 1970.
   * Set only for a hash in which every field has an expiry.
   */
  readonly endMs?: number;
}

export interface PiecewiseValue {
  readonly type: ValueType;
  /**
   * Adds all pieces of the value to `writer`. A retry calls it again, so each call must start from the first piece.
   * Adding no piece means that the value no longer exists, and gives the outcome `gone`.
   */
  fill(writer: PieceWriter): Promise<void>;
  /** Returns the key's expiry. Called after the last piece was added. */
  readExpiry(): Expiry | Promise<Expiry>;
  /** Called after the target has acknowledged a batch of pieces, with the size of that batch. */
  onSent?(sizeBytes: number): void;
}

export interface KeyWriterDeps {
  /** `clock.wallMs()` must return the target server's time, not this machine's. */
  readonly clock: Pick<Clock, "wallMs" | "monotonicMs">;
  /** Called after the target has acknowledged a write, with the size of the written data. */
  readonly onSent: (sizeBytes: number) => void;
  /**
   * Counts the failures of large writes, to detect values that are too large for the target.
   * A caller that creates a new `KeyWriter` for each attempt must pass the same object each time, or the counts would start over.
   */
  readonly oversized?: OversizedPieces;
}

/** The size limits of one MSET. A Pika cluster node would treat a larger one as a heavy command, and queue it in its backlog. */
const MSET_ARGUMENTS = 800;
const MSET_BYTES = 40 * 1024;
/** The maximum key length that a table accepts (docs/reference/limits.md#commands). */
const MAX_USER_KEY_BYTES = 65_535;
/** Matches RESTORE's error for an existing key. Redis 2.8 lacks the BUSYKEY prefix. */
const KEY_EXISTS = /^BUSYKEY|key name is busy/;
/** The latest expiry that Pika 3 can store, because it keeps expiries as 32-bit seconds. */
const PIKA_3_LAST_END_MS = (2 ** 31 - 2) * 1000;

export class KeyWriter {
  readonly #channel: Channel;
  readonly #plan: TargetPlan;
  readonly #deps: KeyWriterDeps;
  readonly #oversized: OversizedPieces;
  readonly #takesWallTimes: boolean;
  /** The keys, as latin1 strings, that are being written in pieces, or whose failed attempt may have left pieces in the target. */
  readonly #unfinished = new Set<string>();

  constructor(channel: Channel, plan: TargetPlan, deps: KeyWriterDeps) {
    this.#channel = channel;
    this.#plan = plan;
    this.#deps = deps;
    this.#oversized = deps.oversized ?? new OversizedPieces();
    const { product } = plan.target;
    this.#takesWallTimes =
      product === "Pika cluster" || (["Redis", "Valkey"].includes(product) && isAtLeast(plan.target, 5));
  }

  /**
   * Runs `copy`, which is one attempt to copy the task's key. Then it deletes the pieces that an earlier attempt has left.
   * Those remain if this attempt writes the value whole, for example because the target has memory again, or finds the key gone.
   */
  attempt(task: KeyTask, copy: () => Promise<CopyOutcome>): Promise<CopyOutcome> {
    const { key } = task;
    if (!this.#isUnfinished(key)) return copy();
    return copy().then(async (outcome) => {
      if (!this.#isUnfinished(key)) return outcome;
      task.mayBeWritten ||= outcome === "copied";
      if (outcome === "gone" && (await this.#isPartial(key))) await this.remove(key);
      else await this.removePieces(key);
      return outcome;
    });
  }

  /** Whether the key exists in the target, and is not a partial copy. */
  async isInTarget(key: Buffer): Promise<boolean> {
    if (this.#isTooLong(key)) return false;
    const channel = this.#channel;
    const [count] = repliesOf(await channel.send(key, [["EXISTS", key]]));
    if (count === 0) {
      const isStream =
        isPikaBefore4(this.#plan.target) && Number(await unlessRefused(call(channel, ["XLEN", key]))) > 0;
      if (!isStream) return false;
    }
    return !(await this.#isPartial(key));
  }

  /** Deletes the key, and the pieces that an interrupted copy has left of it. Returns whether the target had the key. */
  async remove(key: Buffer): Promise<boolean> {
    if (this.#isTooLong(key)) return false;
    const count = await call(this.#channel, ["DEL", key]);
    await this.removePieces(key);
    return count !== 0;
  }

  /**
   * Deletes the work key that was used to write `key` in pieces.
   * Do not call this while `key` itself holds a partly written value,
   * because the work key may be the only sign that the value is incomplete.
   */
  async removePieces(key: Buffer): Promise<void> {
    const { into, marker = into } = placeValue(key, this.#plan);
    // Ignore an error reply to DEL. If the ACL denies access to the work key, this user cannot have created it, so there is
    // nothing to delete.
    if (marker !== key) await unlessRefused(call(this.#channel, ["DEL", marker]));
    this.#unfinished.delete(key.toString("latin1"));
  }

  /**
   * Writes the values in one pipeline, and returns an outcome or an error for each. All keys must be on the same node.
   * Several strings may be sent as one MSET. If that fails, they all get its error.
   * Unless `isReplacing` is set, existing keys are kept.
   * The write command itself checks for the key, so there is no race with other clients.
   */
  async writeBatch(values: readonly WholeValue[], isReplacing: boolean): Promise<(CopyOutcome | OperatingError)[]> {
    const { writes, writeOf } = this.#toCommands(values, isReplacing);
    const [first] = values;
    if (first === undefined || writes.length === 0) return values.map(() => "gone");
    const lasting = this.#channel.isConfirming ? this.#findLasting(values) : [];
    const results = await this.#channel.send(first.key, writes, countKeys(lasting));
    const outcomes = writeOf.map((index) => (index < 0 ? "gone" : outcomeOf(results[index] as Result)));
    const copied = values.filter((_, index) => outcomes[index] === "copied");
    if (lasting.length > 0) {
      // Detect lost writes by counting how many of the written keys still exist. Count only keys that this batch really wrote.
      // A key whose write was refused would look lost, and a key that existed before could hide a loss.
      const due = copied.length === values.length ? lasting : this.#findLasting(copied);
      const [count = 0] = due === lasting ? results.slice(-1) : await this.#channel.send(first.key, [], countKeys(due));
      if (count instanceof OperatingError) throw count;
      if (count !== due.length) throw interrupted("the target has lost keys that it had acknowledged");
    }
    this.#deps.onSent(copied.reduce((sum, { data }) => sum + data.length, 0));
    return outcomes;
  }

  /**
   * Writes one DUMP payload with RESTORE. Returns undefined if RESTORE cannot be used.
   * The caller must then copy the value with type-specific commands (`writePieces`).
   */
  async restore(task: KeyTask, payload: Buffer, expiry: Expiry): Promise<CopyOutcome | undefined> {
    const { key, isReplacing } = task;
    if (this.#needsPieces(key)) return undefined;
    let outcome: CopyOutcome | OperatingError | undefined;
    try {
      [outcome] = await this.writeBatch([{ key, data: payload, expiry }], isReplacing);
    } catch (error) {
      return await this.#failWhole(task, payload.length, error);
    }
    if (outcome instanceof OperatingError) return undefined;
    return outcome === "kept" ? await this.#checkKept(task) : outcome;
  }

  /**
   * Builds the RESTORE command for a caller that pipelines many values itself. Pass the command's result to `conclude`.
   * Returns "gone" if the value has expired, or undefined if it is too large for one command.
   */
  prepare({ key, isReplacing }: KeyTask, payload: Buffer, expiry: Expiry): Command | "gone" | undefined {
    return this.#needsPieces(key)
      ? undefined
      : (this.#toCommand({ key, data: payload, expiry }, isReplacing) ?? "gone");
  }

  /**
   * Takes the target's reply to the command that `prepare` built, and returns the outcome of copying the key.
   * Together, `prepare` and `conclude` do the same as `restore`. In the common case, this method returns synchronously.
   */
  conclude(
    task: KeyTask,
    sizeBytes: number,
    result: Result,
  ): CopyOutcome | undefined | Promise<CopyOutcome | undefined> {
    if (result instanceof OperatingError && result.code !== "Refused") return this.#failWhole(task, sizeBytes, result);
    const outcome = outcomeOf(result);
    if (outcome instanceof OperatingError) return undefined;
    if (outcome === "kept") return this.#checkKept(task);
    this.#deps.onSent(sizeBytes);
    return outcome;
  }

  writePieces(task: KeyTask, value: PiecewiseValue): Promise<CopyOutcome> {
    const write = () => this.#writePieces(task, value);
    return this.#oversized.isSuspect(task.key) ? this.#oversized.tryAlone(write) : write();
  }

  /**
   * Writes all pieces of a value to the target, normally under a work key.
   * The caller must then verify the value and give it its final name, using the returned writer.
   */
  async build(key: Buffer, value: PiecewiseValue): Promise<PieceWriter> {
    const { clock } = this.#deps;
    const onSent = (sizeBytes: number) => {
      this.#deps.onSent(sizeBytes);
      value.onSent?.(sizeBytes);
    };
    const onFailure = (write: FailedWrite) => this.#oversized.note(key, write);
    const growing = { key, type: value.type, onSent, onFailure, nowMs: () => clock.wallMs() };
    const writer = new PieceWriter(this.#channel, this.#plan, growing);
    await writer.begin();
    return await discardingOnFailure(writer, async () => {
      if (this.#oversized.isSuspect(key)) await writer.probe();
      const refusal = this.#oversized.refusalOf(key);
      if (refusal !== undefined) throw refusal;
      await value.fill(writer);
      await writer.flush();
      return writer;
    });
  }

  #isUnfinished(key: Buffer): boolean {
    return this.#unfinished.size > 0 && this.#unfinished.has(key.toString("latin1"));
  }

  #needsPieces(key: Buffer): boolean {
    return this.#isTooLong(key) || this.#oversized.needsPieces(key);
  }

  /**
   * Handles a failed attempt to write a whole value in one command. If the error is OOM, resolves with undefined, so that the
   * caller tries writing the value in pieces. Otherwise rejects with the error.
   */
  #failWhole(task: KeyTask, sizeBytes: number, error: unknown): Promise<undefined> {
    if (errorReplyOf(error).startsWith("OOM")) return Promise.resolve(undefined);
    if (codeOf(error) === "Interrupted") task.mayBeWritten = true;
    this.#oversized.note(task.key, { batch: WHOLE, sizeBytes, error });
    return Promise.reject(error);
  }

  /**
   * Returns the outcome of a write that was skipped because the key already exists in the target:
   * - undefined if the key holds a partial value from an earlier attempt, and must be written again,
   * - "copied" if an earlier attempt may have written the key,
   * - "kept" otherwise.
   */
  async #checkKept({ key, mayBeWritten }: KeyTask): Promise<CopyOutcome | undefined> {
    if (await this.#isPartial(key)) return undefined;
    return mayBeWritten ? "copied" : "kept";
  }

  async #writePieces(task: KeyTask, value: PiecewiseValue): Promise<CopyOutcome> {
    const { key, isReplacing } = task;
    if (this.#isTooLong(key)) {
      throw new OperatingError("Refused", `a table takes names of up to ${formatNumber(MAX_USER_KEY_BYTES)} bytes`);
    }
    if (cutsKeysAtZero(this.#plan.target) && key.includes(0) && key.at(-1) !== 0) {
      throw new OperatingError("Refused", "this Pika would lose what follows the key's last zero byte");
    }
    if (!isReplacing && (await this.isInTarget(key))) return task.mayBeWritten ? "copied" : "kept";
    const name = key.toString("latin1");
    this.#unfinished.add(name);
    const writer = await this.build(key, value);
    const outcome = await discardingOnFailure<CopyOutcome>(writer, async () => {
      const expiry = await value.readExpiry();
      const leftMs = this.#leftMs(expiry);
      if (leftMs === 0 || (await writer.isGone())) {
        await writer.discard();
        return "gone";
      }
      if (leftMs !== undefined) this.#refuseUnkeptExpiry(leftMs, value.type);
      const onNaming = () => {
        task.mayBeWritten = true;
      };
      return (await writer.finish({ leftMs, atMs: this.#wallMs(expiry), isReplacing, onNaming })) ? "copied" : "kept";
    });
    this.#unfinished.delete(name);
    return outcome;
  }

  /**
   * Builds the commands that write `values`. `writeOf[i]` is the index in `writes` of the command for `values[i]`, or -1 if that
   * value has expired.
   * Where possible, strings are combined into MSETs, which cost the target half as much as separate SETs.
   */
  #toCommands(values: readonly WholeValue[], isReplacing: boolean): { writes: Command[]; writeOf: number[] } {
    const writes: Command[] = [];
    let mset: (string | Buffer)[] = [];
    let msetIndex = -1;
    let msetBytes = MSET_BYTES;
    const writeOf = values.map((value) => {
      const { key, data, isString, expiry } = value;
      if (isString && isReplacing && expiry === undefined) {
        if (msetBytes >= MSET_BYTES || mset.length >= MSET_ARGUMENTS) {
          mset = ["MSET"];
          msetIndex = writes.push(mset) - 1;
          msetBytes = 0;
        }
        mset.push(key, data);
        msetBytes += key.length + data.length;
        return msetIndex;
      }
      const command = this.#toCommand(value, isReplacing);
      return command === undefined ? -1 : writes.push(command) - 1;
    });
    return { writes, writeOf };
  }

  /** Builds the SET or RESTORE command for a value. Returns undefined if the value has expired. */
  #toCommand({ key, data, isString, expiry }: WholeValue, isReplacing: boolean): Command | undefined {
    const leftMs = this.#leftMs(expiry);
    const atMs = this.#wallMs(expiry);
    if (leftMs === 0) return undefined;
    const command = isString ? ["SET", key, data] : ["RESTORE", key, atMs ?? leftMs ?? 0, data];
    if (isString) {
      if (leftMs !== undefined) command.push(atMs === undefined ? "PX" : "PXAT", atMs ?? leftMs);
      if (!isReplacing) command.push("NX");
    } else {
      if (isReplacing) command.push("REPLACE");
      if (atMs !== undefined) command.push("ABSTTL");
    }
    return command;
  }

  /** Returns the keys that will not expire within EXPIRY_MARGIN_MS. Only those are sure to exist when the write is verified. */
  #findLasting(values: readonly WholeValue[]): Buffer[] {
    const untilMs = this.#deps.clock.wallMs() + EXPIRY_MARGIN_MS;
    const isLasting = ({ expiry, endMs }: WholeValue) =>
      (!endMs || endMs > untilMs) && (this.#leftMs(expiry) ?? Number.POSITIVE_INFINITY) > EXPIRY_MARGIN_MS;
    return values.filter(isLasting).map(({ key }) => key);
  }

  /** Whether an earlier attempt left a partial value under the final key name. */
  #isPartial(key: Buffer): Promise<boolean> | false {
    if (this.#plan.canRename && this.#plan.target.distribution === undefined) return false;
    const { marker } = placeValue(key, this.#plan);
    // The value is partial if its marker key exists. Treat an error reply to EXISTS as "no marker": if the ACL denies access to
    // that key, this user cannot have created it.
    return marker !== undefined && unlessRefused(call(this.#channel, ["EXISTS", marker])).then((count) => count === 1);
  }

  /** Whether the key is too long for a table. Such a key is never sent, because the target might close the connection. */
  #isTooLong(key: Buffer): boolean {
    return key.length > MAX_USER_KEY_BYTES && this.#plan.target.product === "Pika cluster";
  }

  /**
   * Throws `Refused` if the target is an original Pika server that cannot store this expiry.
   * Such a server would accept the command, and then lose the expiry or the key.
   */
  #refuseUnkeptExpiry(leftMs: number, type: ValueType): void {
    const { target } = this.#plan;
    if (target.product === "Pika" && type === "stream") {
      throw new OperatingError("Refused", "a stream of Pika cannot expire");
    }
    if (isPikaBefore4(target) && this.#deps.clock.wallMs() + leftMs > PIKA_3_LAST_END_MS) {
      throw new OperatingError("Refused", "this Pika keeps no expiry that ends after January 2038");
    }
  }

  /** The time until the expiry: 0 if it has passed, and undefined if there is none. */
  #leftMs(expiry: Expiry): number | undefined {
    if (expiry === undefined) return undefined;
    const { clock } = this.#deps;
    const leftMs = "wallMs" in expiry ? expiry.wallMs - clock.wallMs() : expiry.monotonicMs - clock.monotonicMs();
    return Math.min(Math.max(0, Math.ceil(leftMs)), Number.MAX_SAFE_INTEGER);
  }

  /** The expiry in ms since 1970, if it is to be sent as an absolute time; otherwise undefined. */
  #wallMs(expiry: Expiry): number | undefined {
    if (expiry === undefined || !("wallMs" in expiry) || !this.#takesWallTimes) return undefined;
    return Math.min(expiry.wallMs, Number.MAX_SAFE_INTEGER);
  }
}

/**
 * Runs `work`, and deletes the written pieces if it fails. After an `Interrupted` error the target may be unreachable, so the
 * next attempt deletes them instead.
 */
async function discardingOnFailure<Result>(writer: PieceWriter, work: () => Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    if (codeOf(error) !== "Interrupted") await writer.discard();
    throw error;
  }
}

/** Converts the result of a SET, an MSET or a RESTORE to an outcome. */
function outcomeOf(result: Result): "copied" | "kept" | OperatingError {
  if (result instanceof OperatingError) return KEY_EXISTS.test(errorReplyOf(result)) ? "kept" : result;
  return result === null ? "kept" : "copied";
}

function countKeys(keys: readonly Buffer[]): Command[] {
  return keys.length === 0 ? [] : [["EXISTS", ...keys]];
}
