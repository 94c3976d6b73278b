/** A large cluster in three zones goes through the steps of steps.ts under writers, with all checks of the simulation. */

import { present } from "../../../../node/base/assert.ts";
import { DEFAULT_DETECTION_MS } from "../../../../node/meta/lease-rules.ts";
import type { Consistency } from "../../../../node/meta/topology/topology.ts";
import { NUMBERS_BEGIN_MS } from "../../../../operator/manager/recovery/core/numbers.ts";
import { Cluster, CONVERGE_MS, type Shape } from "../cluster.ts";
import { ConsistentCluster } from "../consistent/cluster.ts";
import type { Figure, SimulatedWorld } from "../world.ts";
import { Costs } from "./costs.ts";
import { describeFigure } from "./figures.ts";
import { STEPS } from "./steps.ts";
import { Writers } from "./writers.ts";

export interface LargeRun {
  readonly nodes: number;
  readonly slots: number;
  readonly consistency: Consistency;
  /** Names of `STEPS`. Absent: all. */
  readonly steps?: readonly string[] | undefined;
  /** Absent: the product's default. */
  readonly detectionMs?: number | undefined;
  /** Absent: the product's default. */
  readonly maxConcurrentMoves?: number | undefined;
  /** For the rolling update. Absent: a third of the nodes. */
  readonly maxUnavailable?: number | undefined;
  /** See replica-walks.ts. */
  readonly auditEvery: number;
  /** Prints the figures and costs to standard error as they come. */
  readonly isReported?: boolean;
}

const YEAR_MS = 365 * 86_400_000;
/** Segments and caches that suit a hundred replicas on a node. */
const PLANE_OPTIONS = { segmentBytes: 64 * 1024, cacheBytes: 4 * 1024 * 1024 };

export function setLargeStage(
  world: SimulatedWorld,
  run: LargeRun,
): { cluster: Cluster; name: string; play: () => Promise<void> } {
  const { nodes, slots, consistency, auditEvery, maxConcurrentMoves } = run;
  const { detectionMs = DEFAULT_DETECTION_MS, maxUnavailable = Math.max(2, Math.ceil(nodes / 3)) } = run;
  // Before that date the managers skip no epochs, and then send whole topologies instead of deltas.
  world.wallStartMs = NUMBERS_BEGIN_MS + YEAR_MS;
  const unknown = run.steps?.find((name) => !(name in STEPS));
  if (unknown !== undefined)
    throw new Error(`there is no step ${unknown}; the steps are ${Object.keys(STEPS).join(", ")}`);
  const names = Object.keys(STEPS).filter((name) => run.steps?.includes(name) ?? true);
  const shape: Shape = {
    slots,
    detectionMs,
    maxConcurrentMoves,
    auditEvery,
    replicas: 3,
    zones: 3,
    minInSyncReplicas: 0,
    nodes: names.includes("growth") ? Math.ceil(nodes / 2) : nodes,
    fsync: "always",
    leaders: "Spread",
    planeOptions: PLANE_OPTIONS,
  };
  const cluster =
    consistency === "Consistent" ? new ConsistentCluster(world, { ...shape, consistency }) : new Cluster(world, shape);
  const costs = run.isReported ? new Costs(cluster) : undefined;
  const say = (line: string) => run.isReported && process.stderr.write(`${line}\n`);
  const endStep = (name: string) => {
    const cpuSeconds = (process.cpuUsage().user / 1e6).toFixed(0);
    say(`${name} has ended at ${(world.nowMs / 1000).toFixed(1)} virtual s, after ${cpuSeconds} s of CPU`);
    for (const line of costs?.take() ?? []) say(`    ${line}`);
  };
  const report = (figure: Figure) => {
    world.figures.push(figure);
    say(describeFigure(figure));
  };
  const play = async () => {
    const writers = new Writers(cluster);
    endStep("the start");
    for (const name of names) {
      world.note(`STEP ${name}`);
      await present(STEPS[name], "a step")({ cluster, writers, nodes, maxUnavailable, report });
      if (name === "steady") await costs?.measureReads();
      endStep(name);
    }
    await writers.finish(CONVERGE_MS);
    say(`${await cluster.finish()} acknowledged writes were lost, all within what the table promises`);
  };
  return { cluster, name: "large", play };
}
