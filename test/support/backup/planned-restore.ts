/** Computes which log entries `pika restore` would replay from an `ArchiverWorld`, using the real `ArchiveReader` and `Cut`. */

import { readNewestLog } from "../../../backup/archive/catalog.ts";
import { latestEntryMs } from "../../../backup/archive/core/named-place.ts";
import type { FixedMoment, MomentQuery } from "../../../backup/archive/moments.ts";
import { ArchiveReader, type RestorePlan } from "../../../backup/restore/archive-reader.ts";
import { Cut } from "../../../backup/restore/core/cut.ts";
import { assert } from "../../../node/base/assert.ts";
import { Output } from "../../../operator/cli/output.ts";
import { VirtualClock } from "../clocks/virtual-clock.ts";
import { type ArchiverWorld, FOLDER, ORDERS } from "./archiver-world.ts";

export class PlannedRestore {
  readonly plan: RestorePlan;
  readonly #reader: ArchiveReader;

  private constructor(reader: ArchiveReader, plan: RestorePlan) {
    this.#reader = reader;
    this.plan = plan;
  }

  /** Plans a restore. The reader's clock is set to 1970, so the result cannot rely on the restoring machine's clock. */
  static async begin(
    { store }: Pick<ArchiverWorld, "store">,
    query: Omit<MomentQuery, "table"> = {},
    resumed?: FixedMoment,
  ): Promise<PlannedRestore> {
    const output = new Output({ isTty: false, columns: 200, write: () => {} });
    const deps = { clock: new VirtualClock(0), output, random: () => 0, signal: new AbortController().signal };
    const reader = new ArchiveReader(store, 0, deps);
    return new PlannedRestore(reader, await reader.plan({ table: ORDERS.name, ...query }, resumed));
  }

  /** Reads every object, and returns the index of each slot's last restored entry. */
  async finish(): Promise<number[]> {
    const { slots, moment } = this.plan;
    const spans = slots.map(({ base, last }) => ({ base: base.position, last }));
    const cut = new Cut(spans, latestEntryMs(moment));
    for await (const { slot, bodies } of this.#reader.readLog(this.plan)) {
      for (const body of bodies) assert(cut.take(slot, body) !== "broken", "the entries follow each other");
    }
    assert(cut.findIncomplete() < 0, "every log reaches its end");
    await Array.fromAsync(this.#reader.readParts(slots));
    return slots.map((_, slot) => cut.endOf(slot));
  }
}

export async function restoredIndexes(...asked: Parameters<typeof PlannedRestore.begin>): Promise<number[]> {
  return (await PlannedRestore.begin(...asked)).finish();
}

export function indexesAt(world: ArchiverWorld, timeMs: number): number[] {
  return world.positionsAt(timeMs)?.map(({ index }) => index) ?? [];
}

/**
 * Makes `count` writes, waits until they are archived, and returns the true current time, without any simulated clock offset.
 * The wait compares log positions, because a wrong clock can extend the archive's restorable window into the future.
 */
export async function writeAndStore(world: ArchiverWorld, count = 3): Promise<number> {
  const wanted = indexesAt(world, await world.write(count));
  for (let isStored = false; !isStored; await world.clock.advanceAsync(1000)) {
    const { windows = [], slots = [] } = (await readNewestLog(world.store, FOLDER)).log?.header ?? {};
    isStored = windows.length > 0 && slots.every(({ position }, slot) => position.index === wanted[slot]);
  }
  return world.clock.wallMs();
}
