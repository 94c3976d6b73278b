/**
 * Returns the space of deleted keys while the disk is low or full. Both engines compact only when writes arrive, so a node that
 * refuses writes would keep that space for ever. This compacts the slots that have shrunk, in steps.
 * It remembers each slot's largest size in memory only, so a restart forgets earlier deletes.
 */

import { type Clock, every, type RepeatingTimer } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import type { DataPlane } from "../data-plane.ts";
import { COMPACT_FROM_BYTES, COMPACT_STEP_BYTES } from "../engine/cleanup/garbage.ts";
import { LEVEL_TABLE_BYTES } from "../engine/engine-options.ts";
import { generationRange } from "../engine/format/key-codec.ts";
import type { StoreRange } from "../engine/store/store.ts";
import type { DiskReport } from "../meta/reports/disk-report.ts";

const CHECK_EVERY_MS = 5000;
/** A slot is rewritten when it has lost this share of its size. A full disk is worth more work than a low one. */
const LEAST_SHARE: Readonly<Record<string, number>> = { Low: 0.1, Full: 0.01 };
/** LevelDB's largest compaction writes 25 SST files before it deletes any. One that fills the disk would stop deletes too. */
const HEADROOM_BYTES = 32 * LEVEL_TABLE_BYTES;
/** Ranges are split on this many leading bytes of a key: generation, kind, and a hash or a tree's id and page. */
const SPLIT_KEY_BYTES = 20;

export interface DiskReclaimerDeps {
  readonly clock: Clock;
  readonly log: Pick<Logger, "info" | "warn">;
  readonly disk: () => DiskReport;
  /** The size of each slot's flushed data, by its generation. */
  readonly slotSizes: () => ReadonlyMap<number, number>;
  readonly store: {
    compact(range: StoreRange): Promise<void>;
    approximateSize(range: StoreRange): Promise<number>;
  };
}

export function createDiskReclaimer(
  plane: DataPlane,
  deps: Omit<DiskReclaimerDeps, "disk" | "slotSizes">,
): DiskReclaimer {
  const slotSizes = (): Map<number, number> => {
    const spaces = [...plane.replicas.all()].flatMap(({ table, slot }) => plane.engine.slot(table, slot) ?? []);
    return new Map(spaces.map(({ flushed }) => [flushed.generation, flushed.sizeBytes]));
  };
  return new DiskReclaimer({ ...deps, slotSizes, disk: () => plane.room.health.report });
}

export class DiskReclaimer implements Service {
  readonly #deps: DiskReclaimerDeps;
  /** By generation: the largest size since its last compaction here. */
  #peaks = new Map<number, number>();
  #timer: RepeatingTimer | undefined;
  #isStopped = false;

  constructor(deps: DiskReclaimerDeps) {
    this.#deps = deps;
  }

  async start(): Promise<void> {
    this.#peaks = new Map(this.#deps.slotSizes());
    this.#timer = every(this.#deps.clock, CHECK_EVERY_MS, () =>
      this.#check().catch((error: unknown) => this.#deps.log.warn({ error }, "could not compact deleted data")),
    );
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#timer?.stop();
  }

  async #check(): Promise<void> {
    const sizes = this.#deps.slotSizes();
    this.#peaks = new Map(
      [...sizes].map(([generation, size]) => [generation, Math.max(size, this.#peakOf(generation))]),
    );
    const share = LEAST_SHARE[this.#deps.disk().state];
    if (share === undefined || !this.#mayCompact()) return;
    const lossOf = (generation: number): number => this.#peakOf(generation) - (sizes.get(generation) ?? 0);
    const hasShrunk = (generation: number): boolean => lossOf(generation) > share * this.#peakOf(generation);
    const runs = findRuns([...sizes.keys()], hasShrunk);
    const deletedBytes = runs.flat().reduce((sum, generation) => sum + lossOf(generation), 0);
    if (deletedBytes < COMPACT_FROM_BYTES) return;
    this.#deps.log.info({ deletedBytes }, "compacting to free the disk space of deleted data");
    for (const run of runs) {
      const range = { gte: generationRange(run[0] ?? 0).gte, lt: generationRange(run.at(-1) ?? 0).lt };
      if (!(await this.#compact(range))) return;
      for (const generation of run) this.#peaks.set(generation, sizes.get(generation) ?? 0);
    }
  }

  #peakOf(generation: number): number {
    return this.#peaks.get(generation) ?? 0;
  }

  #mayCompact(): boolean {
    const { state, availableBytes } = this.#deps.disk();
    return !this.#isStopped && state in LEAST_SHARE && availableBytes >= HEADROOM_BYTES;
  }

  /** False if it stopped early. A step cannot be interrupted, and a shutdown waits for it. */
  async #compact(range: StoreRange): Promise<boolean> {
    for (let { gte } = range; gte.compare(range.lt) < 0; ) {
      if (!this.#mayCompact()) return false;
      const lt = await this.#endOfStep({ gte, lt: range.lt });
      await this.#deps.store.compact({ gte, lt });
      gte = lt;
    }
    return true;
  }

  /** Bisects for the first key up to which the range holds more than one step. */
  async #endOfStep({ gte, lt }: StoreRange): Promise<Buffer> {
    const fits = async (end: Buffer): Promise<boolean> =>
      (await this.#deps.store.approximateSize({ gte, lt: end })) <= COMPACT_STEP_BYTES;
    if (await fits(lt)) return lt;
    let [low, high] = [toNumber(gte), toNumber(lt)];
    while (high - low > 1n) {
      const middle = (low + high) / 2n;
      if (await fits(toKey(middle))) low = middle;
      else high = middle;
    }
    return toKey(high);
  }
}

/** The chosen generations, in runs of neighbours. Small slots share SST files, which are then rewritten only once. */
function findRuns(generations: readonly number[], isChosen: (generation: number) => boolean): number[][] {
  const runs: number[][] = [[]];
  for (const generation of generations.toSorted((a, b) => a - b)) {
    if (isChosen(generation)) runs.at(-1)?.push(generation);
    else runs.push([]);
  }
  return runs.filter((run) => run.length > 0);
}

function toNumber(key: Buffer): bigint {
  return BigInt(`0x${key.toString("hex").padEnd(2 * SPLIT_KEY_BYTES, "0")}`);
}

function toKey(number: bigint): Buffer {
  return Buffer.from(number.toString(16).padStart(2 * SPLIT_KEY_BYTES, "0"), "hex");
}
