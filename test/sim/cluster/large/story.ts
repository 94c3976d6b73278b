/** Runs the steps of steps.ts on a large cluster in three zones, under write load and with all checks of the simulation. */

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
  /** The names of the `STEPS` to run. Defaults to all. */
  readonly steps?: readonly string[] | undefined;
  /** The failure detection time. If absent, the product's default applies. */
  readonly detectionMs?: number | undefined;
  /** `placement.maxConcurrentMoves`. If absent, the product's default applies. */
  readonly maxConcurrentMoves?: number | undefined;
  /** `update.maxUnavailable` for the rolling update. Defaults to a third of the nodes. */
  readonly maxUnavailable?: number | undefined;
  /** One in this many events is audited for replica changes that the invariants would miss (replica-walks.ts). */
  readonly auditEvery: number;
  /** Whether to print the measurements and costs to standard error during the run. */
  readonly isReported?: boolean;
}

const YEAR_MS = 365 * 86_400_000;
/** Binlog segment and cache sizes that suit a node with a hundred replicas. */
const PLANE_OPTIONS = { segmentBytes: 64 * 1024, cacheBytes: 4 * 1024 * 1024 };

export function setLargeStage(
  world: SimulatedWorld,
  run: LargeRun,
): { cluster: Cluster; name: string; play: () => Promise<void> } {
  const { nodes, slots, consistency, auditEvery, maxConcurrentMoves } = run;
  const { detectionMs = DEFAULT_DETECTION_MS, maxUnavailable = Math.max(2, Math.ceil(nodes / 3)) } = run;
  // Start the clock after `NUMBERS_BEGIN_MS`.
  // With an earlier date, the managers would not derive epochs from the clock, and would send whole topologies instead of deltas.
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
