/** Stories in which nobody can prove a write's outcome. The write must then get `outcome unknown`, and must not be sent again. */

import { present } from "../../../../node/base/assert.ts";
import { KEEP_MS } from "../../../../node/binlog/receipts/receipt-index.ts";
import { CONVERGE_MS, DETECTION_MS } from "../cluster.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import { awaitMark, replicasOfFirst, UNTIL_THE_END_MS } from "../synchronous/story-steps.ts";
import type { ReceiptCluster } from "./cluster.ts";
import { alone, type Request, tokenOf } from "./requests.ts";
import {
  ANSWERED_MS,
  delayQuestion,
  dropLog,
  finishUnknown,
  handOverTo,
  isServing,
  sendUnanswered,
} from "./story-steps.ts";

/** Has the leader run a write, and pop a job for the first worker. The forwarder gets neither reply. Returns the write. */
async function loseReplies(cluster: ReceiptCluster, leader: Machine): Promise<Request[]> {
  cluster.isExcused = true;
  // The leader offers the job to the forwarder before it pops. That must happen while the forwarder still reads the link.
  const replica = present(
    [...leader.data.host.all()].find(({ slot }) => slot === 0),
    "a replica of slot 0",
  );
  const popIndex = replica.last.index + 2;
  cluster.send([alone("pushJob", 0)], leader);
  await cluster.world.pass(CONVERGE_MS, () => replica.last.index >= popIndex);
  return await sendUnanswered(cluster, leader, [alone("append", 0)]);
}

async function finishWithClosedPop(cluster: ReceiptCluster, writes: readonly Request[]): Promise<void> {
  await finishUnknown(cluster, writes);
  if (cluster.workers[0]?.closedCount !== 1) throw new Error("unproven outcome: the pop's connection has stayed open");
}

/** At the previous feature level, writes have no tickets. */
export async function previousLevel(cluster: ReceiptCluster): Promise<void> {
  const [leader] = replicasOfFirst(cluster);
  const writes = await loseReplies(cluster, leader);
  const resume = delayQuestion(cluster, leader);
  FAULTS.kill(cluster, leader, 3000);
  resume();
  await finishWithClosedPop(cluster, writes);
}

/** The only replica stays down for longer than a write waits. A pop without a timeout waits on, and gets its job. */
export async function leaderStaysDown(cluster: ReceiptCluster): Promise<void> {
  const [leader] = replicasOfFirst(cluster);
  const writes = await loseReplies(cluster, leader);
  delayQuestion(cluster, leader)();
  FAULTS.kill(cluster, leader, DETECTION_MS + 8000);
  await finishUnknown(cluster, writes);
  if (cluster.workers[0]?.closedCount !== 0)
    throw new Error("closed connection: the pop has not waited for its leader");
}

/** The forwarder stands still until the leader has forgotten the receipts. */
export async function lateQuestion(cluster: ReceiptCluster): Promise<void> {
  const [leader] = replicasOfFirst(cluster);
  const writes = await loseReplies(cluster, leader);
  const resume = delayQuestion(cluster, leader);
  await cluster.world.pass(KEEP_MS + 3000);
  resume();
  await finishWithClosedPop(cluster, writes);
}

/** The leader deletes the segment with the receipts. In every second course it also restarts, and forgets that. */
export async function trimmedLog(cluster: ReceiptCluster, course: number): Promise<void> {
  const [leader] = replicasOfFirst(cluster);
  const writes = await loseReplies(cluster, leader);
  const resume = delayQuestion(cluster, leader);
  await dropLog(cluster, leader);
  if (course % 2 === 1) FAULTS.powerCut(cluster, leader, 100);
  resume();
  await finishWithClosedPop(cluster, writes);
}

/** The next leader has got the writes in a snapshot, which has no receipts. */
export async function copiedSuccessor(cluster: ReceiptCluster): Promise<void> {
  const [leader, follower] = replicasOfFirst(cluster);
  follower.crash("kill");
  await awaitMark(cluster, follower, "out");
  const writes = await loseReplies(cluster, leader);
  const resume = delayQuestion(cluster, leader);
  await dropLog(cluster, leader);
  follower.start();
  await awaitMark(cluster, follower, "member");
  await handOverTo(cluster, follower);
  resume();
  await finishWithClosedPop(cluster, writes);
}

/** A client has read a write that only the leader had. An administrator accepts its loss, and it must not run a second time. */
export async function acceptedLoss(cluster: ReceiptCluster): Promise<void> {
  const { world } = cluster;
  const [leader, follower] = replicasOfFirst(cluster);
  follower.crash("kill");
  await awaitMark(cluster, follower, "out");
  cluster.isExcused = true;
  const writes = await sendUnanswered(cluster, leader, [alone("append", 0)]);
  const resume = delayQuestion(cluster, leader);
  const reader = cluster.connect(leader);
  const [read] = reader.send([alone("read", 0)]);
  await world.pass(ANSWERED_MS);
  if (!writes.every(({ number }) => String(read?.replies).includes(tokenOf(number))))
    throw new Error("story: no client has seen the write");
  // The final checks would report this read, because the write that it shows is about to be lost.
  reader.requests.length = 0;
  FAULTS.kill(cluster, leader, UNTIL_THE_END_MS);
  follower.start();
  await world.reach(CONVERGE_MS, () => {
    if (follower.node?.takesClients && cluster.leaderOf(cluster.slots[0]) === leader)
      cluster.orderWithLoss(`/v1/nodes/${leader.id}/failover`);
    return isServing(cluster, follower) ? undefined : "the follower does not take over";
  });
  resume();
  await finishUnknown(cluster, writes);
}
