/**
 * The load of each unit (a slot, or a whole `Together` table) in the last five minutes, from its leaders' reports.
 * Pure, and in memory only.
 * A unit keeps its history when its leader changes. Idle units use no memory.
 */

import type { NodeId } from "../../../../node/meta/ids.ts";
import { meanOf } from "./load-step.ts";

/** The period over which nodes measure their load. */
export const READING_MS = 5000;
const READINGS_PER_SAMPLE = 6;
const SAMPLE_COUNT = 10;
export const WINDOW_MS = READING_MS * READINGS_PER_SAMPLE * SAMPLE_COUNT;
/**
 * How many readings of a slot's load are ignored after its leader changes.
 * The new leader's first readings are too low, because they cover time in which it did not lead yet.
 */
const SKIPPED_READINGS = 2;

interface Entry {
  leader: NodeId | undefined;
  skipCount: number;
  /** The last accepted load reading, in percent of a thread. Readings right after a leader change are not accepted. */
  percent: number;
  /** The sum of the readings since the last sample. */
  sum: number;
  /** The load samples, oldest first. */
  readonly samples: number[];
  /** The number of load readings since this slot or `Together` table first had load. */
  readingCount: number;
}

export class LoadHistory {
  readonly #entries = new Map<string, Entry>();
  #readingCount = 0;

  /**
   * Adds one load reading for all units. A unit is a slot or a whole `Together` table.
   * Returns true if the reading completes a sample, which consists of READINGS_PER_SAMPLE readings.
   * @param percents the load of each unit, by its key. A missing unit had no load.
   * @param leaderOf returns a unit's leader. If it returns undefined, the unit keeps its last load.
   */
  read(percents: ReadonlyMap<string, number>, leaderOf: (key: string) => NodeId | undefined): boolean {
    for (const key of percents.keys()) {
      if (this.#entries.has(key)) continue;
      const samples = new Array<number>(SAMPLE_COUNT).fill(0);
      this.#entries.set(key, { leader: leaderOf(key), skipCount: 0, percent: 0, sum: 0, samples, readingCount: 0 });
    }
    const isComplete = ++this.#readingCount % READINGS_PER_SAMPLE === 0;
    for (const [key, entry] of this.#entries) {
      const leader = leaderOf(key);
      if (leader !== entry.leader) entry.skipCount = SKIPPED_READINGS;
      entry.leader = leader;
      if (entry.skipCount > 0) entry.skipCount--;
      else if (leader !== undefined) entry.percent = percents.get(key) ?? 0;
      entry.sum += entry.percent;
      entry.readingCount++;
      if (!isComplete) continue;
      entry.samples.shift();
      entry.samples.push(entry.sum / READINGS_PER_SAMPLE);
      entry.sum = 0;
      if (entry.samples.every((percent) => percent === 0)) this.#entries.delete(key);
    }
    return isComplete;
  }

  forget(key: string): void {
    this.#entries.delete(key);
  }

  keys(): string[] {
    return [...this.#entries.keys()];
  }

  /** Returns the load samples of a slot or `Together` table. Samples from before it had load, or before this history began, are 0. */
  samplesOf(key: string): readonly number[] {
    return this.#entries.get(key)?.samples ?? [];
  }

  /**
   * Returns the mean load of a slot or `Together` table over the last five minutes, or since its load began if that is shorter.
   * A new load therefore counts in full at once, whereas `samplesOf` pads the time before it with zeros.
   */
  recentPercentOf(key: string): number {
    const entry = this.#entries.get(key);
    if (entry === undefined) return 0;
    const count = Math.min(SAMPLE_COUNT, Math.floor(entry.readingCount / READINGS_PER_SAMPLE) - 1);
    return count < 1 ? entry.percent : meanOf(entry.samples.slice(-count));
  }
}
