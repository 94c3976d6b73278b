/**
 * How many records a node draws from which of its slots, and in which order. Pure.
 * Each slot gets records by its share of the table's keys and bytes. The reads are ordered so that a draw that ends early
 * is still spread in that way.
 */

import { MAX_SAMPLE_SLOTS } from "../../../meta/api/insight-relay.ts";

/** Records that all nodes together aim for. Rounding up in each slot adds some. */
export const TABLE_RECORDS = 16_384;
/** The limits for one read. With large records it takes fewer, or the store would cut it short. */
const READ = { mostRecords: 512, leastRecords: 64, bytes: 512 * 1024 };

export interface SlotSize {
  readonly slot: number;
  readonly keys: number;
  readonly bytes: number;
}

/** Slots of about the same size, with their sums. Records are drawn from `slot` for all of them. */
export interface Stratum extends SlotSize {
  readonly slots: readonly number[];
}

export interface PlannedRead {
  readonly slot: number;
  /** It need not be whole. */
  readonly count: number;
  /** From 0 to 1. The reads of a slot have offsets at even distances, so they meet different unflushed records. */
  readonly offset: number;
}

export interface DrawPlan {
  readonly strata: readonly Stratum[];
  readonly reads: readonly PlannedRead[];
}

/**
 * @param table the size of the whole table, as far as the manager knows it.
 * @param random from 0 to 1.
 */
export function planDraw(
  sizes: readonly SlotSize[],
  table: { readonly tableKeys: number; readonly tableBytes: number },
  random: () => number,
): DrawPlan {
  const filled = sizes.filter(({ keys }) => keys > 0);
  const tableKeys = Math.max(table.tableKeys, sum(filled, "keys"));
  const tableBytes = Math.max(table.tableBytes, sum(filled, "bytes"), 1);
  const shareOf = ({ keys, bytes }: SlotSize): number => (keys / tableKeys + bytes / tableBytes) / 2;
  const chosen = groupSlots(filled, shareOf).map((group) => {
    const one = group[Math.floor(random() * group.length)] as SlotSize;
    const slots = group.map(({ slot }) => slot);
    return { one, stratum: { slot: one.slot, slots, keys: sum(group, "keys"), bytes: sum(group, "bytes") } };
  });
  const isSmall = tableKeys <= TABLE_RECORDS;
  const reads = chosen.flatMap(({ one: { slot, keys, bytes }, stratum }) => {
    const share = shareOf(stratum);
    const wanted = isSmall ? keys : Math.min(keys, Math.ceil(share * TABLE_RECORDS));
    const most = Math.min(READ.mostRecords, Math.max(READ.leastRecords, (READ.bytes * keys) / Math.max(1, bytes)));
    const readCount = Math.ceil(wanted / most);
    const phase = 0.05 + 0.9 * random();
    return Array.from({ length: readCount }, (_, index) => ({
      read: { slot, count: wanted / readCount, offset: (phase + index) / readCount },
      urgency: share / (2 * index + 1),
    }));
  });
  return {
    strata: chosen.map(({ stratum }) => stratum),
    reads: reads.sort((a, b) => b.urgency - a.urgency).map(({ read }) => read),
  };
}

/** At most MAX_SAMPLE_SLOTS groups. So each range is a group of its own, and so is a slot that a hash tag has made large. */
function groupSlots(sizes: readonly SlotSize[], shareOf: (size: SlotSize) => number): SlotSize[][] {
  if (sizes.length <= MAX_SAMPLE_SLOTS) return sizes.map((size) => [size]);
  const leastShare = sizes.reduce((total, size) => total + shareOf(size), 0) / (MAX_SAMPLE_SLOTS - 1);
  const groups: SlotSize[][] = [];
  let share = Number.POSITIVE_INFINITY;
  for (const size of sizes.toSorted((a, b) => shareOf(b) - shareOf(a))) {
    if (share >= leastShare) {
      groups.push([]);
      share = 0;
    }
    groups.at(-1)?.push(size);
    share += shareOf(size);
  }
  return groups;
}

function sum(sizes: readonly SlotSize[], figure: "keys" | "bytes"): number {
  return sizes.reduce((total, size) => total + size[figure], 0);
}
