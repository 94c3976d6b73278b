/** Proposes split keys from the samples of a table's slots. Pure. */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { SlotSample } from "../../../../node/meta/api/insight-relay.ts";
import type { Measure, ProposalReply } from "../../../../node/meta/api/ranges-api.ts";
import type { KeyRange } from "../../../../node/meta/tables/key-ranges.ts";
import { MAX_SPLIT_KEY_BYTES } from "../../../../node/meta/tables/split-keys.ts";
import { cutEvenly, type Part, type Steps, type WeightedKey } from "./even-cuts.ts";
import { roundFigure } from "./traffic.ts";

/** With fewer sampled keys per range than this, the proposal warns about sampling error. */
const ENOUGH_KEYS = 100;
/** The proposal warns about a range that exceeds its fair share by this factor. */
const UNEVEN_RATIO = 1.5;
/** If the proposed ranges are uneven and the sample has fewer keys per range than this, the warning blames the lack of keys. */
const FEW_KEYS = 4;
const INSEPARABLE = `no split key can separate keys that differ only after ${MAX_SPLIT_KEY_BYTES} bytes, after bytes that are not UTF-8, or by their database`;

export interface TableSample {
  /** The samples from the leaders that answered. Empty slots are omitted. */
  readonly slots: readonly SlotSample[];
  /** The slots whose leader did not answer, with their sizes from the last heartbeats. */
  readonly unanswered: readonly { readonly slot: number; readonly bytes: number }[];
  /** The present ranges; empty for a table with hash distribution. */
  readonly ranges: readonly KeyRange[];
}

export type Proposal = Omit<ProposalReply, "table" | "missing">;

export function* proposeSplitKeys(sample: TableSample, count: number, by: Measure): Steps<Proposal> {
  const keys = sample.slots.flatMap(weighSlot);
  const unseen = weighUnseenRanges(sample, keys);
  const parts = keys.length === 0 ? [] : yield* cutEvenly([...keys, ...unseen], count, by);
  const [allKeys, allBytes] = [sum(parts, "keys"), sum(parts, "bytes")];
  const shareOf = ({ keys, bytes }: Part) => ({
    keys: roundFigure(keys / allKeys),
    bytes: roundFigure(bytes / allBytes),
  });
  const totalKeys = sum(sample.slots, "keys");
  const proposal = {
    count,
    by,
    sampledKeys: Math.min(keys.length, totalKeys),
    totalKeys,
    splitKeys: parts.slice(1).map(({ firstKey }) => Buffer.from(firstKey, "latin1").toString()),
    shares: parts.length > 1 ? parts.map(shareOf) : [],
  };
  const gaps = keys.length === 0 ? [] : describeGaps(sample, unseen.length);
  return { ...proposal, notes: [...gaps, ...describeLimits(proposal, sample)] };
}

/**
 * Assigns weights to a slot's sampled keys. Each key in `large` represents only itself.
 * The randomly sampled keys in `drawn` are scaled up to represent the rest of the slot.
 */
function weighSlot({ keys, bytes, drawn, large }: SlotSample): WeightedKey[] {
  const bytesOf = (list: SlotSample["drawn"]): number => list.reduce((total, [, sizeBytes]) => total + sizeBytes, 0);
  const keyScale = Math.max(1, (keys - large.length) / drawn.length);
  const byteScale = Math.max(1, (bytes - bytesOf(large)) / bytesOf(drawn));
  return [
    ...large.map(([key, sizeBytes]) => ({ key, keys: 1, bytes: sizeBytes })),
    ...drawn.map(([key, sizeBytes]) => ({ key, keys: keyScale, bytes: sizeBytes * byteScale })),
  ];
}

/**
 * Returns a placeholder for each range from which no key was sampled. It has the range's bounds, key count and size.
 * A Hash table needs no placeholders, because its sampled slots are representative of all slots.
 */
function weighUnseenRanges({ slots, unanswered, ranges }: TableSample, seen: readonly WeightedKey[]): WeightedKey[] {
  const keysPerByte = sum(seen, "keys") / sum(seen, "bytes");
  const unseen = new Map([
    ...unanswered.map(({ slot, bytes }) => [slot, { keys: bytes * keysPerByte, bytes }] as const),
    ...slots.filter(({ drawn, large }) => drawn.length + large.length === 0).map((one) => [one.slot, one] as const),
  ]);
  return ranges.flatMap(({ slot, firstKey, endKey }) => {
    const { keys = 0, bytes = 0 } = unseen.get(slot) ?? {};
    return bytes > 0 ? [{ key: firstKey.toString("latin1"), endKey: endKey?.toString("latin1"), keys, bytes }] : [];
  });
}

function describeGaps({ unanswered, ranges }: TableSample, unseenCount: number): string[] {
  if (ranges.length === 0 && unanswered.length > 0)
    return [`${countOf(unanswered.length, "slot")} gave no sample, so the other slots stand for the whole table`];
  const unknownCount = unanswered.filter(({ bytes }) => bytes === 0).length;
  return [
    ...(unseenCount > 0 ? [`${countOf(unseenCount, "range")} gave no sample, so no split key falls inside`] : []),
    ...(unknownCount > 0
      ? [`${countOf(unknownCount, "range")} gave no sample and no size, which counts as empty`]
      : []),
  ];
}

function describeLimits(proposal: Omit<Proposal, "notes">, sample: TableSample): string[] {
  const { count, by, splitKeys, shares, sampledKeys, totalKeys } = proposal;
  if (sampledKeys === 0 && sample.unanswered.length > 0)
    return ["no node gave a sample: try again when the nodes answer"];
  if (sampledKeys === 0) return [totalKeys === 0 ? "the table is empty" : "the sample had only expired keys"];
  const few = `there ${sampledKeys === 1 ? "is" : "are"} only ${countOf(sampledKeys, "key")} to go by`;
  if (splitKeys.length + 1 < count) {
    const why = sampledKeys < count ? few : INSEPARABLE;
    return [`the keys allow ${countOf(splitKeys.length + 1, "range")} instead of ${count}: ${why}`];
  }
  const notes: string[] = [];
  const most = Math.max(...shares.map((share) => share[by]));
  if (most > UNEVEN_RATIO / count) {
    const why = sampledKeys < FEW_KEYS * count ? few : explainExcess(sample, proposal);
    notes.push(`one range would hold ${roundFigure(100 * most)}% of the ${by}: ${why}`);
  }
  const keysPerRange = Math.max(1, Math.round(sampledKeys / count));
  if (sampledKeys < totalKeys && keysPerRange < ENOUGH_KEYS) {
    const error = `about ${Math.round(100 / Math.sqrt(keysPerRange))}%`;
    notes.push(`the sample has ${countOf(keysPerRange, "key")} for each range, so the true sizes differ by ${error}`);
  }
  return notes;
}

function explainExcess({ slots, unanswered, ranges }: TableSample, { count, by }: Omit<Proposal, "notes">): string {
  const halfRangeBytes = sum(slots, "bytes") / count / 2;
  const hasLargeKey = slots.flatMap(weighSlot).some(({ bytes }) => bytes > halfRangeBytes);
  if (by === "bytes" && hasLargeKey) return "a large key cannot be divided";
  const hasGaps = unanswered.length > 0 || slots.some(({ drawn }) => drawn.length === 0);
  return ranges.length > 0 && hasGaps ? "a range without a sample cannot be divided" : INSEPARABLE;
}

function sum(list: readonly Readonly<Record<Measure, number>>[], measure: Measure): number {
  return list.reduce((total, one) => total + one[measure], 0);
}
