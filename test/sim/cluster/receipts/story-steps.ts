/** The steps that the receipt stories share. */

import { present } from "../../../../node/base/assert.ts";
import { CONVERGE_MS } from "../cluster.ts";
import { allowUncommitted } from "../faults.ts";
import type { Machine } from "../machine.ts";
import type { ReceiptCluster } from "./cluster.ts";
import { alone, type Plan, type Request, tokenOf } from "./requests.ts";

/** A forwarded write is executed, confirmed and answered within this time. */
export const ANSWERED_MS = 40;

/** Returns the two sockets of the link on which the forwarder sends its calls to `leader`. A paused socket is not read. */
export function linkTo({ network, forwarder }: ReceiptCluster, leader: Machine) {
  const near = present(
    network.sockets
      .values()
      .find(({ owner, dialledHost }) => owner.host === forwarder.host && dialledHost === leader.host),
    "a link to the leader",
  );
  return { near, far: present(near.other, "the leader's end of the link") };
}

/** Sends pipelines whose replies the forwarder never reads. The caller must end the link. */
export async function sendUnanswered(
  cluster: ReceiptCluster,
  leader: Machine,
  ...pipelines: Plan[][]
): Promise<Request[]> {
  linkTo(cluster, leader).near.pause();
  const requests = pipelines.flatMap((plans) => cluster.send(plans));
  await cluster.world.pass(ANSWERED_MS);
  return requests;
}

/** Ends the link to `leader`, and pauses the forwarder before it notices. Returns the function that lets it ask. */
export function delayQuestion(cluster: ReceiptCluster, leader: Machine): () => void {
  const { process } = present(cluster.forwarder.node, "a running node");
  process.pause(false);
  linkTo(cluster, leader).near.reset();
  return () => process.resume();
}

/** Waits until `machine` serves slot 0, and orders a hand-over to it meanwhile. */
export async function handOverTo(cluster: ReceiptCluster, machine: Machine): Promise<void> {
  await cluster.world.reach(CONVERGE_MS, () => {
    if (cluster.leaderOf(cluster.slots[0]) !== machine)
      cluster.managers.order("POST", "/v1/tables/default/slots/0/failover", { to: machine.id });
    return isServing(cluster, machine) ? undefined : `${machine.host} does not serve`;
  });
}

export function isServing(cluster: ReceiptCluster, machine: Machine): boolean {
  const replicas = machine.node?.takesClients ? [...machine.data.host.all()] : [];
  return (
    cluster.leaderOf(cluster.slots[0]) === machine && replicas.some(({ slot, shard }) => slot === 0 && shard.isServing)
  );
}

/** Waits until another machine than `former` leads slot 0 according to the topology, and returns it. */
export async function awaitSuccessor(cluster: ReceiptCluster, former: Machine): Promise<Machine> {
  const find = () => cluster.leaderOf(cluster.slots[0]) ?? former;
  await cluster.world.pass(CONVERGE_MS, () => find() !== former);
  if (find() === former) throw new Error(`late: ${former.host} is not replaced`);
  return find();
}

/** Makes the leader delete all that it has logged so far, as when its disk is short of space. */
export async function dropLog(cluster: ReceiptCluster, leader: Machine): Promise<void> {
  for (let count = 0; count < 3; count++) {
    cluster.send([alone("fill", 0)], leader);
    await cluster.world.pass(ANSWERED_MS);
  }
  leader.node?.process.soon(() => void leader.data.dropLog().catch(allowUncommitted));
  await cluster.world.pass(200);
}

/** Runs the final checks, and fails unless the requests have got `outcome unknown`. */
export async function finishUnknown(cluster: ReceiptCluster, requests: readonly Request[]): Promise<void> {
  await cluster.finish();
  for (const { number, outcome } of requests)
    if (outcome !== "unknown") throw new Error(`unproven outcome: ${tokenOf(number)} is ${outcome}`);
}
