/**
 * Copies one key, using the first of these methods that works:
 * 1. DUMP on the source, and RESTORE on the target.
 * 2. One type-specific read, such as HGETALL, and RESTORE of a payload that is built here.
 * 3. Reading and writing the value in pieces.
 *
 * Concurrent copies share pipelines. A copy is safe to retry after any failure.
 */

import type { Clock } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { cutsKeysAtZero } from "../../operator/redis/survey.ts";
import { sharedChannel } from "../../operator/redis/writer/channel.ts";
import { buildFilter } from "../../operator/redis/writer/filter-chunks.ts";
import { type CopyOutcome, type KeyTask, KeyWriter } from "../../operator/redis/writer/key-writer.ts";
import { buildStream } from "../../operator/redis/writer/stream-builder.ts";
import { type Elements, type Expiry, takesPayload } from "../../operator/redis/writer/values.ts";
import { EXPIRY_LAG_MS, KeyComparer, type KeyVerdict } from "../compare/key-comparer.ts";
import { ByteBudget } from "./byte-budget.ts";
import { DumpCopier } from "./dump-copier.ts";
import { EndClocks } from "./end-clocks.ts";
import type { Ends, Plan } from "./preflight.ts";
import { readServerStream } from "./stream-reader.ts";
import { PIECE_BYTES, pieceBudgetOf, type SourceValue, toPayload, ValueReader } from "./value-reader.ts";

interface CopierDeps {
  readonly clock: Clock;
  /**
   * Reports a part of a value that cannot be copied.
   * It is called before the key appears in the target, so the report survives a crash.
   */
  readonly onLoss: (key: Buffer, part: string) => void;
  /** Called for each stream that is read from the source, before it is written. */
  readonly onStream?: (key: Buffer) => void;
  /** Called when the target has acknowledged a whole value, with the bytes that were sent for it. */
  readonly onCopied?: (key: Buffer, sizeBytes: number) => void;
}

/** The memory budget for all of the source's replies in flight. */
const BUDGET_BYTES = 64 * 1024 * 1024;
/** The reply for a string may exceed the string's measured length by this much. */
const SPARE_BYTES = 64 * 1024;
/** The reply size limit for reading a whole collection with one command, such as HGETALL. Larger ones are read in pieces. */
const SMALL_COLLECTION_BYTES = 256 * 1024;

export class KeyCopier {
  /** The total size of the values that were written to the target. */
  sentBytes = 0;
  readonly #ends: Ends;
  readonly #plan: Plan;
  readonly #deps: CopierDeps;
  readonly #reader: ValueReader;
  readonly #writer: KeyWriter;
  readonly #dumps: DumpCopier;
  readonly #clocks: EndClocks;
  readonly #comparer: KeyComparer;
  readonly #budget = new ByteBudget(BUDGET_BYTES);

  constructor(ends: Ends, plan: Plan, deps: CopierDeps) {
    const { clock } = deps;
    this.#deps = deps;
    this.#ends = ends;
    this.#plan = plan;
    this.#reader = new ValueReader(ends.source, plan.source);
    this.#comparer = new KeyComparer(
      { source: { server: ends.source, facts: plan.source }, target: { server: ends.target, facts: plan.target } },
      { expiryToleranceMs: EXPIRY_LAG_MS },
    );
    const onSent = (sizeBytes: number) => {
      this.sentBytes += sizeBytes;
    };
    const clocks = new EndClocks(ends, plan, clock);
    this.#clocks = clocks;
    const targetClock = { wallMs: () => clocks.targetWallMs(), monotonicMs: () => clock.monotonicMs() };
    this.#writer = new KeyWriter(sharedChannel(ends.target), plan, { clock: targetClock, onSent });
    const { onStream, onCopied } = deps;
    const copyByType = (task: KeyTask) => this.#copyByType(task);
    const parts = { writer: this.#writer, budget: this.#budget };
    this.#dumps = new DumpCopier(ends, plan, { ...parts, clocks, copyByType, onStream, onCopied });
  }

  /** Whether expiries are copied as absolute times, so that a slow copy does not extend them. */
  get hasExactExpiries(): boolean {
    return this.#clocks.isExact;
  }

