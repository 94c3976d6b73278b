/**
 * Copies one key by the first way that works: DUMP and RESTORE; a read by its type and RESTORE; or piece by piece.
 * Many keys are copied at once, which pipelines their commands. A copy may be repeated after any failure.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { RDB_TYPE } from "../../../node/base/rdb-payload.ts";
import { ByteBudget } from "./byte-budget.ts";
import { PieceWriter, workKeyOf } from "./piece-writer.ts";
import { type Ends, MEMORY_SAMPLES, type Plan } from "./preflight.ts";
import { errorReplyOf, unlessRefused } from "./server.ts";
import { readStreamCommands } from "./stream-commands.ts";
import { cutsKeysAtZero, isPikaBefore4 } from "./survey.ts";
import { type Elements, PIECE_BYTES, type SourceValue, toPayload, ValueReader } from "./value-reader.ts";

/** `kept`: the target had the key already. `gone`: it has expired or was deleted since SCAN named it. */
export type CopyOutcome = "copied" | "kept" | "gone";

/** One key through all tries to copy it. */
export interface KeyTask {
  readonly key: Buffer;
  readonly isReplacing: boolean;
  /** An earlier try may have made the key without our hearing of it. */
  mayBeWritten: boolean;
}

interface CopierDeps {
  readonly clock: Clock;
  /** Called for a part of a value that cannot be copied, before the rest of the value appears in the target. */
  readonly onLoss: (key: Buffer, part: string) => void;
}

/** What the replies of the source may take together. */
const BUDGET_BYTES = 64 * 1024 * 1024;
/** A larger value goes in pieces: DUMP and RESTORE each hold up their server, and the smallest node takes no more. */
const WHOLE_BYTES = 4 * 1024 * 1024;
/** What a payload may have beside twice its estimate. */
const SPARE_BYTES = 64 * 1024;
/** Of a collection that is read by its type in one command. */
const SMALL_COLLECTION_BYTES = 256 * 1024;
/** Pika 3 keeps an expiry as seconds in 32 bits. */
const PIKA_3_LAST_END_MS = (2 ** 31 - 2) * 1000;

/** The heads of a listpack's strings of 16,378 and 2,097,146 bytes. */
const DISPUTED_HEADS = [Buffer.from("f0fa3f0000", "hex"), Buffer.from("f0faff1f00", "hex")];

export class KeyCopier {
  /** Of the values that were sent to the target. */
  sentBytes = 0;
  readonly #ends: Ends;
  readonly #plan: Plan;
  readonly #clock: Clock;
  readonly #onLoss: CopierDeps["onLoss"];
  readonly #reader: ValueReader;
  readonly #budget = new ByteBudget(BUDGET_BYTES);

  constructor(ends: Ends, plan: Plan, { clock, onLoss }: CopierDeps) {
    this.#onLoss = onLoss;
    this.#ends = ends;
    this.#plan = plan;
    this.#clock = clock;
    this.#reader = new ValueReader(ends.source, plan.source);
  }

