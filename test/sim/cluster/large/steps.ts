/**
 * The steps of the large-cluster simulation. Each step begins and ends with a converged cluster, and reports its measurements.
 */

import { present } from "../../../../node/base/assert.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { type Cluster, CONVERGE_MS } from "../cluster.ts";
import type { Machine } from "../machine.ts";
import { MANAGER_HOSTS } from "../managers.ts";
import type { Figure } from "../world.ts";
import { idle } from "./idle.ts";
import { rollingUpdate } from "./rolling-update.ts";
import type { Writers } from "./writers.ts";

export interface Stage {
  readonly cluster: Cluster;
  readonly writers: Writers;
  /** The number of nodes after the step `growth`. */
  readonly nodes: number;
  readonly maxUnavailable: number;
  report(figure: Figure): void;
}

export type Step = (stage: Stage) => Promise<void>;

/**
 * How a node dies. If it is `killed`, the kernel closes its connections. A `silent` machine has lost power and answers nothing.
 */
type Death = "killed" | "silent";

const NODE_LIMITS = { floor: 2, goal: 1 };
const ZONE_LIMITS = { floor: 10, goal: 5 };
/**
 * How long the dead nodes stay down after the failover. This outlasts a lease, so writes pause again if a survivor loses its own.
 */
const OUTAGE_MS = 1000;
/** The grace period after a node registers, during which its silence does not count as a failure. */
const EXCUSED_MS = 3000;
const LEAST_SHARE = 0.7;
const GROWTH_LIMIT_MS = 1_800_000;

async function lose(stage: Stage, victims: readonly Machine[], death: Death): Promise<number> {
  const { cluster, writers } = stage;
  const { world } = cluster;
  const ids = new Set(victims.map(({ id }) => id));
  if (death === "silent") await world.pass(EXCUSED_MS);
  // Wait until the victims lead their share of the slots. A recently restarted node gets its slots back only after a delay.
  await world.reach(CONVERGE_MS, () => {
    const ledCount = cluster.slots.filter(({ replicas, leader }) => ids.has(replicas[leader]?.node as NodeId)).length;
    const share = ledCount / cluster.slots.length / (victims.length / cluster.machines.length);
    return share < LEAST_SHARE ? "the nodes that are to die do not lead their share" : undefined;
  });
  await cluster.converge();
  await writers.takePauseMs(CONVERGE_MS);
  for (const machine of victims)
    machine.crash(death === "killed" ? "kill" : { powerCutSeed: world.random.nextUint32() });
  writers.write(
    cluster.slots.flatMap(({ replicas }, slot) => (replicas.some(({ node }) => ids.has(node)) ? slot : [])),
  );
  const firstMs = await writers.takePauseMs(CONVERGE_MS);
  await world.pass(OUTAGE_MS);
  const pauseMs = Math.max(firstMs, await writers.takePauseMs(CONVERGE_MS));
  for (const machine of victims) machine.start();
  await cluster.converge();
  return pauseMs / 1000;
}

function loseNode(death: Death): Step {
  return async (stage) => {
    const { cluster } = stage;
    const victim = present(cluster.leaderOf(cluster.world.pick(cluster.slots)), "a leader");
    const name = `pause of writes, ${death === "killed" ? "a node's process is killed" : "a node's machine falls silent"}`;
    // A silent node counts as failed only after `failover.detectionSeconds`, whose default already equals `NODE_LIMITS.floor`.
    // The limit for a silent node is therefore the detection time plus `NODE_LIMITS.goal`.
    const limit = death === "killed" ? NODE_LIMITS.floor : (cluster.shape.detectionMs ?? 0) / 1000 + NODE_LIMITS.goal;
    stage.report({ name, value: await lose(stage, [victim], death), unit: "s", limit, ...NODE_LIMITS });
  };
}

function loseZone(death: Death): Step {
  return async (stage) => {
    const { machines } = stage.cluster;
    // The first zone, which is the largest, falls silent.
    // The kill hits the second zone, so that the following step need not wait for the killed zone to get its slots back.
    const victims = machines.filter(({ zone }) => zone === machines[death === "silent" ? 0 : 1]?.zone);
    const name = `pause of writes, ${death === "killed" ? "a zone's processes are killed" : "a zone falls silent"}`;
    stage.report({ name, value: await lose(stage, victims, death), unit: "s", ...ZONE_LIMITS });
  };
}

/** Kills all managers and nodes at once, and restarts them within a second. */
async function restart({ cluster, writers, report }: Stage): Promise<void> {
  const { world, managers, machines } = cluster;
  await writers.takePauseMs(CONVERGE_MS);
  for (const manager of managers.running.values()) manager.kill();
  for (const host of MANAGER_HOSTS) managers.start(host);
  for (const machine of machines) {
    machine.crash("kill");
    world.clock.after(world.random.nextBelow(1000), () => machine.start());
  }
  const startMs = world.nowMs;
  await world.reach(CONVERGE_MS, () =>
    machines.every(({ node }) => node?.takesClients) ? undefined : "a node starts",
  );
  await writers.takePauseMs(CONVERGE_MS);
  writers.write(cluster.slots.keys());
  await writers.takePauseMs(CONVERGE_MS);
  report({
    name: "restart of everything, until every slot took a write",
    value: secondsSince(cluster, startMs),
    unit: "s",
  });
  await cluster.converge();
}

async function growth({ cluster, writers, nodes, report }: Stage): Promise<void> {
  const { world, machines } = cluster;
  const name = `growth from ${machines.length} to ${nodes} nodes`;
  const startMs = world.nowMs;
  await writers.takePauseMs(CONVERGE_MS);
  cluster.grow(nodes);
  await world.reach(GROWTH_LIMIT_MS, () => {
    const holders = new Set(cluster.slots.flatMap(({ replicas }) => replicas.map(({ node }) => node)));
    return holders.size === nodes ? undefined : "a new node has no replica";
  });
  await cluster.converge(GROWTH_LIMIT_MS);
  report({ name: `${name}, until it is balanced`, value: secondsSince(cluster, startMs), unit: "s" });
  report({ name: `pause of writes, ${name}`, value: (await writers.takePauseMs(CONVERGE_MS)) / 1000, unit: "s" });
}

function secondsSince({ world }: Cluster, startMs: number): number {
  return (world.nowMs - startMs) / 1000;
}

/** The steps, in the order in which they run. If `growth` is among them, the cluster starts with half of its nodes. */
export const STEPS: Readonly<Record<string, Step>> = {
  growth,
  steady: ({ cluster }) => cluster.world.pass(2000),
  nodeKilled: loseNode("killed"),
  nodeSilent: loseNode("silent"),
  zoneKilled: loseZone("killed"),
  zoneSilent: loseZone("silent"),
  restart,
  rollingUpdate,
  idle,
};
