/**
 * Chooses one balancing step: the hand-overs that take load off one busy node (docs/decisions/0021-who-leads.md#leaders-by-load). Pure.
 * A unit is a slot, or a whole `Together` table. All loads are in percent of one thread.
 *
 * Invariant: each step lowers the peak load of the nodes involved, both on average and in every load sample.
 * A receiving node therefore never gets as busy as the busy node was, and under a steady load the balancing comes to an end.
 */

import { present } from "../../../../node/base/assert.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";

/** A node whose thread is less busy than this keeps its leaders. */
export const BUSY_PERCENT = 40;
/**
 * Leaders are balanced only if that lowers the peak thread load enough.
 * On average, the peak must drop by GAIN_POINTS percentage points, and by GAIN_SHARE of the busy node's load.
 * In every single load sample, it must drop by at least half as much.
 */
const GAIN_POINTS = 10;
const GAIN_SHARE = 0.15;
/** A hand-over that lowers the peak load by less than this is not worth pausing the slot. */
const MIN_UNIT_PERCENT = 1;
const MAX_STEP_UNITS = 8;

export interface LoadedUnit {
  readonly node: NodeId;
  /** The load samples of this slot or `Together` table over the last five minutes. */
  readonly samples: readonly number[];
}

export interface LoadInput<Unit extends LoadedUnit> {
  readonly units: readonly Unit[];
  /** The total thread utilization of each node that takes part in balancing, including replay and forwarding. */
  readonly threadPercents: ReadonlyMap<NodeId, number>;
  /** Returns the nodes to which this slot or `Together` table may be handed now. */
  takersOf(unit: Unit): readonly NodeId[];
}

export interface LoadHandOver<Unit> {
  readonly unit: Unit;
  readonly to: NodeId;
  /**
   * Mean loads before the hand-over, in percent of a thread:
   * - `percent`: of the slot or table that is handed over;
   * - `fromPercent`: of all slots that the giving node leads;
   * - `toPercent`: of all slots that the receiving node leads.
   */
  readonly percent: number;
  readonly fromPercent: number;
  readonly toPercent: number;
}

/** For each node, the summed load samples of the slots and `Together` tables that it leads. */
type NodeSamples = ReadonlyMap<NodeId, readonly number[]>;

/** The hand-overs for the busiest node whose load can be lowered. Empty if there is no such node. */
export function chooseLoadStep<Unit extends LoadedUnit>(input: LoadInput<Unit>): LoadHandOver<Unit>[] {
  const { units, threadPercents } = input;
  const byNode = Map.groupBy(units, ({ node }) => node);
  const samples: NodeSamples = new Map([...byNode].map(([node, own]) => [node, addSamples(own)]));
  const means = new Map([...threadPercents.keys()].map((node) => [node, meanOf(samples.get(node) ?? [])]));
  const busy = [...means].filter(([node]) => present(threadPercents.get(node), "a thread") >= BUSY_PERCENT);
  for (const [from] of busy.sort((a, b) => b[1] - a[1])) {
    const step = relieve({ ...input, units: (byNode.get(from) ?? []).filter(isLasting) }, from, means);
    if (step.length > 0 && isClearGain(step, from, samples)) return step;
  }
  return [];
}

function isLasting({ samples }: LoadedUnit): boolean {
  const mean = meanOf(samples);
  return mean >= MIN_UNIT_PERCENT && Math.min(...samples) >= mean / 2;
}

/** Builds a step greedily: it keeps adding the hand-over that lowers the peak load most, until none helps. */
function relieve<Unit extends LoadedUnit>(
  { units, threadPercents, takersOf }: LoadInput<Unit>,
  from: NodeId,
  means: ReadonlyMap<NodeId, number>,
): LoadHandOver<Unit>[] {
  const fromPercent = present(means.get(from), "the load of a busy node");
  const fromThread = present(threadPercents.get(from), "the thread of a busy node");
  let choices = units.flatMap((unit) =>
    takersOf(unit).flatMap((to): LoadHandOver<Unit>[] => {
      const toPercent = means.get(to);
      return toPercent === undefined ? [] : [{ unit, to, percent: meanOf(unit.samples), fromPercent, toPercent }];
    }),
  );
  const step: LoadHandOver<Unit>[] = [];
  const received = new Map<NodeId, number>();
  let [leftPercent, highestTaker] = [fromPercent, 0];
  while (step.length < MAX_STEP_UNITS) {
    let best: { readonly choice: LoadHandOver<Unit>; readonly peak: number; readonly taker: number } | undefined;
    for (const choice of choices) {
      const added = (received.get(choice.to) ?? 0) + choice.percent;
      if (present(threadPercents.get(choice.to), "the thread of a taker") + added >= fromThread) continue;
      const taker = choice.toPercent + added;
      const peak = Math.max(leftPercent - choice.percent, highestTaker, taker);
      if (best === undefined || (peak - best.peak || taker - best.taker) < 0) best = { choice, peak, taker };
    }
    if (best === undefined || Math.max(leftPercent, highestTaker) - best.peak < MIN_UNIT_PERCENT) break;
    const { unit, to, percent } = best.choice;
    step.push(best.choice);
    received.set(to, (received.get(to) ?? 0) + percent);
    leftPercent -= percent;
    highestTaker = Math.max(highestTaker, best.taker);
    choices = choices.filter((choice) => choice.unit !== unit);
  }
  return step;
}

function isClearGain(step: readonly LoadHandOver<LoadedUnit>[], from: NodeId, samples: NodeSamples): boolean {
  const before = present(samples.get(from), "the samples of a busy node");
  const gains = before.map((fromPercent, at) => {
    const after = new Map([[from, fromPercent]]);
    for (const { unit, to } of step) {
      const percent = unit.samples[at] ?? 0;
      after.set(from, (after.get(from) ?? 0) - percent);
      after.set(to, (after.get(to) ?? samples.get(to)?.[at] ?? 0) + percent);
    }
    return fromPercent - Math.max(...after.values());
  });
  const needed = Math.max(GAIN_POINTS, GAIN_SHARE * meanOf(before));
  return meanOf(gains) >= needed && Math.min(...gains) >= needed / 2;
}

function addSamples(units: readonly LoadedUnit[]): number[] {
  const sums: number[] = [];
  for (const { samples } of units) for (const [at, percent] of samples.entries()) sums[at] = (sums[at] ?? 0) + percent;
  return sums;
}

export function meanOf(values: readonly number[]): number {
  return values.length === 0 ? 0 : values.reduce((sum, value) => sum + value, 0) / values.length;
}
