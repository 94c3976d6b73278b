/**
 * Stories about lasting network cuts, and about outages that must not be mistaken for a cut. Clients use the nodes' client ports.
 */

import { present } from "../../../../node/base/assert.ts";
import { hashLayout, slotOf } from "../../../../node/meta/slot.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import { MANAGER_HOSTS } from "../managers.ts";
import { OrderedCluster, type OrderedShape } from "../ordered/cluster.ts";
import { Connection } from "../ordered/connection.ts";
import type { SimulatedWorld } from "../world.ts";

type Commands = readonly (readonly string[])[];

const SLOTS = 8;
const DETECTION_MS = 2000;
const WAIT_MS = DETECTION_MS + 7000;
const ISOLATED_MS = 10_000;
/** The tolerance for timing checks: two rounds of heartbeats, plus one round that an idle link may skip. */
const SLACK_MS = 500;
const AT_ONCE_MS = 20;
const UNTIL_THE_END_MS = 36_000_000;
/** After this time, every node is past its startup grace period: it can be handed slots, and its silence counts as a failure. */
const WARM_UP_MS = 3000;

class CutCluster extends OrderedCluster {
  /** Returns the leader of the first slot, and the other nodes. */
  get roles(): [leader: Machine, other: Machine, ...Machine[]] {
    const leader = present(this.leaderOf(this.slots[0]), "a leader");
    return [leader, ...this.machines.filter((one) => one !== leader)] as [Machine, Machine];
  }

  keyOf(slot: number, prefix = "key"): string {
    for (let i = 0; ; i++) {
      const key = Buffer.from(`${prefix}:${i}`);
      if (slotOf(key, 0, key.length, hashLayout(SLOTS)) === slot) return String(key);
    }
  }

  /** Drops all packets between the two groups of hosts, until the returned function is called. */
  separate(some: readonly string[], others: readonly string[]): () => void {
    const { network } = this;
    const repairs = some.flatMap((one) =>
      others.flatMap((other) => [network.cut(one, other), network.cut(other, one)]),
    );
    return () => {
      for (const repair of repairs) repair();
    };
  }

  /**
   * Sends commands on a new connection.
   * Returns a function that waits up to `limitMs` for the replies, and throws unless they match.
   */
  begin({ host, node }: Machine, commands: Commands): (wanted: RegExp, limitMs?: number) => Promise<void> {
    const connection = new Connection(present(node, "a running node"));
    connection.send(commands);
    return async (wanted, limitMs = AT_ONCE_MS) => {
      await this.world.pass(limitMs, () => !connection.isWaiting);
      const replies = JSON.stringify(connection.replies()) ?? "no reply";
      if (!wanted.test(replies))
        throw new Error(
          `wrong reply: ${host} gave ${replies} to ${commands.join("; ")} within ${limitMs} ms, not ${wanted}`,
        );
    };
  }

  set(machine: Machine, slot = 0): ReturnType<CutCluster["begin"]> {
    return this.begin(machine, [["SET", this.keyOf(slot), "1"]]);
  }

  async expectState(machines: readonly Machine[], state: "ok" | "fail"): Promise<void> {
    for (const machine of machines)
      await this.begin(machine, [["CLUSTER", "INFO"]])(new RegExp(`cluster_state:${state}`));
  }
}

const OK = /^\["\+?OK"\]$/;
const DOWN = /CLUSTERDOWN/;
const hostsOf = (machines: readonly Machine[]) => machines.map(({ host }) => host);

/** Returns an example of every kind of command that a node forwards to the leader of slot 0. */
function listForwarded(cluster: CutCluster): Commands[] {
  const [key, far] = [cluster.keyOf(0), cluster.keyOf(1)];
  const [list, farList] = [cluster.keyOf(0, "list"), cluster.keyOf(1, "list")];
  const single = [
    ["GET", key],
    ["SET", key, "1"],
    ["SET", key, "x".repeat(300_000)],
    ["MGET", key, far],
    ["MSET", key, "1", far, "1"],
    ["WATCH", key],
    ["EVAL", "return 1", "1", key],
    ["BLPOP", list, "0"],
    ["BLPOP", list, farList, "0"],
    ["XREAD", "BLOCK", "0", "STREAMS", list, "$"],
    ["DBSIZE"],
    ["KEYS", "*"],
    ["SCAN", "0", "COUNT", "1000"],
    ["FLUSHDB"],
  ];
  return [...single.map((command) => [command]), [["MULTI"], ["SET", key, "1"], ["EXEC"]]];
}

