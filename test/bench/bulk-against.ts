/**
 * Compares the throughput and CPU time of a slot move and of a restore between this checkout and another one.
 * The checkouts take turns in short rounds, because a host's speed drifts within minutes.
 *
 *   node test/bench/bulk-against.ts CHECKOUT [rounds] [move] [restore]
 *
 *   --keys       the number of keys in the slot that moves
 *   --gb         the size of the table that is restored
 *   --together   runs both checkouts at once, for a busy machine. Only the CPU ratios are meaningful then.
 *
 * With 500,000 keys, a round takes 25 s, mostly to delete the old replicas. Filling the slots takes another 25 s.
 * Every move has a fixed cost of about two seconds.
 * With few keys, "MB/s until the hand-over" better predicts a large slot's rate.
 */

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { type Contest, type Round, startMoves, startRestores } from "./cluster/bulk-rounds.ts";
import { rowOf, tableOf } from "./cluster/moves.ts";
import { type Judged, printJudgement } from "./harness/judgement.ts";
import { ROOT } from "./harness/server-process.ts";
import { formatSpread, spreadOf } from "./harness/statistics.ts";

/** The floor and the goal for the rate, as multiples of the rate of release 0.3.0. */
const RATE_LIMITS = { floor: 1.3, goal: 5 };

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    keys: { type: "string", default: "3000000" },
    gb: { type: "string", default: "1" },
    together: { type: "boolean", default: false },
  },
});
const [other = ROOT, rounds = "3", ...named] = positionals;
const roots = [resolve(other), ROOT];
const CONTESTS: Readonly<Record<string, () => Promise<Contest>>> = {
  move: () => startMoves(roots, Number(values.keys)),
  restore: () => startRestores(roots, Number(values.gb)),
};

/** Returns the other checkout's result, then this checkout's. The checkout that runs first alternates between rounds. */
async function runRound(contest: Contest, number: number): Promise<readonly [Round, Round]> {
  if (values.together) return await Promise.all([contest.run(0), contest.run(1)]);
  if (number % 2 === 0) return [await contest.run(0), await contest.run(1)];
  const ours = await contest.run(1);
  return [await contest.run(0), ours];
}

function rateOf({ sizeBytes, seconds }: Round): number {
  return sizeBytes / 1e6 / seconds;
}

function figuresOf(round: Round): ReadonlyMap<string, number> {
  const parts = Object.entries(round.cpuSeconds);
  const total = parts.reduce((sum, [, seconds]) => sum + seconds, 0);
  const cpu = [["all", total] as const, ...parts].map(
    ([name, seconds]) => [`CPU s per GB, ${name}`, (1e9 * seconds) / round.sizeBytes] as const,
  );
  const figures = new Map([["MB/s", rateOf(round)], ...cpu]);
  const { handOverSeconds: seconds } = round;
  if (seconds !== undefined) figures.set("MB/s until the hand-over", rateOf({ ...round, seconds }));
  return figures;
}

const rows: string[] = [];
const judged: Judged[] = [];
for (const name of named.length > 0 ? named : Object.keys(CONTESTS)) {
  const contest = await CONTESTS[name]?.();
  if (contest === undefined) throw new Error(`there is no benchmark ${name}: choose move or restore`);
  const results: (readonly [Round, Round])[] = [];
  try {
    for (let number = 0; number < Number(rounds); number++) {
      const pair = await runRound(contest, number);
      results.push(pair);
      const [theirs, ours] = pair.map((round) => `${rateOf(round).toFixed(1)} MB/s in ${round.seconds.toFixed(1)} s`);
      process.stdout.write(`${name}, round ${number + 1}: the other ${theirs}, this one ${ours}\n`);
    }
  } finally {
    await contest.remove();
  }
  const figures = results.map((pair) => pair.map(figuresOf));
  for (const what of figures[0]?.[0]?.keys() ?? []) {
    const pairs = figures.map((pair) => pair.map((one) => one.get(what)) as [number, number]);
    const theirs = formatSpread(spreadOf(pairs.map(([value]) => value)), 1);
    const ours = formatSpread(spreadOf(pairs.map(([, value]) => value)), 1);
    rows.push(rowOf([`${name}: ${what}`, theirs, ours, formatSpread(spreadOf(pairs.map(([a, b]) => b / a)), 2)]));
  }
  const ratio = spreadOf(results.map(([theirs, ours]) => rateOf(ours) / rateOf(theirs)));
  judged.push({
    what: `${name}: ratio of the rates`,
    value: ratio.median,
    text: formatSpread(ratio, 2),
    ...RATE_LIMITS,
  });
}
process.stdout.write(`${tableOf(["what", "the other", "this one", "ratio"], rows)}\n\n`);
if (!values.together) printJudgement(judged);
