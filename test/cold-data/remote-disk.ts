/**
 * An in-memory disk whose reads are slow in virtual time. It measures how long each event-loop iteration waits for the disk.
 * CPU work takes no virtual time, so the results do not depend on the machine.
 */

import { delay } from "../../node/base/clock.ts";
import { settle, VirtualClock } from "../support/clocks/virtual-clock.ts";
import { TestDisk } from "../support/storage/test-data-plane.ts";

/** The time of one read, and of one blocking file call. */
export const CALL_MS = 10;
/** The longest that one event-loop iteration may wait for the disk. */
export const MAX_BLOCKED_MS = 10 * CALL_MS;
/** Work that takes longer than this in virtual time counts as stuck. */
const DEADLINE_MS = 600_000;

export interface DiskUse {
  /** The number of records, pages and range slices that were read, on any thread. */
  readCount: number;
  /** The longest time that one event-loop iteration has waited for the disk. */
  blockedMs: number;
  /** The time during which at least one read was in progress. */
  busyMs: number;
  /** The names of the file calls that have blocked the thread. */
  readonly fileCalls: Set<string>;
}

export class RemoteDisk extends TestDisk {
  readonly clock = new VirtualClock();
  #use: DiskUse = { readCount: 0, blockedMs: 0, busyMs: 0, fileCalls: new Set() };
  /** While true, disk calls take no time and are not counted. */
  isFast = false;
  #iterationMs = 0;
  #busyUntilMs = 0;

  constructor(original?: TestDisk) {
    super(original);
    const { store, files } = this;
    const getMany = store.getMany.bind(store);
    store.faults.delayRead = () => this.#readInBackground(1);
    store.getMany = async (keys, snapshot) => {
      const values = await getMany(keys, snapshot);
      if (keys.length > 1) await this.#readInBackground(keys.length - 1);
      return values;
    };
    store.faults.onReadSync = () => {
      if (this.isFast) return;
      this.#countReads(1);
      this.#block();
    };
    files.beforeBackgroundRead = () => this.#readInBackground(1);
    files.onBlockingCall = (name) => {
      if (this.isFast) return;
      this.#use.fileCalls.add(name);
      this.#block();
    };
  }

  /** Advances the virtual clock until `work` has settled, and returns its result. */
  async run<Result>(work: Promise<Result>): Promise<Result> {
    let hasEnded = false;
    void Promise.allSettled([work]).then(() => (hasEnded = true));
    await this.runUntil(() => hasEnded);
    return await work;
  }

  /** Advances the virtual clock until `isDone` returns true. */
  async runUntil(isDone: () => boolean): Promise<void> {
    const endMs = this.clock.monotonicMs() + DEADLINE_MS;
    while (!isDone()) {
      if (this.clock.monotonicMs() > endMs) throw new Error(`stuck after ${this.#use.readCount} reads`);
      await settle();
      this.#iterationMs = 0;
      this.clock.advance(CALL_MS / 2);
    }
  }

  /** Returns the disk statistics since the previous call, and resets them. */
  takeUse(): DiskUse {
    const use = this.#use;
    this.#use = { readCount: 0, blockedMs: 0, busyMs: 0, fileCalls: new Set() };
    this.#iterationMs = 0;
    return use;
  }

  #readInBackground(count: number): Promise<void> {
    if (this.isFast) return Promise.resolve();
    this.#countReads(count);
    return delay(this.clock, count * CALL_MS);
  }

  #countReads(count: number): void {
    const fromMs = Math.max(this.clock.monotonicMs(), this.#busyUntilMs);
    this.#busyUntilMs = Math.max(fromMs, this.clock.monotonicMs() + count * CALL_MS);
    this.#use.readCount += count;
    this.#use.busyMs += this.#busyUntilMs - fromMs;
  }

  #block(): void {
    this.clock.stall(CALL_MS);
    this.#iterationMs += CALL_MS;
    this.#use.blockedMs = Math.max(this.#use.blockedMs, this.#iterationMs);
  }
}
