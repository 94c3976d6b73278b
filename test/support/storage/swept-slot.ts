/**
 * A slot with a tiny cache, for tests of the sweeper.
 * A test writes keys as the string commands do, and runs sweeps in virtual time.
 */

import { LiveRecord } from "../../../node/datatypes/record.ts";
import { stringSize, writeString } from "../../../node/datatypes/string/string.ts";
import { generationRange } from "../../../node/engine/format/key-codec.ts";
import type { SlotSpace } from "../../../node/engine/slot-space.ts";
import type { RecordNeed, Transaction } from "../../../node/engine/transaction.ts";
import { EngineHarness, type EngineHarnessOptions } from "./engine-harness.ts";

/** Value sizes that are stored as a short record, as a long record, and as a tree of pages. */
export const SIZES = { short: 100, long: 8000, tree: 20_000 } as const;
const KINDS = ["bodies", "records", "pages", "expiries", "droppedTrees", "records"] as const;
const CACHE_BYTES = 256 * 1024;

export function lookUp(tx: Transaction, key: string, need: RecordNeed): LiveRecord {
  const record = new LiveRecord(need);
  record.find(tx, Buffer.from(key), 0, key.length);
  return record;
}

/** Writes a string as SET and SETEX do. */
export function replace(
  tx: Transaction,
  key: string,
  { sizeBytes = SIZES.short as number, expireAtMs = 0 } = {},
): void {
  const record = lookUp(tx, key, "nothing");
  record.expireAtMs = expireAtMs;
  writeString(tx, record, Buffer.alloc(sizeBytes, key), 0, sizeBytes);
}

/** Returns the length of the key's string, or undefined if the key is absent or has expired. */
export function sizeOf(tx: Transaction, key: string): number | undefined {
  const record = lookUp(tx, key, "value");
  return record.exists ? stringSize(record) : undefined;
}

export class SweptSlot {
  harness: EngineHarness;
  readonly #options: EngineHarnessOptions;

  private constructor(harness: EngineHarness, options: EngineHarnessOptions) {
    this.harness = harness;
    this.#options = options;
  }

  static async open(given: EngineHarnessOptions = {}): Promise<SweptSlot> {
    const options = { ...given, engine: { cacheBytes: CACHE_BYTES, ...given.engine } };
    return new SweptSlot(await EngineHarness.open(options), options);
  }

  get space(): SlotSpace {
    return this.harness.space;
  }

  get engine(): EngineHarness["engine"] {
    return this.harness.engine;
  }

  /** Writes the keys `prefix0`, `prefix1` and so on. */
  async fill(prefix: string, count: number, value: Parameters<typeof replace>[2] = {}): Promise<void> {
    for (let i = 0; i < count; i++) await this.harness.run((tx) => replace(tx, `${prefix}${i}`, value));
  }

  /** Simulates a crash and a restart, which loses the cache and the unflushed changes. */
  async crash(): Promise<void> {
    const { nowMs } = this.harness;
    this.harness = await this.harness.crash(this.#options);
    this.harness.nowMs = nowMs;
  }

  async restart(): Promise<void> {
    await this.engine.flusher.flushAll();
    await this.crash();
  }

  /** Makes the disk remote, and lets the engine notice that. */
  async slowDown(): Promise<void> {
    this.harness.slowReads(1000);
    for (let i = 0; !this.engine.stats.isReadAsynchronous; i++) await this.harness.run((tx) => sizeOf(tx, `none${i}`));
  }

  /** Advances the clock and the slot's time. */
  pass(ms: number): void {
    this.harness.clock.advance(ms);
    this.harness.nowMs += ms;
    this.space.advanceTime(this.harness.nowMs);
  }

  /** Advances the time by `ms`, and runs no background work other than the sweeper. */
  async sweep(ms = 1000): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += 100) {
      this.pass(100);
      await this.engine.sweeper.runRound();
    }
  }

  /** Runs all background work until it has had time to finish. */
  async settle(): Promise<void> {
    for (let round = 0; round < 5; round++) {
      await this.engine.flusher.flushAll();
      await this.engine.expirer.runRound();
      await this.engine.keyspaces.runRound();
      await this.engine.garbage.runRound();
      await this.sweep(2500);
    }
    await this.engine.flusher.flushAll();
  }

  /** Counts the slot's entries in the store, by kind. */
  async countStored(): Promise<Record<(typeof KINDS)[number], number>> {
    const counts = { bodies: 0, records: 0, pages: 0, expiries: 0, droppedTrees: 0 };
    const iterator = this.harness.store.iterate(generationRange(this.space.generation));
    for (const { key } of await iterator.next(1_000_000)) counts[KINDS[key[8] as number] as "records"]++;
    await iterator.close();
    return counts;
  }
}
