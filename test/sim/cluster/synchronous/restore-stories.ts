/** Stories in which a new manager hears too few nodes to rule out a failover that restored metadata lack. */

import { present } from "../../../../node/base/assert.ts";
import { isBarred } from "../../../../node/meta/lease-rules.ts";
import { describeFinding } from "../../../../operator/diagnosis/finding.ts";
import { type Cluster, CONVERGE_MS, type Shape } from "../cluster.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import { MANAGER_HOSTS } from "../managers.ts";
import {
  cutLink,
  expectWait,
  expectWrites,
  finishWithoutLoss,
  RESUMED_MS,
  replicasOfFirst,
  UNTIL_THE_END_MS,
  WARM_UP_MS,
} from "./story-steps.ts";

/** The time limit for an election of managers, and for the new manager's wait for silent nodes. */
const SETTLED_MS = 12_000;

/** The courses of `formerLeaderFirst`, with the cluster settings that they require. */
const COURSES = [
  ["alone", {}],
  ["emptyVoter", { nodes: 3, leaders: "Together" }],
  // Among three nodes, a failover needs every voter.
  ["unawareVoter", { nodes: 5 }],
  ["cutOff", {}],
  ["halfSeen", { nodes: 3, leaders: "Together" }],
  ["managersRun", {}],
] as const;

function courseOf(course: number) {
  return present(COURSES[course % COURSES.length], "a course");
}

export function shapeOfFormerLeader(_nodes: number, course: number): Partial<Shape> {
  return { replicas: 2, ...courseOf(course)[1] };
}

/** Takes a snapshot of the metadata, and returns a function that restores it. */
export function copyMetadata({ world: { data } }: Cluster): () => void {
  const copy = [...data.entries.values()].filter(({ lease }) => lease === undefined);
  return () => {
    data.apply({ compares: [], writes: [...data.entries.keys()].map((key) => ({ kind: "delete", key })) });
    data.apply({ compares: [], writes: copy.map(({ key, value }) => ({ kind: "put", key, value })) });
  };
}

/** If the manager still doubts after its usual wait for the nodes, ends that with the command that a finding must name. */
export async function overruleDoubt(cluster: Cluster): Promise<void> {
  const { world, managers } = cluster;
  const isOpen = () => managers.session?.state === undefined || managers.session.doubt.isOpen(managers.session.state);
  await world.pass(
    SETTLED_MS,
    () => !isOpen() || (managers.session?.state && !managers.session.settlingReason) === true,
  );
  if (!isOpen()) return;
  const { state, leadership } = present(managers.session, "a leading manager");
  const findings = leadership.findings(present(state, "its state")).map(describeFinding).join();
  const name = /`pika failover (\S+) --to \1 --accept-data-loss`/.exec(findings)?.[1];
  const to = cluster.machines.find(({ host }) => host === name)?.id;
  if (to === undefined) throw new Error("silent: no finding names the command that ends the doubt");
  managers.order("POST", `/v1/nodes/${name}/failover`, { to, acceptsDataLoss: true });
  world.count("doubts overruled");
}

/** Keeps all managers from leading for five seconds, and returns shortly before that ends. */
async function interruptManagers(cluster: Cluster, fault: typeof FAULTS.storeDown): Promise<void> {
  fault(cluster, present(cluster.machines[0], "a machine"), 5000);
  await cluster.world.pass(4000);
}

/** Kills the first slot's leader, and returns the successor once that has acknowledged a write. */
async function failOverFirst(cluster: Cluster): Promise<Machine> {
  FAULTS.kill(cluster, replicasOfFirst(cluster)[0], UNTIL_THE_END_MS);
  await expectWrites(cluster, RESUMED_MS, [0]);
  await cluster.world.pass(1000);
  return replicasOfFirst(cluster)[0];
}

/** Fails if the machine gets to lead the first slot with a lease. */
async function expectSilence({ world }: Cluster, machine: Machine): Promise<void> {
  const mayServe = () =>
    machine.node?.plane?.replicas.lease.isHeld === true &&
    [...machine.data.host.all()].some(({ slot, role }) => slot === 0 && role === "leader");
  await world.pass(SETTLED_MS, mayServe);
  if (mayServe()) throw new Error(`unsafe leader: ${machine.host} may serve slot 0 from before its failover`);
}

/**
 * The metadata are restored from before a failover, and the former leader starts first. It must serve nothing.
 * - `alone`: all other nodes are down. In `managersRun`, the managers were not stopped for the restore either.
 * - `emptyVoter`, `unawareVoter`: a node without a replica of the slot starts too. It has lost its disk, or missed the failover.
 * - `cutOff`: the other nodes keep serving, but cannot reach the managers.
 */
