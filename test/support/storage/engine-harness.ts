/** Runs the storage engine on a MemoryStore with a virtual clock, and provides one slot for a test's transactions. */

import { Engine, type EngineDeps } from "../../../node/engine/engine.ts";
import { type EngineOptions, engineOptions } from "../../../node/engine/engine-options.ts";
import type { SlotSpace } from "../../../node/engine/slot-space.ts";
import { MISS, type Transaction, View } from "../../../node/engine/transaction.ts";
import { MAX_MISSES } from "../../../node/shard/slot-data.ts";
import type { TransactionHarness } from "../../contract/transaction.contract.ts";
import { VirtualClock } from "../clocks/virtual-clock.ts";
import { testMemory } from "../limits/test-memory.ts";
import { MemoryStore } from "./memory-store.ts";

export const SLOT = { table: 1, slot: 0, hashKey: { k0: 1, k1: 2 } };
/** A cache of this size holds only a few dozen small records. */
export const TINY_CACHE_BYTES = 24 * 1024;

export interface EngineHarnessOptions {
  readonly store?: MemoryStore;
  readonly engine?: Partial<EngineOptions>;
  readonly deps?: Partial<EngineDeps>;
  readonly isApproximate?: boolean;
}

export class EngineHarness implements TransactionHarness {
  readonly clock = new VirtualClock();
  readonly store: MemoryStore;
  readonly engine: Engine;
  readonly failures: unknown[] = [];
  /** Whether a transaction reads uncached data synchronously from its first attempt on, instead of throwing MISS. */
  readsSynchronously = false;
  missCount = 0;
  nowMs = 1_700_000_000_000;
  #space: SlotSpace | undefined;
  readonly #isApproximate: boolean;

  constructor(options: EngineHarnessOptions = {}) {
    this.#isApproximate = options.isApproximate ?? false;
    this.store = options.store ?? new MemoryStore();
    this.engine = new Engine(
      { ...engineOptions(64 * 1024 * 1024), ...options.engine },
      {
        store: this.store,
        clock: this.clock,
        memory: testMemory,
        log: { syncExecuted: async () => {} },
        fatal: (error) => this.failures.push(error),
        ...options.deps,
      },
    );
  }

  static async open(options: EngineHarnessOptions = {}): Promise<EngineHarness> {
    const harness = new EngineHarness(options);
    await harness.engine.open();
    return harness;
  }

  /** Makes each synchronous read of the store advance the engine's clock by `us` microseconds. */
  slowReads(us: number): void {
    this.store.faults.onReadSync = () => this.clock.advance(us / 1000);
  }

  get space(): SlotSpace {
    this.#space ??= this.engine.openSlot({ ...SLOT, isApproximate: this.#isApproximate }, 1);
    return this.#space;
  }

  run<T>(body: (tx: Transaction) => T, keeps = true): Promise<T> {
    return this.runOn(this.space, body, keeps);
  }

  async runOn<T>(space: SlotSpace, body: (tx: Transaction) => T, keeps = true): Promise<T> {
    for (let attempt = 0; ; attempt++) {
      const tx = this.engine.begin(space, this.nowMs, 7);
      if (this.readsSynchronously || attempt >= MAX_MISSES) tx.readSynchronously();
      try {
        const result = body(tx);
        if (!keeps) tx.rollback();
        else if (tx.commit()) space.setApplied(space.appliedIndex + 1, 1, 0);
        return result;
      } catch (thrown) {
        tx.rollback();
        if (thrown !== MISS) throw thrown;
        this.missCount++;
        await tx.loadMissed();
      }
    }
  }

  /** Simulates a crash of the process, and returns a new harness on the same store. */
  async crash(options: EngineHarnessOptions = {}): Promise<EngineHarness> {
    await this.engine.abandon();
    await this.store.close();
    return await EngineHarness.open({ ...options, store: this.store });
  }

  /** Flushes and restarts. Returns a new harness whose engine has already found its disk remote, and so reads asynchronously. */
  async restartOnRemoteDisk(): Promise<EngineHarness> {
    await this.engine.flusher.flushAll();
    const harness = await this.crash();
    harness.slowReads(1000);
    for (let i = 0; !harness.engine.stats.isReadAsynchronous; i++) {
      const key = Buffer.from(`none ${i}`);
      await harness.run((tx) => tx.readRecord(key, 0, key.length, new View()));
    }
    return harness;
  }

  async close(): Promise<void> {
    await this.engine.close();
  }
}
