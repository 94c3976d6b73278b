/**
 * A rolling restart under `update.maxUnavailable`. The test keeps each batch of nodes down until it has checked that batch, so
 * it cannot miss one.
 */

import { SystemClock } from "../../../node/base/clock.ts";
import type { Outage } from "../checks/episode.ts";
import { hasSpareReplica, UNDISTURBED } from "../checks/promises.ts";
import { type BatchLayout, findBatchProblems, hasPossibleBatch } from "../checks/restart-batches.ts";
import { CLIENT_CA_REF } from "../cluster/client-identity.ts";
import type { SwarmCluster } from "../cluster/swarm-cluster.ts";
import { allTableSettings, applyEdit, clusterSettings, type Setup, valueAt } from "../plan/setup.ts";
import type { Fault, Scene } from "./fault.ts";

const clock = new SystemClock();
/** How long each batch is kept down. This gives `pika up` time to wrongly stop a second batch without waiting for the first. */
const HOLD_MS = 1500;

const maxUnavailableOf = ({ cluster }: Setup) => Number(valueAt(cluster, "update.maxUnavailable") ?? 1);

/**
 * Whether two nodes can restart together. With six nodes in three zones, a slot of up to three replicas has at most one replica
 * in each zone. Both nodes of a zone can then be down at once.
 */
function allowsBatches(setup: Setup): boolean {
  const { nodeCount, hasZones } = clusterSettings(setup);
  return nodeCount === 6 && hasZones && maxUnavailableOf(setup) > 1 && allTableSettings(setup).every(hasSpareReplica);
}

async function readLayout(cluster: SwarmCluster): Promise<BatchLayout> {
  const holders = await cluster.findHolders();
  const groups = allTableSettings(cluster.setup).flatMap(({ name, isTogether }): [string, readonly string[]][] => {
    const { all = [], bySlot = [] } = holders.get(name) ?? {};
    if (isTogether) return [[`table ${name}`, all]];
    return bySlot.map((nodes, slot) => [`slot ${slot} of table ${name}`, nodes]);
  });
  const maxUnavailable = maxUnavailableOf(cluster.setup);
  return { nodes: cluster.nodes, maxUnavailable, groups: new Map(groups) };
}

/** Turns client certificates on and off again. No other change makes `pika up` restart nodes in batches. */
async function rollTwice(scene: Scene): Promise<void> {
  const { setup } = scene.cluster;
  await roll(scene, applyEdit(setup, { path: "tls.clientCertificates", value: { caSecretRef: CLIENT_CA_REF } }));
  await roll(scene, setup);
}

/** Applies a setup that restarts all nodes, and checks each batch. */
async function roll(scene: Scene, setup: Setup): Promise<void> {
  const { cluster, load } = scene;
  const pidOf = (node: string) => cluster.record?.children.find(({ name }) => name === node)?.pid;
  const oldPids = new Map(cluster.nodes.map((node) => [node, pidOf(node)]));
  // Switching a machine off does not affect its running process. It only blocks the next process at startup.
  for (const node of cluster.nodes) cluster.machine(node).set({ isOff: true });
  const applying = cluster.apply(setup);
  let due = cluster.nodes;
  let [hasBatch, chanceCount] = [false, 0];
  let previous: Outage[] = [];
  for (let sinceMs = clock.monotonicMs(); due.length > 0; sinceMs = clock.monotonicMs()) {
    const listStopped = () => due.filter((node) => pidOf(node) !== oldPids.get(node));
    if (!(await scene.expect("restart", () => (listStopped().length > 0 ? [] : [`${due} still run`])))) return;
    for (const outage of previous) outage.untilMs = clock.monotonicMs();
    await scene.wait(HOLD_MS);
    const heldMs = clock.monotonicMs();
    await scene.expect("service during a batch", () =>
      load.listUnserved(heldMs, (_, node) => !listStopped().includes(`node-${node}`)),
    );
    const [batch, layout] = [listStopped(), await readLayout(cluster)];
    const isFirst = due.length === cluster.nodes.length;
    scene.note(`restarts ${batch.join(" and ")}`);
    for (const problem of findBatchProblems(batch, layout, isFirst)) scene.fail("batch", problem);
    hasBatch ||= batch.length > 1;
    if (!isFirst && hasPossibleBatch(due, layout)) chanceCount++;
    previous = batch.map((node) => ({ node, sinceMs, untilMs: Number.POSITIVE_INFINITY }));
    scene.outages.push(...previous);
    due = due.filter((node) => !batch.includes(node));
    cluster.switchOn(batch);
  }
  const { code, stderr } = await applying;
  if (code !== 0) scene.fail("apply", `pika apply exits with ${code}: ${stderr}`);
  // The manager may refuse a possible batch once, for example while a follower lags, so only repeated refusals fail.
  if (!hasBatch && chanceCount > 1)
    scene.fail("batch", `all nodes restarted alone, although ${chanceCount} times a batch was possible`);
}

export const RESTART_FAULTS = {
  roll: {
    clusterValues: { "tls.mode": "Required" },
    isPossible: (setup) => allowsBatches(setup) && clusterSettings(setup).tlsMode === "Required",
    promise: () => UNDISTURBED,
    begin: rollTwice,
  },
} as const satisfies Record<string, Fault>;