export async function formerLeaderFirst(cluster: Cluster, course: number): Promise<void> {
  const { world, machines, sets } = cluster;
  const [name] = courseOf(course);
  if (name === "halfSeen") return await halfSeenFailover(cluster);
  await world.pass(WARM_UP_MS);
  const [leader, ...followers] = replicasOfFirst(cluster);
  const voter = machines.find((one) => one !== leader && !followers.includes(one));
  const restore = copyMetadata(cluster);
  if (voter && name === "unawareVoter") FAULTS.kill(cluster, voter, UNTIL_THE_END_MS);
  const successor = await failOverFirst(cluster);
  const others = machines.filter((one) => one !== leader && one.node !== undefined);
  const cutOff = name === "cutOff" ? others : [];
  const heals = cutOff.flatMap(({ host }) => MANAGER_HOSTS.map((to) => cutLink(cluster, host, to)));
  sets.isSuspended = true;
  await interruptManagers(cluster, name === "managersRun" ? FAULTS.storeDown : FAULTS.killManagers);
  restore();
  for (const one of others.filter((other) => !cutOff.includes(other)))
    if (one === voter && name === "emptyVoter") FAULTS.lostDisk(cluster, one, 3000);
    else FAULTS.kill(cluster, one, UNTIL_THE_END_MS);
  cluster.invariants.forgetTerms();
  if (name === "unawareVoter") voter?.start();
  leader.start();
  await expectSilence(cluster, leader);
  if (name !== "cutOff") await expectWait(cluster, successor);
  for (const heal of heals) heal();
  for (const one of machines) if (one.node === undefined) one.start();
  await expectWrites(cluster, CONVERGE_MS, [0]);
  // A successor that was only cut off takes writes before the manager has merged its topology.
  await world.pass(CONVERGE_MS, () => cluster.managers.session?.doubt.hasEnded === true);
  sets.isSuspended = false;
  await finishWithoutLoss(cluster);
}

/** Only the successor stores the end of a failover. After a restore, the other two nodes are a majority, and must still wait. */
async function halfSeenFailover(cluster: Cluster): Promise<void> {
  const { world, machines, sets } = cluster;
  await world.pass(WARM_UP_MS);
  const [leader, successor] = replicasOfFirst(cluster);
  const voter = present(
    machines.find((one) => one !== leader && one !== successor),
    "a third node",
  );
  const restore = copyMetadata(cluster);
  const hasPromised = () => cluster.managers.session?.heartbeats.of(voter.id)?.promises.has(leader.id) === true;
  FAULTS.kill(cluster, leader, UNTIL_THE_END_MS);
  await world.pass(RESUMED_MS, () => isBarred(voter.kept?.leases, leader.id) && hasPromised());
  FAULTS.kill(cluster, voter, UNTIL_THE_END_MS);
  await expectWrites(cluster, 3 * RESUMED_MS, [0]);
  FAULTS.kill(cluster, successor, UNTIL_THE_END_MS);
  sets.isSuspended = true;
  await interruptManagers(cluster, FAULTS.killManagers);
  restore();
  cluster.invariants.forgetTerms();
  for (const one of [leader, voter]) one.start();
  await expectSilence(cluster, leader);
  await expectWait(cluster, successor);
  successor.start();
  await expectWrites(cluster, CONVERGE_MS, [0]);
  sets.isSuspended = false;
  await finishWithoutLoss(cluster);
}

/**
 * One of two nodes dies together with managers, and nothing is restored.
 * A manager that has kept running takes over by itself. If all have restarted, the slots wait for the command that a finding names.
 */
export async function halfWithManagers(cluster: Cluster, course: number): Promise<void> {
  const { world, managers } = cluster;
  await world.pass(WARM_UP_MS);
  const victim = present(replicasOfFirst(cluster)[course % 2], "a replica");
  FAULTS.kill(cluster, victim, UNTIL_THE_END_MS);
  if (course % 4 >= 2) {
    await interruptManagers(cluster, FAULTS.killManagers);
    await world.pass(SETTLED_MS);
    await expectWait(cluster, victim);
    await overruleDoubt(cluster);
    await expectWrites(cluster, RESUMED_MS);
  }
  const { session } = managers;
  FAULTS.pauseManager(cluster, victim, UNTIL_THE_END_MS);
  await world.reach(SETTLED_MS, () =>
    (managers.session ?? session) === session ? "no other manager leads" : undefined,
  );
  await expectWrites(cluster, RESUMED_MS);
  await finishWithoutLoss(cluster);
}