  /**
   * Copies one key. Rejects if a command fails, if the value cannot be copied (`Refused`),
   * or if it changes while it is read (`Changed`).
   */
  copy(task: KeyTask): Promise<CopyOutcome> {
    const isByDump = this.#plan.whyByType === undefined;
    return this.#writer.attempt(task, () => (isByDump ? this.#dumps.copy(task) : this.#copyByType(task)));
  }

  /** Returns whether the target has the key, and its copy is complete. */
  isInTarget(key: Buffer): Promise<boolean> {
    return this.#writer.isInTarget(key);
  }

  /** Compares the key's value and expiry in the source and the target. */
  compare(key: Buffer): Promise<KeyVerdict> {
    return this.#comparer.compare(key);
  }

  /** Deletes the key in the target, including any partly written copy. Returns whether the key existed. Safe to retry. */
  remove(key: Buffer): Promise<boolean> {
    return this.#writer.remove(key);
  }

  async #copyByType(task: KeyTask): Promise<CopyOutcome> {
    const value = await this.#reader.describe(task.key);
    if (value === undefined) {
      if (!cutsKeysAtZero(this.#plan.source) || task.key.at(-1) !== 0) return "gone";
      throw new OperatingError("Refused", "this Pika lists a key without what follows its last zero byte");
    }
    if (value.type === "filter" && this.#plan.target.product !== "Pika cluster") {
      throw new OperatingError("Refused", "a table's Bloom filter has a layout that only another table reads");
    }
    if (value.type === "stream") this.#deps.onStream?.(task.key);
    return (
      (await this.#copyWhole(task, value)) ??
      (await this.#budget.within(pieceBudgetOf(value.type), () =>
        this.#copyPieces(task, value, this.#reader.readPieces(value)),
      ))
    );
  }

  async #restore(task: KeyTask, payload: Buffer, expiry: Expiry): Promise<CopyOutcome | undefined> {
    const outcome = await this.#writer.restore(task, payload, expiry);
    if (outcome === "copied") this.#deps.onCopied?.(task.key, payload.length);
    return outcome;
  }

  #copyWhole(task: KeyTask, value: SourceValue): Promise<CopyOutcome | undefined> {
    const maxBytes =
      value.type === "string" ? Math.min(value.length + SPARE_BYTES, PIECE_BYTES) : SMALL_COLLECTION_BYTES;
    return this.#budget.within(2 * maxBytes, async () => {
      const [elements, expiry] = await Promise.all([
        this.#reader.readWhole(value, maxBytes),
        this.#readExpiry(task.key),
      ]);
      if (elements === undefined) return undefined;
      if (elements.length === 0) return "gone";
      const restored =
        takesPayload(this.#plan, value.type) && (await this.#restore(task, toPayload(value.type, elements), expiry));
      return restored || (await this.#copyPieces(task, value, [elements]));
    });
  }

  async #copyPieces(
    task: KeyTask,
    value: SourceValue,
    pieces: AsyncIterable<Elements> | Elements[],
  ): Promise<CopyOutcome> {
    const { key, type } = value;
    // In the original Pika, a stream cannot expire, and PTTL reports it as a missing key.
    const isLasting = type === "stream" && this.#plan.source.product === "Pika";
    let sentBytes = 0;
    const outcome = await this.#writer.writePieces(task, {
      type,
      onSent: (sizeBytes) => {
        sentBytes += sizeBytes;
      },
      fill: async (writer) => {
        if (type === "stream") {
          const stream = await readServerStream({ source: this.#ends.source, facts: this.#plan.source, key });
          await buildStream(writer, stream, (part) => this.#deps.onLoss(key, part));
        } else if (type === "filter") await buildFilter(writer, this.#reader.readChunks(key));
        else for await (const elements of pieces) await writer.addElements(elements);
      },
      readExpiry: () => (isLasting ? undefined : this.#readExpiry(key)),
    });
    if (outcome === "copied") this.#deps.onCopied?.(key, sentBytes);
    return outcome;
  }

  async #readExpiry(key: Buffer): Promise<Expiry> {
    const { command, toExpiry } = await this.#clocks.read();
    return toExpiry(await this.#ends.source.call([command, key]));
  }
}
