/** Stories about a follower that appends log entries promptly, but applies them far too slowly. */

import { present } from "../../../node/base/assert.ts";
import { every } from "../../../node/base/clock.ts";
import type { LogPosition } from "../../../node/shard/replica/replica-log.ts";
import { countAllSlots } from "../../../operator/manager/api/answers.ts";
import { backlogViewOf } from "../../../operator/manager/api/cluster-diagnosis.ts";
import { replicaOn } from "../../../operator/manager/core/together.ts";
import { findBacklogFaults } from "../../../operator/manager/failover/core/backlog-findings.ts";
import { STEADY_MS } from "../../../operator/manager/failover/core/leader-spread.ts";
import { type Cluster, DETECTION_MS } from "./cluster.ts";
import { FAULTS } from "./faults.ts";
import type { Machine } from "./machine.ts";

const UNTIL_THE_END_MS = 36_000_000;
/** The slow follower's replay rate. Clients write several times as fast, so its backlog soon needs about a minute to replay. */
const SLOW_ENTRIES_PER_SECOND = 1;
const BUILD_UP_MS = 6000;
/** The time within which writes must resume: the failure detection time, plus one second for the failover. */
const RESUMED_MS = DETECTION_MS + 1000;

function logOn(cluster: Cluster, { node }: Machine, slot: number) {
  const table = present(cluster.newest?.assignments.keys().next().value, "a table");
  return present(node?.plane?.replicas.find(table, slot), "a replica");
}

/**
 * Slows a follower of slot 0, and checks that the manager reports its backlog. Returns the leader, that follower and the others.
 */
async function buildBacklog(cluster: Cluster): Promise<[leader: Machine, slow: Machine, ...others: Machine[]]> {
  const { world, machines, managers } = cluster;
  const slot = present(cluster.slots[0], "a slot");
  const leader = present(cluster.leaderOf(slot), "a leader");
  const followers = machines.filter((one) => one !== leader && replicaOn(slot, one.id));
  const slow = world.pick(followers);
  slow.replay.entriesPerSecond = SLOW_ENTRIES_PER_SECOND;
  cluster.repairAfter(UNTIL_THE_END_MS, () => {
    slow.replay.entriesPerSecond = Number.POSITIVE_INFINITY;
  });
  const { copies } = world.counts;
  await world.pass(BUILD_UP_MS);
  const session = present(managers.session, "a manager");
  const findings = findBacklogFaults(present(session.state, "a state"), backlogViewOf(session));
  if (!findings.some(({ reason, nodes }) => reason === "ReplayBacklog" && nodes.includes(slow.host)))
    world.fail(`hidden backlog: no finding names ${slow.host}`);
  if (countAllSlots(session).underReplicated > 0 || world.counts.copies !== copies)
    world.fail("false fault: a backlog counts as a missing replica");
  cluster.expectNoDrops();
  return [leader, slow, ...followers.filter((one) => one !== slow)];
}

/** Checks that a write to each slot, sent through this machine, is acknowledged within `limitMs`. Failed writes are retried. */
async function expectWrites(cluster: Cluster, { node, host }: Machine, limitMs: number): Promise<void> {
  const send = (slot: number) => ({ slot, write: cluster.write(present(node, "a running node"), slot) });
  let open = cluster.slots.map((_, slot) => send(slot));
  await cluster.world.reach(limitMs, () => {
    open = open.filter(({ write }) => write.reply?.[0] !== ":").map((one) => (one.write.reply ? send(one.slot) : one));
    return open[0] && `${host} takes no write to slot ${open[0].slot}`;
  });
}

/**
 * A table with three replicas, one of them slow, loses its leader in one of several ways.
 * The follower without a backlog must take over. The table may be asynchronous or consistent.
 */
export async function slowFollower(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  const [leader, slow, other] = await buildBacklog(cluster);
  const prompt = present(other, "a second follower");
  const event = world.pick(["pause", "kill", "killAfterCut", "stop", "order"] as const);
  world.count(`${event} beside a backlog`);
  const watch = every(world.clock, 50, () => {
    if (logOn(cluster, slow, 0).role === "leader") world.fail("slow successor: it leads in spite of its backlog");
  });
  let held: LogPosition | undefined;
  if (event === "order") {
    cluster.managers.order("POST", `/v1/nodes/${leader.id}/failover`, { to: slow.id });
    await world.pass(1000);
  } else if (event === "killAfterCut") {
    // Only the slow follower gets the last writes.
    cluster.repairAfter(1000, cluster.network.cut(leader.host, prompt.host));
    cluster.write(present(leader.node, "a running node"), 0);
    await world.pass(100);
    held = logOn(cluster, slow, 0).last;
    await world.pass(100);
    FAULTS.kill(cluster, leader, UNTIL_THE_END_MS);
  } else if (event === "stop") {
    FAULTS.stop(cluster, leader, RESUMED_MS);
    const isLeading = () => cluster.slots.some((slot) => cluster.leaderOf(slot) === leader);
    await world.reach(RESUMED_MS, () => (isLeading() ? "the stopping node still leads" : undefined));
  } else await FAULTS[event](cluster, leader, UNTIL_THE_END_MS);
  // A write that is forwarded to the paused leader would hang until it times out, so wait for the failover first.
  if (event === "pause") await world.pass(DETECTION_MS + 500);
  await expectWrites(cluster, prompt, event === "pause" ? 1000 : RESUMED_MS);
  watch.cancel();
  if (held && logOn(cluster, prompt, 0).positionAt(held.index)?.crc !== held.crc)
    world.fail("lost write: the successor did not fetch the longer log");
  await cluster.finish();
}

/** A restarted node replays slowly. Leader balancing must give it no slot until it has caught up, although it leads none. */
export async function slowReturn(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  const slow = present(cluster.leaderOf(cluster.slots[0]), "a leader");
  await world.pass(2500);
  FAULTS.stop(cluster, slow, 200);
  await world.reach(RESUMED_MS, () => (slow.node === undefined ? undefined : "the node does not stop"));
  await world.reach(STEADY_MS, () => (slow.node?.takesClients ? undefined : "the node does not start"));
  slow.replay.entriesPerSecond = SLOW_ENTRIES_PER_SECOND;
  const isNamed = () =>
    cluster.slots.some(
      (slot) => cluster.leaderOf(slot) === slow || slot.successor === (replicaOn(slot, slow.id)?.id ?? 0),
    );
  await world.pass(STEADY_MS + 2000, isNamed);
  if (isNamed()) world.fail("needless hand-over: the successor has a backlog");
  slow.replay.entriesPerSecond = Number.POSITIVE_INFINITY;
  await world.reach(RESUMED_MS, () => (isNamed() ? undefined : "the node gets no slot after it has caught up"));
  await cluster.finish();
}

/**
 * With only two replicas, the slow follower has to take over. It must hand the slots back once the former leader has restarted.
 */
export async function slowSuccessor(cluster: Cluster): Promise<void> {
  const { world } = cluster;
  const [leader] = await buildBacklog(cluster);
  const downMs = world.pick([20, 3000]);
  FAULTS.kill(cluster, leader, downMs);
  await world.pass(downMs);
  await world.reach(STEADY_MS, () => (leader.node?.takesClients ? undefined : "the node does not start"));
  await expectWrites(cluster, leader, 2 * RESUMED_MS);
  await cluster.finish();
}