  /** Rejects as the commands of a Server and a ValueReader do. */
  async copy(task: KeyTask): Promise<CopyOutcome> {
    const dumped = this.#plan.whyByType === undefined ? await this.#copyByDump(task) : undefined;
    if (dumped !== undefined) return dumped;
    const value = await this.#reader.describe(task.key);
    if (value === undefined) {
      if (!cutsKeysAtZero(this.#plan.source) || task.key.at(-1) !== 0) return "gone";
      throw new OperatingError("Refused", "this Pika lists a key without what follows its last zero byte");
    }
    if (cutsKeysAtZero(this.#plan.target) && task.key.includes(0) && task.key.at(-1) !== 0) {
      throw new OperatingError("Refused", "this Pika would lose what follows the key's last zero byte");
    }
    return (
      (await this.#copyWhole(task, value)) ??
      (await this.#budget.within(4 * PIECE_BYTES, () => this.#copyPieces(task, value, this.#reader.readPieces(value))))
    );
  }

  /** Whether the target has the key, and all of it. */
  async isInTarget(key: Buffer): Promise<boolean> {
    const { target } = this.#ends;
    const isStream = async () =>
      isPikaBefore4(this.#plan.target) && Number(await unlessRefused(target.call(["XLEN", key]))) > 0;
    if ((await target.call(["EXISTS", key])) === 0 && !(await isStream())) return false;
    return this.#plan.canRename || (await target.call(["EXISTS", workKeyOf(key)])) === 0;
  }

  async #copyByDump(task: KeyTask): Promise<CopyOutcome | undefined> {
    const { source } = this.#ends;
    const estimate = await source.call(["MEMORY", "USAGE", task.key, "SAMPLES", MEMORY_SAMPLES]).catch(toOtherWay);
    if (estimate === null) return "gone";
    if (estimate === undefined || Number(estimate) > WHOLE_BYTES) return undefined;
    const maxBytes = Math.min(2 * Number(estimate) + SPARE_BYTES, WHOLE_BYTES);
    return await this.#budget.within(maxBytes, async () => {
      const dump = source.call(["DUMP", task.key], maxBytes).catch(toOtherWay);
      const [payload, endMs] = await Promise.all([dump, this.#readEnd(task.key)]);
      if (payload === null) return "gone";
      if (!Buffer.isBuffer(payload)) return undefined;
      if (this.#plan.target.product !== "Pika cluster" && hasDisputedEntry(payload)) return undefined;
      return await this.#restore(task, payload, endMs);
    });
  }

  #copyWhole(task: KeyTask, value: SourceValue): Promise<CopyOutcome | undefined> {
    const maxBytes =
      value.type === "string" ? Math.min(value.length + SPARE_BYTES, PIECE_BYTES) : SMALL_COLLECTION_BYTES;
    return this.#budget.within(2 * maxBytes, async () => {
      const [elements, endMs] = await Promise.all([this.#reader.readWhole(value, maxBytes), this.#readEnd(task.key)]);
      if (elements === undefined) return undefined;
      if (elements.length === 0) return "gone";
      const restored = this.#plan.canRestore && (await this.#restore(task, toPayload(value.type, elements), endMs));
      return restored || (await this.#copyPieces(task, value, [elements]));
    });
  }

  /** Undefined where the target does not take the payload. */
  async #restore(task: KeyTask, payload: Buffer, endMs: number): Promise<CopyOutcome | undefined> {
    const leftMs = this.#leftMs(endMs);
    if (leftMs === 0) return "gone";
    const { key, isReplacing, mayBeWritten } = task;
    try {
      await this.#ends.target.call(["RESTORE", key, leftMs ?? 0, payload, ...(isReplacing ? ["REPLACE"] : [])]);
    } catch (error) {
      // Redis 2.8 has no code word for it.
      if (/^BUSYKEY|key name is busy/.test(errorReplyOf(error))) return mayBeWritten ? "copied" : "kept";
      if (errorReplyOf(error).startsWith("OOM")) return undefined;
      if (codeOf(error) === "Interrupted") task.mayBeWritten = true;
      return toOtherWay(error);
    }
    this.sentBytes += payload.length;
    return "copied";
  }

  async #copyPieces(
    task: KeyTask,
    value: SourceValue,
    pieces: AsyncIterable<Elements> | Elements[],
  ): Promise<CopyOutcome> {
    const { key, isReplacing } = task;
    const writer = new PieceWriter(this.#ends.target, this.#plan, value);
    if (!isReplacing && (await this.isInTarget(key))) return task.mayBeWritten ? "copied" : "kept";
    await writer.begin();
    try {
      if (value.type === "stream") await this.#addStream(writer, key);
      else {
        for await (const elements of pieces) {
          await writer.addElements(elements);
          this.#countSent(elements);
        }
      }
      // A stream of Pika cannot expire, and its PTTL says that there is no such key.
      const isLasting = value.type === "stream" && this.#plan.source.product === "Pika";
      const leftMs = isLasting ? undefined : this.#leftMs(await this.#readEnd(key));
      if (leftMs === 0 || writer.isEmpty) {
        await writer.discard();
        return "gone";
      }
      if (leftMs !== undefined) this.#refuseUnkeptExpiry(leftMs, value);
      const onNaming = () => {
        task.mayBeWritten = true;
      };
      return (await writer.finish({ leftMs, isReplacing, onNaming })) ? "copied" : "kept";
    } catch (error) {
      if (codeOf(error) !== "Interrupted") await writer.discard();
      throw error;
    }
  }

  /** Pika would take these, and then lose the expiry or the key. */
  #refuseUnkeptExpiry(leftMs: number, { type }: SourceValue): void {
    const { target } = this.#plan;
    if (target.product === "Pika" && type === "stream") {
      throw new OperatingError("Refused", "a stream of Pika cannot expire");
    }
    if (isPikaBefore4(target) && this.#clock.wallMs() + leftMs > PIKA_3_LAST_END_MS) {
      throw new OperatingError("Refused", "this Pika keeps no expiry that ends after January 2038");
    }
  }

  async #addStream(writer: PieceWriter, key: Buffer): Promise<void> {
    const copy = {
      ...this.#ends,
      plan: this.#plan,
      key,
      targetKey: writer.into,
      onLoss: (part: string) => this.#onLoss(key, part),
    };
    for await (const commands of readStreamCommands(copy)) {
      await writer.add(commands);
      for (const command of commands) this.#countSent(command.slice(2));
    }
  }

  #countSent(parts: readonly unknown[]): void {
    for (const part of parts) if (Buffer.isBuffer(part)) this.sentBytes += part.length;
  }

  /** When the key expires, by this process's clock, so the clocks of the two ends need not agree. */
  async #readEnd(key: Buffer): Promise<number> {
    const leftMs = Number(await this.#ends.source.call(["PTTL", key]));
    return leftMs === -1 ? Number.POSITIVE_INFINITY : this.#clock.monotonicMs() + leftMs;
  }

  /** 0 where that time has come, and undefined where it never does. */
  #leftMs(endMs: number): number | undefined {
    if (endMs === Number.POSITIVE_INFINITY) return undefined;
    return Math.min(Math.max(0, Math.ceil(endMs - this.#clock.monotonicMs())), Number.MAX_SAFE_INTEGER);
  }
}

/** Redis 8.8 and Valkey 9.1 end such an entry otherwise than Redis 7.0. They may restore it, and crash when it is read. */
function hasDisputedEntry(payload: Buffer): boolean {
  return payload[0] === RDB_TYPE.stream2 && DISPUTED_HEADS.some((head) => payload.includes(head));
}

/** A value that one way refuses is tried by the next, which says why if it cannot be copied at all. */
function toOtherWay(error: unknown): undefined {
  if (codeOf(error) === "Refused" || codeOf(error) === "TooLarge") return undefined;
  throw error;
}
