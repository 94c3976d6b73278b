/**
 * `make bench PART=shape-copies ARGS="--against VERSION"` times a base copy and a slot move for each data shape. It needs Go.
 * Each version gets two nodes and a one-slot table, and the versions take turns. The data are in the page cache.
 * Moves have no bandwidth limit. Their final phase takes a fixed time, so the time until the hand-over is reported separately.
 * A move's CPU time includes deleting the old replica. A base copy's CPU time includes the archiver's startup.
 *
 *   --against VERSION     a commit or a checkout
 *   --shapes feeds,tags   see shapes.ts
 *   --megabytes 100 --rounds 1
 */

import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { NEWEST_RELEASE } from "../../releases/releases.ts";
import { buildLoad, sendLoad } from "../beyond-memory/load.ts";
import { call, copyBase, move, type Round } from "../cluster/bulk-rounds.ts";
import { NO_LIMIT, rowOf, setLimit, tableOf, untilIdle } from "../cluster/moves.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { checkOut, parsePositive } from "../harness/flags.ts";
import { describeMachine } from "../harness/report.ts";
import { ROOT } from "../harness/server-process.ts";
import { formatSpread, spreadOf, spreadOfRatios } from "../harness/statistics.ts";
import { DEFAULT_SHAPES, fillOf, parseShapes, type Shape } from "./shapes.ts";

const FIGURES: Readonly<Record<string, (round: Round) => number | undefined>> = {
  s: ({ seconds }) => seconds,
  "s until the hand-over": ({ handOverSeconds }) => handOverSeconds,
  "CPU s": ({ cpuSeconds }) => Object.values(cpuSeconds).reduce((sum, seconds) => sum + seconds),
};

const { values } = parseArgs({
  options: {
    against: { type: "string", default: NEWEST_RELEASE },
    shapes: { type: "string", default: DEFAULT_SHAPES },
    megabytes: { type: "string", default: "100" },
    rounds: { type: "string", default: "1" },
  },
});
const megabytes = parsePositive("megabytes", values.megabytes);
const rounds = parsePositive("rounds", values.rounds);
const shapes = parseShapes(values.shapes);
const roots = [ROOT, checkOut(values.against)];
using tools = mkdtempDisposableSync(join(tmpdir(), "pika-bench-"));

async function startFilled(cluster: BenchCluster, shape: Shape): Promise<void> {
  await cluster.start();
  const { leader } = await cluster.roles();
  await sendLoad({ ...leader, directory: tools.path }, fillOf(shape, megabytes));
  await call(leader.port, "SAVE");
  await untilIdle(cluster);
}

async function moveUnlimited(cluster: BenchCluster): Promise<Round> {
  const manager = cluster.connectManagers();
  try {
    await setLimit(manager, NO_LIMIT);
    return await move(cluster, manager);
  } finally {
    manager.close();
  }
}

async function compare(
  clusters: readonly BenchCluster[],
  title: string,
  run: (cluster: BenchCluster) => Promise<Round>,
): Promise<void> {
  const sides = clusters.map((cluster) => ({ cluster, results: [] as Round[] }));
  for (let round = 0; round < rounds; round++) {
    for (const { cluster, results } of round % 2 === 0 ? sides : sides.toReversed()) results.push(await run(cluster));
  }
  for (const [unit, read] of Object.entries(FIGURES)) {
    const [ours = [], theirs = []] = sides.map(({ results }) => results.flatMap((round) => read(round) ?? []));
    const cells = [spreadOf(ours), spreadOf(theirs), spreadOfRatios(ours, theirs)].map((one) => formatSpread(one, 2));
    if (ours.length > 0) process.stdout.write(`${rowOf([`${title}, ${unit}`, ...cells])}\n`);
  }
}

buildLoad(tools.path);
process.stdout.write(`${tableOf([`${megabytes} MB`, "this checkout", values.against, "ratio"], [])}\n`);
for (const shape of shapes) {
  const clusters = roots.map(
    (root) => new BenchCluster({ nodeCount: 2, slotCount: 1, replicaCount: 1, memory: "640Mi", root }),
  );
  try {
    const starts = clusters.map((cluster) => startFilled(cluster, shape));
    // Let both starts finish before throwing, because a cluster cannot be removed while it is starting.
    await Promise.allSettled(starts);
    await Promise.all(starts);
    await compare(clusters, `${shape.name}: base copy`, copyBase);
    await compare(clusters, `${shape.name}: move`, moveUnlimited);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.remove()));
  }
}
process.stdout.write(`\n${describeMachine()}\n`);
