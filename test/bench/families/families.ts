/**
 * The benchmark `families` looks for the widest gaps in speed. It times every family of commands, and the copies of a table,
 * beside a rival, and sorts the results by their ratio of CPU time.
 * Two nodes hold an asynchronous table whose leaders are on one of them. The rival has one replica. All data are cached.
 */

import { findRedisServer } from "../../support/redis/redis-releases.ts";
import { kvrocks } from "../cluster/kvrocks.ts";
import { rowOf, tableOf } from "../cluster/moves.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { REDIS, type ServerCommand } from "../harness/server-process.ts";
import { spreadOf, spreadOfRatios } from "../harness/statistics.ts";
import { FAMILIES } from "./cases.ts";
import { compareFamily } from "./commands.ts";
import { COPY_TABLE, compareCopies } from "./copies.ts";
import { type Comparison, type Cost, withRival } from "./sides.ts";

interface Options {
  readonly rounds: number;
  /** The families to run. If empty, all run. */
  readonly caseNames: readonly string[];
  /** The checkout whose `bin/pika` runs. Defaults to this checkout. */
  readonly root: string | undefined;
}

const COPIES = "copies";
const WORST_COUNT = 10;
const RIVALS: Readonly<Record<string, () => ServerCommand>> = {
  [REDIS.name]: () => REDIS,
  "redis-server 7.4": () => ({ ...REDIS, command: findRedisServer("7.4") }),
  Kvrocks: kvrocks,
};
const COLUMNS = [
  "family",
  "case",
  "rival's CPU, µs",
  "CPU ratio, at the leader",
  "forwarded",
  "wall time ratio, at the leader",
  "forwarded",
];
const METHOD = `A ratio is Pika's time divided by the rival's, as the median of the rounds. CPU time is that of a leader and its follower, without V8's compiler threads.
For copies, it includes the command line and the archiver. One connection sends small cases in pipelines of 16, and large ones singly.`;

export async function benchFamilies({ rounds, caseNames, root }: Options): Promise<string> {
  const known = [...Object.keys(FAMILIES), COPIES];
  const unknown = caseNames.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`There is no family ${unknown}. The families are ${known.join(", ")}.`);
  const names = caseNames.length > 0 ? caseNames : known;
  const shape = { nodeCount: 2, slotCount: 64, replicaCount: 2, quotas: { [COPY_TABLE]: {} }, root };
  const cluster = new BenchCluster({ ...shape, leaders: "Together" });
  const results: Comparison[] = [];
  const add = (result: Comparison) => {
    results.push(result);
    process.stdout.write(`${formatRow(result)}\n`);
  };
  try {
    await cluster.start();
    const { leader, other } = await cluster.roles();
    const pids = [leader.pid, other.pid];
    const ours = { leader: { port: leader.port, pids }, forwarded: { port: other.port, pids } };
    for (const [rival, commandOf] of Object.entries(RIVALS)) {
      const families = Object.entries(FAMILIES).filter(
        ([name, family]) => names.includes(name) && (family.rival ?? REDIS.name) === rival,
      );
      if (families.length === 0) continue;
      await withRival(commandOf(), async (theirs) => {
        for (const [family, cases] of families)
          for await (const costs of compareFamily(cases, { theirs, ...ours }, rounds)) add({ family, rival, ...costs });
      });
    }
    if (names.includes(COPIES))
      for await (const costs of compareCopies(cluster)) add({ family: COPIES, rival: REDIS.name, ...costs });
  } finally {
    await cluster.remove();
  }
  return formatReport(results);
}

/** Copies have their own table, because the start of a program outweighs a small one. */
function formatReport(results: readonly Comparison[]): string {
  const sorted = results.toSorted((a, b) => worstRatioOf(b) - worstRatioOf(a));
  const commands = sorted.filter(({ family }) => family !== COPIES);
  const sections = Object.entries({
    "The worst commands": commands.slice(0, WORST_COUNT),
    Copies: sorted.filter(({ family }) => family === COPIES),
    "The other commands": commands.slice(WORST_COUNT),
  }).filter(([, rows]) => rows.length > 0);
  const tables = sections.map(([title, rows]) => `${title}:\n\n${tableOf(COLUMNS, rows.map(formatRow))}`);
  return ["", METHOD, ...tables].join("\n\n");
}

function ratioOf(ours: readonly Cost[], theirs: readonly Cost[], time: keyof Cost): number {
  const timesOf = (costs: readonly Cost[]) => costs.map((cost) => cost[time]);
  return spreadOfRatios(timesOf(ours), timesOf(theirs)).median;
}

function worstRatioOf({ theirs, leader, forwarded }: Comparison): number {
  return Math.max(ratioOf(leader, theirs, "cpuMs"), forwarded.length > 0 ? ratioOf(forwarded, theirs, "cpuMs") : 0);
}

function formatRow({ family, title, rival, theirs, leader, forwarded }: Comparison): string {
  const ratios = (["cpuMs", "wallMs"] as const).flatMap((time) =>
    [leader, forwarded].map((ours) => (ours.length > 0 ? ratioOf(ours, theirs, time) : "")),
  );
  const name = rival === REDIS.name ? title : `${title}, against ${rival}`;
  return rowOf([family, name, 1000 * spreadOf(theirs.map(({ cpuMs }) => cpuMs)).median, ...ratios]);
}
