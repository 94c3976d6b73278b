/** Stories in which every forwarded write must get its true reply, and no connection may be closed. */

import { present } from "../../../../node/base/assert.ts";
import { KEEP_MS } from "../../../../node/binlog/receipts/receipt-index.ts";
import { MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { withLevel } from "../../../../operator/manager/core/feature-level.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import { cutLink, replicasOfFirst } from "../synchronous/story-steps.ts";
import type { ReceiptCluster } from "./cluster.ts";
import { Load } from "./load.ts";
import { alone, type Plan } from "./requests.ts";
import {
  ANSWERED_MS,
  awaitSuccessor,
  delayQuestion,
  handOverTo,
  isServing,
  linkTo,
  sendUnanswered,
} from "./story-steps.ts";

const LEADER_FAULTS = ["kill", "pause", "isolate", "powerCut", "resetLinks"] as const;
type LeaderFault = (typeof LEADER_FAULTS)[number];
/** A fault of this duration causes a failover. */
const LONG_MS = 3000;
const APPEND = [alone("append", 0)];

/** Injects a fault at a random moment of a burst of writes. In half of the cases, the replies that were sent before it are lost. */
async function strike(
  cluster: ReceiptCluster,
  load: Load,
  [name, machine, durationMs]: [LeaderFault, Machine, number],
) {
  const { world } = cluster;
  const repair = world.pick([true, false]) ? cluster.network.cut(machine.host, cluster.forwarder.host) : undefined;
  load.burst();
  await world.pass(12 * world.random.nextFloat());
  world.note(`FAULT ${name} ${machine.host} for ${durationMs} ms`);
  world.count(`fault ${name}`);
  // `FAULTS.pause` would wait for a write of the default load, which these stories do not have.
  if (name === "pause") {
    const { process } = present(machine.node, "a running node");
    process.pause(false);
    cluster.repairAfter(durationMs, () => process.resume());
  } else FAULTS[name](cluster, machine, durationMs);
  if (repair) cluster.repairAfter(Math.min(durationMs, 300), repair);
}

async function underLoad(cluster: ReceiptCluster, disturb: (load: Load) => Promise<void>): Promise<void> {
  const load = new Load(cluster);
  cluster.network.splitsWrites = true;
  await cluster.world.pass(200);
  await disturb(load);
  await cluster.awaitReplies();
  load.burst();
  load.stop();
  await cluster.finish();
}

export function leaderFails(cluster: ReceiptCluster, course: number): Promise<void> {
  const name = present(LEADER_FAULTS[course % LEADER_FAULTS.length], "a fault");
  return underLoad(cluster, (load) => strike(cluster, load, [name, replicasOfFirst(cluster)[0], LONG_MS]));
}

/** The only follower is the forwarder, so it must ask itself. */
export function forwarderTakesOver(cluster: ReceiptCluster, course: number): Promise<void> {
  return leaderFails(cluster, course % LEADER_FAULTS.indexOf("resetLinks"));
}

/** The only replica restarts, and must find the receipts in its log. */
export function leaderRestarts(cluster: ReceiptCluster): Promise<void> {
  return underLoad(cluster, async (load) => {
    const [leader] = replicasOfFirst(cluster);
    await sendUnanswered(cluster, leader, APPEND);
    await strike(cluster, load, [cluster.world.pick(["powerCut", "powerCut", "kill"]), leader, 200]);
  });
}

/** The successor fails around the time when it is asked. */
export function twoFailovers(cluster: ReceiptCluster): Promise<void> {
  const { world } = cluster;
  return underLoad(cluster, async (load) => {
    const [leader] = replicasOfFirst(cluster);
    await strike(cluster, load, [world.pick(["kill", "powerCut"]), leader, LONG_MS]);
    const successor = await awaitSuccessor(cluster, leader);
    await world.pass(world.pick([0, 1000]), () => isServing(cluster, successor));
    if (successor !== cluster.forwarder) await strike(cluster, load, [world.pick(["kill", "pause"]), successor, 1500]);
  });
}

/** The leader or its links fail during a hand-over, or during the move of its replicas. */
export function plannedChangeFails(cluster: ReceiptCluster, course: number): Promise<void> {
  const { world } = cluster;
  return underLoad(cluster, async (load) => {
    const [leader] = replicasOfFirst(cluster);
    FAULTS[course % 2 === 0 ? "handOver" : "drain"](cluster, leader, LONG_MS);
    await world.pass(2000, () => cluster.slots.some(({ successor }) => successor !== undefined));
    await world.pass(world.random.nextBelow(10));
    await strike(cluster, load, [world.pick(["kill", "powerCut", "resetLinks"]), leader, 1500]);
  });
}

/** The link breaks after the leader has run every kind of write. Other connections write on before the forwarder asks. */
export function repliesLost(cluster: ReceiptCluster): Promise<void> {
  const other = cluster.shape.leaders === "Together" ? 1 : 0;
  const pipelines: Plan[][] = [
    [alone("removeAhead", 0), alone("add", 0)],
    [
      alone("removeAhead", other),
      {
        wrapping: "script",
        steps: [
          ["append", 0],
          ["add", other],
        ],
      },
    ],
    [
      {
        wrapping: "multi",
        steps: [
          ["read", 0],
          ["append", other],
        ],
      },
    ],
    [{ wrapping: "script", steps: [["publish", 0]] }],
  ];
  return underLoad(cluster, async (load) => {
    const [leader] = replicasOfFirst(cluster);
    await sendUnanswered(cluster, leader, ...pipelines);
    load.burst();
    await cluster.world.pass(ANSWERED_MS);
    linkTo(cluster, leader).near.reset();
    await cluster.world.pass(1);
    load.burst();
  });
}

/** The forwarder's end of a link breaks while the leader has not read its writes. The leader could read them after the resend. */
export function halfOpenLink(cluster: ReceiptCluster): Promise<void> {
  return underLoad(cluster, async (load) => {
    const { near, far } = linkTo(cluster, replicasOfFirst(cluster)[0]);
    far.pause();
    load.burst();
    await cluster.world.pass(ANSWERED_MS);
    near.reset();
    await cluster.awaitReplies();
    far.resume();
  });
}

/** A long write waits at the leader for a flush while its link breaks. It must not run beside the one that is sent again. */
export async function longWriteLosesLink(cluster: ReceiptCluster): Promise<void> {
  const { world } = cluster;
  const [leader] = replicasOfFirst(cluster);
  const { process } = present(leader.node, "a running node");
  const flush = Promise.withResolvers<void>();
  for (const { shard } of leader.data.host.all()) shard.data.relief = () => flush.promise;
  const [write] = cluster.send([alone("pushLong", 0)]);
  await world.pass(ANSWERED_MS);
  if (write?.outcome !== "open") throw new Error("story: the long write has not waited");
  linkTo(cluster, leader).near.reset();
  await world.pass(300);
  process.soon(flush.resolve);
  await cluster.finish();
}

/** A leader that cannot reach its voters steps down, and reports its unconfirmed writes to the forwarder. */
export function leaderLosesVoters(cluster: ReceiptCluster): Promise<void> {
  return underLoad(cluster, async (load) => {
    const [leader, ...followers] = replicasOfFirst(cluster);
    load.burst();
    await cluster.world.pass(3 * cluster.world.random.nextFloat());
    const repairs = followers.map(({ host }) => cutLink(cluster, leader.host, host));
    cluster.send(APPEND);
    await awaitSuccessor(cluster, leader);
    for (const repair of repairs) repair();
  });
}

/** A write is called absent and sent again while the original is still on an open link. The former leader may then lead again. */
export async function lateOriginal(cluster: ReceiptCluster): Promise<void> {
  const [leader, ...followers] = replicasOfFirst(cluster);
  const follower = cluster.world.pick(followers);
  const { far } = linkTo(cluster, leader);
  far.pause();
  cluster.send(APPEND);
  await cluster.world.pass(700);
  await handOverTo(cluster, follower);
  await cluster.awaitReplies();
  // The manager would not hand over to a node that the forwarder cannot hear, but the voters may elect it.
  FAULTS.kill(cluster, follower, LONG_MS);
  const elected = await awaitSuccessor(cluster, follower);
  await cluster.world.pass(LONG_MS, () => isServing(cluster, elected));
  far.resume();
  await cluster.finish();
}

/** A leader logs a write that no follower gets, and is replaced. It leads again after its log was cut, and is asked only then. */
export async function receiptIsCut(cluster: ReceiptCluster): Promise<void> {
  const [leader, ...followers] = replicasOfFirst(cluster);
  for (const { host } of followers) cluster.repairAfter(2 * ANSWERED_MS, cluster.network.cut(leader.host, host));
  await sendUnanswered(cluster, leader, APPEND);
  const resume = delayQuestion(cluster, leader);
  FAULTS.powerCut(cluster, leader, LONG_MS);
  await awaitSuccessor(cluster, leader);
  await handOverTo(cluster, leader);
  resume();
  await cluster.finish();
}

/** The leader is asked about a write that no follower has yet, and then dies. */
export async function unconfirmedReceipt(cluster: ReceiptCluster): Promise<void> {
  const [leader, ...followers] = replicasOfFirst(cluster);
  for (const { host } of followers) cluster.repairAfter(300, cluster.network.cut(leader.host, host));
  await sendUnanswered(cluster, leader, APPEND);
  linkTo(cluster, leader).near.reset();
  await cluster.world.pass(200);
  FAULTS.powerCut(cluster, leader, LONG_MS);
  await cluster.finish();
}

/**
 * Only one follower has a write when the leader dies. The other one takes over and is asked, but dies before it has confirmed
 * its term. The first follower then brings the write back.
 */
export async function unconfirmedAbsence(cluster: ReceiptCluster): Promise<void> {
  const { world, managers, network } = cluster;
  const [leader, ...followers] = replicasOfFirst(cluster);
  const [holder, lacking] = (world.pick([true, false]) ? followers : followers.reverse()) as [Machine, Machine];
  cluster.repairAfter(2 * ANSWERED_MS, network.cut(leader.host, lacking.host));
  managers.unheard.add(holder.host);
  await sendUnanswered(cluster, leader, APPEND);
  const repair = cutLink(cluster, holder.host, lacking.host);
  linkTo(cluster, leader).near.reset();
  // The kernel would still deliver what the killed process has sent.
  FAULTS.resetLinks(cluster, leader);
  FAULTS.kill(cluster, leader, 2 * LONG_MS);
  if ((await awaitSuccessor(cluster, leader)) === lacking) {
    await world.pass(LONG_MS, () => isServing(cluster, lacking));
    // The successor must not get the holder dropped from the in-sync set.
    managers.unheard.add(lacking.host);
    await world.pass(150);
    FAULTS.kill(cluster, lacking, LONG_MS);
    world.count("successors that lacked a write");
  }
  managers.unheard.clear();
  repair();
  await cluster.finish();
}

/** A transaction reads an unconfirmed write of another slot. The follower gets the transaction's slot, but not that write. */
export async function readOfLostWrite(cluster: ReceiptCluster): Promise<void> {
  const { world } = cluster;
  const [leader, follower] = replicasOfFirst(cluster);
  const { process } = present(leader.node, "a running node");
  // The pause puts all these writes into one turn, whose slots are replicated in the order of their first writes.
  process.pause(false);
  cluster.send([alone("append", 0), alone("fill", 1), alone("append", 1)], leader);
  cluster.send([
    {
      wrapping: "multi",
      steps: [
        ["append", 0],
        ["read", 1],
      ],
    },
  ]);
  await world.pass(10);
  const lift = cluster.network.limit(leader.host, 100_000, follower.host);
  process.resume();
  await world.pass(ANSWERED_MS);
  FAULTS.powerCut(cluster, leader, LONG_MS);
  lift();
  await cluster.finish();
}

/** The forwarder has the feature level with receipts before the leader, and its link breaks. */
export async function levelRises(cluster: ReceiptCluster): Promise<void> {
  const { world, managers } = cluster;
  const [leader] = replicasOfFirst(cluster);
  const hasReceipts = ({ node }: Machine) => node?.calls?.tables.default.hasReceipts === true;
  // A pop that was sent at the earlier level has no ticket, so the broken link closes its connection.
  for (const worker of cluster.workers.splice(0)) worker.stop();
  managers.unheard.add(leader.host);
  // The manager would raise the level only after ten healthy minutes.
  void managers.session?.change((state) => withLevel(state, MAX_FEATURE_LEVEL));
  await world.pass(1000, () => hasReceipts(cluster.forwarder));
  if (hasReceipts(leader) || !hasReceipts(cluster.forwarder)) throw new Error("story: the nodes have the same level");
  await sendUnanswered(cluster, leader, APPEND);
  linkTo(cluster, leader).near.reset();
  managers.unheard.clear();
  await cluster.finish();
}

/** The workers wait for longer than receipts are kept, and then the leader fails. Their pops must not hold back other receipts. */
export async function idleWorkers(cluster: ReceiptCluster): Promise<void> {
  const { world } = cluster;
  const [leader] = replicasOfFirst(cluster);
  const client = cluster.connect();
  for (let count = 0; count < 20; count++) {
    client.send(APPEND);
    await cluster.awaitReplies();
  }
  const { count } = leader.data.plane.log.receipts;
  if (count > 10) throw new Error(`piled-up receipts: the leader keeps ${count}, although every write is answered`);
  await world.pass(2 * KEEP_MS + 1000);
  FAULTS[world.pick(["kill", "powerCut"] as const)](cluster, leader, LONG_MS);
  cluster.send(cluster.workers.map(({ kind, slot }) => alone(kind, slot)));
  await cluster.finish();
}
