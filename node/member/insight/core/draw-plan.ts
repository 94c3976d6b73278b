/**
 * Plans a random sample of keys: how many records a node reads from each of its slots, and in which order. Pure.
 * Each slot contributes in proportion to its share of the table's keys and bytes.
 * The order of the reads keeps those proportions even if the sampling ends early.
 */

import { MAX_SAMPLE_SLOTS } from "../../../meta/api/insight-relay.ts";

/** The target sample size for a table, across all nodes. Rounding up in each slot adds some records. */
export const TABLE_RECORDS = 16_384;
/** The limits for one read. A read asks for fewer records if they are large, because the store would otherwise cut it short. */
const READ = { mostRecords: 512, leastRecords: 64, bytes: 512 * 1024 };

export interface SlotSize {
  readonly slot: number;
  readonly keys: number;
  readonly bytes: number;
}

/** A group of slots of about the same size, with their total keys and bytes. Only `slot` is sampled, and represents the group. */
export interface Stratum extends SlotSize {
  readonly slots: readonly number[];
}

export interface PlannedRead {
  readonly slot: number;
  /** The number of records to read. It may be fractional. */
  readonly count: number;
  /**
   * The read's sampling offset, from 0 to 1.
   * A slot's reads have evenly spaced offsets, so that they pick different unflushed records.
   */
  readonly offset: number;
}

export interface DrawPlan {
  readonly strata: readonly Stratum[];
  readonly reads: readonly PlannedRead[];
}

/**
 * Plans which of this node's slots to read, and how much of each, for a random sample of a table's keys.
 * @param table the size of the whole table, as far as the manager knows it.
 * @param random returns a random number from 0 to 1.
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

/**
 * Divides the slots into at most MAX_SAMPLE_SLOTS groups of similar slots.
 * Each slot of a Range table gets its own group, and so does a slot that a hash tag has made large.
 */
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
