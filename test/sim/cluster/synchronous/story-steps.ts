/** The steps that the stories of synchronous tables share. */

import { present } from "../../../../node/base/assert.ts";
import { every } from "../../../../node/base/clock.ts";
import { GRANT_MS } from "../../../../node/meta/lease-rules.ts";
import { type SetMark, setMarkOf } from "../../../../node/meta/topology/in-sync-set.ts";
import { describeFinding } from "../../../../operator/diagnosis/finding.ts";
import { replicaOn } from "../../../../operator/manager/core/together.ts";
import { type Command, hasSucceeded } from "../clients.ts";
import { type Cluster, DETECTION_MS } from "../cluster.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";

export const UNTIL_THE_END_MS = 36_000_000;
/** After this time, the nodes are past the grace period during which their silence does not count as a failure. */
export const WARM_UP_MS = 2500;
/** The time limit for an asynchronous table's failover (scenarios.ts), plus half a second for the drop. */
export const RESUMED_MS = DETECTION_MS + GRANT_MS + 1000 + 500;

/** Returns the machines of the first slot: its leader, and then its followers. */
export function replicasOfFirst(cluster: Cluster): [leader: Machine, follower: Machine, ...Machine[]] {
  const slot = present(cluster.slots[0], "a slot");
  const leader = present(cluster.leaderOf(slot), "a leader");
  return [leader, ...cluster.machines.filter((one) => one !== leader && replicaOn(slot, one.id))] as [Machine, Machine];
}

/** Returns the committed mark of the machine's replica of the first slot. */
export function markOf({ managers }: Cluster, { id }: Machine): SetMark | undefined {
  const slot = managers.session?.state?.assignments.values().next().value?.[0];
  const replica = slot && replicaOn(slot, id);
  return replica && setMarkOf(replica);
}

export async function awaitMark(cluster: Cluster, machine: Machine, mark: "out" | "awaited" | "member"): Promise<void> {
  const hasMark = () => {
    const now = markOf(cluster, machine);
    return mark === "awaited" ? typeof now === "number" : now === mark;
  };
  await cluster.world.pass(mark === "out" ? RESUMED_MS : 30_000, hasMark);
  if (!hasMark()) throw new Error(`late: the replica on ${machine.host} is not ${mark}`);
}

/** Cuts the link between two machines, until the returned function is called or the faults stop. */
export function cutLink(cluster: Cluster, one: string, other: string): () => void {
  const repairs = [cluster.network.cut(one, other), cluster.network.cut(other, one)];
  const repair = () => {
    for (const heal of repairs) heal();
  };
  cluster.repairAfter(UNTIL_THE_END_MS, repair);
  return repair;
}

/** Sends writes to the slots' leaders, and fails unless each slot acknowledges one within `limitMs`. */
export async function expectWrites(
  cluster: Cluster,
  limitMs: number,
  slots = [...cluster.slots.keys()],
): Promise<void> {
  const { world, clients } = cluster;
  const startMs = world.nowMs;
  const writes = new Map<number, Command>();
  const findWaiting = () => slots.find((slot) => !hasSucceeded(writes.get(slot) ?? {}));
  const send = () => {
    for (const slot of slots) {
      const [last, node] = [writes.get(slot), cluster.leaderOf(cluster.slots[slot])?.node];
      const isPending = last !== undefined && (hasSucceeded(last) || (last.reply === undefined && last.node === node));
      if (!isPending && node?.takesClients && node.process.isRunning) writes.set(slot, clients.send(node, slot, true));
    }
  };
  send();
  const timer = every(world.clock, 20, send);
  await world.pass(limitMs, () => findWaiting() === undefined);
  timer.cancel();
  if (findWaiting() !== undefined) throw new Error(`late: slot ${findWaiting()} takes no writes after ${limitMs} ms`);
  world.note(`writes have resumed after ${Math.round(world.nowMs - startMs)} ms`);
}

/** Checks that no other node serves the first slot, and that the status names the node that the slot waits for. */
export async function expectWait(cluster: Cluster, missing: Machine): Promise<void> {
  const { world, clients, machines, managers } = cluster;
  await world.pass(RESUMED_MS + 3000);
  const reads = machines.flatMap(({ node }) =>
    node?.takesClients && node !== missing.node ? clients.send(node, 0, false) : [],
  );
  await world.pass(300);
  if (reads.some(hasSucceeded)) world.fail(`unsafe leader: slot 0 is served without ${missing.host}`);
  const { session } = managers;
  const findings = session?.state ? session.leadership.findings(session.state) : [];
  world.note("findings", findings.map(describeFinding));
  // The text abbreviates a long list of nodes.
  const naming = findings.filter(
    (one) => one.nodes?.includes(missing.host) || describeFinding(one).includes(missing.host),
  );
  if (!naming.some((one) => describeFinding(one).includes("--accept-data-loss")))
    world.fail(`silent: no finding says that slot 0 waits for ${missing.host}`);
}

export function isRetired({ managers }: Cluster, { id }: Machine): boolean {
  return managers.session?.state?.nodes.get(id)?.node.state === "retired";
}

/** Replaces a machine by one with an empty disk, and waits until the manager has retired the old node. */
export async function retire(cluster: Cluster, machine: Machine): Promise<void> {
  FAULTS.lostDisk(cluster, machine, 20);
  await cluster.world.reach(30_000, () => (isRetired(cluster, machine) ? undefined : "the node is not retired"));
}

/** Runs the final checks, and fails if any write is lost, even with an excuse. */
export async function finishWithoutLoss(cluster: Cluster): Promise<void> {
  if ((await cluster.finish()) > 0) cluster.world.fail("lost write: a single fault has caused it");
  if (cluster.world.counts["losses accepted"]) cluster.world.fail("late: a slot has needed an administrator");
}

/** Fails if one of the commands has got an error, or has waited for longer than `limitMs`. */
export function expectReplies({ world }: Cluster, commands: readonly Command[], limitMs: number): void {
  for (const command of commands) {
    const { sentMs, repliedMs, reply } = command;
    if (!hasSucceeded(command)) world.fail(`error reply: ${reply?.trim()} at ${repliedMs.toFixed(2)}`);
    if (repliedMs - sentMs > limitMs)
      world.fail(`long pause: a command of ${sentMs.toFixed(2)} waited for ${Math.round(repliedMs - sentMs)} ms`);
  }
}