/** Two nodes cannot reach each other, while the third node and the managers reach both. */
async function cutLink(cluster: CutCluster): Promise<void> {
  const { world } = cluster;
  const [leader, asker, third] = cluster.roles as [Machine, Machine, Machine];
  const repair = cluster.separate([leader.host], [asker.host]);
  await world.pass(6000);
  const waiting = cluster.set(asker);
  await waiting(/no reply/, WAIT_MS - 6000 - SLACK_MS);
  await waiting(DOWN, 2 * SLACK_MS);
  for (const commands of listForwarded(cluster)) await cluster.begin(asker, commands)(DOWN);
  await world.pass(ISOLATED_MS);
  await cluster.set(asker)(DOWN);
  await cluster.set(third)(OK, 100);
  await cluster.expectState(cluster.machines, "ok");
  repair();
  await world.pass(1000, () => asker.node?.calls?.forwardingClient.find(leader.id) !== undefined);
  await cluster.set(asker)(OK, 100);
}

/** A leader behind a lasting cut dies. New commands must then wait for the failover and succeed, as in any other failover. */
async function failoverBehindCut(cluster: CutCluster): Promise<void> {
  const [leader, asker] = cluster.roles;
  cluster.separate([leader.host], [asker.host]);
  await cluster.world.pass(WAIT_MS + SLACK_MS);
  await cluster.set(asker)(DOWN);
  leader.crash("kill");
  await cluster.world.pass(WAIT_MS, () => asker.node?.agent.current()?.leases?.bars[leader.id] !== undefined);
  await cluster.set(asker)(OK, WAIT_MS);
}

/**
 * The only replica of a slot takes longer to restart than a command waits. A command sent late in the outage must still succeed.
 */
async function slowRestart(cluster: CutCluster): Promise<void> {
  const [leader, asker] = cluster.roles;
  FAULTS[cluster.world.pick(["kill", "stop", "powerCut"] as const)](cluster, leader, 15_000);
  await cluster.world.pass(12_000);
  await cluster.set(asker)(OK, WAIT_MS);
}

/** The only replica of a slot never returns. After a minute, commands for that slot must fail at once instead of waiting. */
async function lostPeer(cluster: CutCluster): Promise<void> {
  const [leader, asker] = cluster.roles;
  leader.crash("kill");
  await cluster.world.pass(60_000 + WAIT_MS + SLACK_MS);
  await cluster.set(asker)(DOWN);
}

/** A leader behind a lasting cut hands over its slots. Commands must wait for the hand-over instead of failing at once. */
async function handOverBehindCut(cluster: CutCluster): Promise<void> {
  const { world, managers } = cluster;
  const [leader, asker] = cluster.roles;
  cluster.separate([leader.host], [asker.host]);
  await world.pass(WAIT_MS + SLACK_MS);
  managers.order("POST", `/v1/nodes/${leader.id}/hand-over`, { isRelieved: true });
  await world.pass(
    WAIT_MS,
    () => asker.node?.calls?.routes.topology.assignments.values().next().value?.[0]?.successor !== undefined,
  );
  await cluster.set(asker)(OK, WAIT_MS);
}

/**
 * A link breaks just as the peer's thread blocks, so the link cannot be reopened. Commands must wait for the peer and not fail.
 */
async function blockedPeer(cluster: CutCluster): Promise<void> {
  const [leader, asker] = cluster.roles;
  const { process } = present(leader.node, "the leader's process");
  process.block("command");
  for (const socket of cluster.network.sockets) if (socket.owner.host === asker.host) socket.reset();
  cluster.separate(hostsOf(cluster.machines), MANAGER_HOSTS);
  await cluster.world.pass(12_000);
  const waiting = cluster.set(asker);
  await waiting(/no reply/, 2000);
  await cluster.expectState([asker], "ok");
  process.resume();
  await waiting(OK, 5000);
}

/** One node, or a minority of two, is cut off from the other nodes and the managers. */
async function isolation(cluster: CutCluster): Promise<void> {
  const { world, roles } = cluster;
  const count = roles.length === 5 ? 2 : 1;
  const [inside, outside] = [roles.slice(0, count), roles.slice(count)];
  const repair = cluster.separate(hostsOf(inside), [...hostsOf(outside), ...MANAGER_HOSTS]);
  await world.pass(ISOLATED_MS - 2 * SLACK_MS);
  await cluster.expectState(roles, "ok");
  await world.pass(3 * SLACK_MS);
  await cluster.expectState(inside, "fail");
  await cluster.expectState(outside, "ok");
  if (count === 1) for (let slot = 0; slot < SLOTS; slot++) await cluster.set(roles[0], slot)(DOWN);
  repair();
  await world.pass(1000);
  await cluster.expectState(roles, "ok");
  await cluster.set(roles[0])(OK, WAIT_MS);
}

