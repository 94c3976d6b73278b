/** The steps that the stories of consistent tables share: choosing machines, inflicting faults and waiting for writes. */

import { present } from "../../../../node/base/assert.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import { DETECTION_MS } from "../cluster.ts";
import type { Machine, NodeProcess } from "../machine.ts";
import { type Exchange, isSuccess } from "./clients.ts";
import type { ConsistentCluster } from "./cluster.ts";
import { CONSISTENT_FAULTS } from "./faults.ts";

export type FaultName = keyof typeof CONSISTENT_FAULTS;
export type Story = (cluster: ConsistentCluster) => Promise<void>;

export const UNTIL_THE_END_MS = 36_000_000;
/** The time limit for electing a leader: failure detection, the expiry of the last lease vote, and two election attempts. */
export const ELECTED_MS = DETECTION_MS + 4000;
/** The time limit for electing a manager, for its wait for all nodes, for a failover, and for the slot's own election. */
export const FAILED_OVER_MS = 10_000 + ELECTED_MS;
/**
 * The time within which a command gets at least an error. It covers failure detection and the command's wait for a leader.
 * That wait can start again on the node to which the command is forwarded.
 */
export const REFUSED_MS = 2 * DETECTION_MS + 10_000;

export function pickLeader(cluster: ConsistentCluster): Machine {
  return cluster.electedOf(cluster.world.random.nextBelow(cluster.shape.slots)) ?? cluster.world.pick(cluster.machines);
}

/** Returns the voters of slot 0, with the leader first. */
export function votersOfFirst(cluster: ConsistentCluster): [Machine, Machine, Machine] {
  const leader = present(cluster.electedOf(0), "a leader");
  const voters = votersOf(present(cluster.slots[0], "a slot")).map(({ node }) => cluster.machineOf(node));
  return [leader, ...voters.filter((one) => one !== leader)] as [Machine, Machine, Machine];
}

export function nodeOn({ node }: Machine): NodeProcess {
  return present(node, "a running node");
}

/** Cuts the links from the machine `from` to the `others`. The opposite direction still works. */
export function cutLinks(cluster: ConsistentCluster, [from, others]: [Machine, Machine[]], durationMs: number): void {
  for (const { host } of others) cluster.repairAfter(durationMs, cluster.network.cut(from.host, host));
}

export async function inflict(
  cluster: ConsistentCluster,
  name: FaultName,
  { machine = pickLeader(cluster), durationMs = UNTIL_THE_END_MS } = {},
): Promise<void> {
  cluster.world.note(`FAULT ${name} ${machine.host} for ${durationMs} ms`);
  cluster.world.count(`fault ${name}`);
  await CONSISTENT_FAULTS[name](cluster, machine, durationMs);
}

/** Injects `count` overlapping faults of these kinds. Some come right after a change of the topology or of the leader. */
export async function inflictSome(
  cluster: ConsistentCluster,
  kinds: readonly FaultName[],
  count: number,
): Promise<void> {
  const { world } = cluster;
  for (let done = 0; done < count; done++) {
    const machine = world.pick([pickLeader(cluster), world.pick(cluster.machines)]);
    await inflict(cluster, world.pick(kinds), { machine, durationMs: world.pick([20, 300, 1000, 2500, 4000]) });
    const [newest, leader, isEager] = [cluster.newest, cluster.electedOf(0), world.random.nextBelow(3) === 0];
    const hasChanged = () => cluster.newest !== newest || (cluster.electedOf(0) ?? leader) !== leader;
    await world.pass(world.random.nextBelow(2000), () => isEager && hasChanged());
    await world.pass(world.random.nextBelow(30));
  }
}

export async function finishUnnoticed(cluster: ConsistentCluster): Promise<void> {
  await cluster.finish();
  const failed = cluster.users.exchanges.find((exchange) => !isSuccess(exchange));
  if (failed) cluster.world.fail(`error reply: ${failed.reply?.trim()} at ${failed.repliedMs?.toFixed(2)}`);
  if (cluster.checks.excuse) cluster.world.fail(`needless failover: ${cluster.checks.excuse}`);
}

export async function awaitReply(cluster: ConsistentCluster, exchange: Exchange | undefined): Promise<void> {
  await cluster.world.pass(REFUSED_MS, () => exchange?.reply !== undefined);
}

/** Checks that a write to each slot succeeds through each of the nodes within `limitMs`. Failed writes are retried. */
export async function expectWrites(
  cluster: ConsistentCluster,
  nodes: readonly NodeProcess[],
  limitMs = ELECTED_MS,
): Promise<void> {
  const send = (node: NodeProcess, slot: number) => ({ node, slot, exchange: cluster.users.write(node, slot) });
  let open = nodes.flatMap((node) => cluster.slots.map((_, slot) => send(node, slot)));
  await cluster.world.reach(limitMs, () => {
    open = open
      .filter(({ exchange }) => !isSuccess(exchange))
      .map((one) => (one.exchange.reply ? send(one.node, one.slot) : one));
    return open[0] && `${open[0].node.machine.host} takes no write to slot ${open[0].slot}`;
  });
}