/** A node can reach the managers but no peer. Once its slots have failed over, it must report `cluster_state:fail`. */
async function onlyManagers(cluster: CutCluster): Promise<void> {
  const [leader, ...others] = cluster.roles;
  cluster.separate([leader.host], hostsOf(others));
  await cluster.world.pass(ISOLATED_MS + SLACK_MS);
  await cluster.expectState([leader], "fail");
  await cluster.expectState(others, "ok");
}

/**
 * All managers become unreachable, and then one node's thread blocks for a long time. No node may report `cluster_state:fail`.
 */
async function withoutManagers(cluster: CutCluster): Promise<void> {
  const { world, machines } = cluster;
  const [leader] = cluster.roles;
  cluster.separate(hostsOf(machines), MANAGER_HOSTS);
  await world.pass(ISOLATED_MS + 2000);
  await cluster.expectState(machines, "ok");
  const { process } = present(leader.node, "the leader's process");
  process.block("command");
  await world.pass(ISOLATED_MS + 2000);
  await cluster.expectState(cluster.roles.slice(1), "ok");
  const waiting = machines.map((_, slot) => cluster.set(leader, slot));
  process.resume();
  await world.pass(1000, () => leader.node?.peering?.cuts.isIsolated === true);
  await cluster.expectState(machines, "ok");
  for (const reply of waiting) await reply(OK, WAIT_MS);
}

/** All nodes but one die. The survivor gets its lease from the managers, and must keep serving its own slots. */
async function survivor(cluster: CutCluster): Promise<void> {
  const [leader, ...others] = cluster.roles;
  for (const machine of others) FAULTS.kill(cluster, machine, UNTIL_THE_END_MS);
  await cluster.world.pass(ISOLATED_MS + 2000);
  await cluster.expectState([leader], "ok");
  await cluster.set(leader)(OK, 100);
}

/** A script writes and publishes while the follower is cut off. The message must wait until the follower has the write. */
async function messageBehindCut(cluster: CutCluster): Promise<void> {
  const [leader, ...others] = cluster.roles;
  const subscriber = new Connection(present(leader.node, "a running node"));
  const hasMessage = () => JSON.stringify(subscriber.replies()).includes("message");
  const script = "redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'news', 1) return redis.status_reply('OK')";
  const run = () => cluster.begin(leader, [["EVAL", script, "1", cluster.keyOf(0)]]);
  // A script's first run waits until the other nodes have the script.
  await run()(OK, WAIT_MS);
  subscriber.send([["SUBSCRIBE", "news"]]);
  await cluster.world.pass(AT_ONCE_MS);
  const repair = cluster.separate([leader.host], hostsOf(others));
  const waiting = run();
  await waiting(/no reply/, 100);
  if (hasMessage()) throw new Error("early message: a subscriber has learned of a write that is not confirmed");
  repair();
  await waiting(OK, SLACK_MS);
  await cluster.world.reach(SLACK_MS, () => (hasMessage() ? undefined : "the message has not arrived"));
}

const CONSISTENT: Partial<OrderedShape> = { consistency: "Consistent" };

/** The stories, each with the cluster settings that it requires. Consecutive seeds cycle through this list. */
const STORIES: readonly (readonly [(cluster: CutCluster) => Promise<void>, Partial<OrderedShape>])[] = [
  [cutLink, {}],
  [cutLink, { ...CONSISTENT, beginsOrdered: true }],
  [failoverBehindCut, { nodes: 4, replicas: 4 }],
  [slowRestart, { replicas: 1 }],
  [lostPeer, { replicas: 1 }],
  [handOverBehindCut, {}],
  [blockedPeer, {}],
  [isolation, {}],
  [isolation, CONSISTENT],
  [isolation, { nodes: 2, replicas: 2 }],
  [isolation, { nodes: 5 }],
  [onlyManagers, {}],
  [withoutManagers, { nodes: 1, replicas: 1 }],
  [withoutManagers, { nodes: 2, replicas: 2 }],
  [withoutManagers, {}],
  [survivor, {}],
  [messageBehindCut, {}],
];
export const CUT_STORY_COUNT = STORIES.length;

export function setCutStage(world: SimulatedWorld, seed: number) {
  const [story, shape] = present(STORIES[seed % STORIES.length], "a story");
  const cluster = new CutCluster(world, {
    nodes: 3,
    replicas: 3,
    slots: SLOTS,
    minInSyncReplicas: 0,
    fsync: "always",
    leaders: "Spread",
    consistency: "Asynchronous",
    detectionMs: DETECTION_MS,
    splitKeys: undefined,
    beginsOrdered: false,
    cacheBytes: 4 * 1024 * 1024,
    hasActiveExpiry: true,
    ...shape,
  });
  const play = async () => {
    await world.pass(WARM_UP_MS);
    await story(cluster);
  };
  return { cluster, name: `cuts/${story.name}`, play };
}
