/**
 * Stories in which a node of a synchronous table has a damaged log.
 * They play the part of node/program/run-node.ts: the node asks to be retired, and then joins with an empty disk.
 */

import { present } from "../../../../node/base/assert.ts";
import { every } from "../../../../node/base/clock.ts";
import { describeFinding } from "../../../../operator/diagnosis/finding.ts";
import { hasSucceeded } from "../clients.ts";
import { type Cluster, CONVERGE_MS } from "../cluster.ts";
import { FAULTS } from "../faults.ts";
import type { Machine } from "../machine.ts";
import {
  expectWait,
  expectWrites,
  finishWithoutLoss,
  isRetired,
  RESUMED_MS,
  replicasOfFirst,
  UNTIL_THE_END_MS,
  WARM_UP_MS,
} from "./story-steps.ts";

/** How long a damaged node asks to be retired, as in node/program/replace-data.ts. */
const ASK_FOR_MS = 45_000;

/**
 * Flips a bit in the oldest or newest acknowledged write that the log of a stopped machine has.
 * Returns a function that repairs the bit.
 */
function flipBit(cluster: Cluster, machine: Machine, which: "oldest" | "newest"): () => void {
  const { disk } = machine.data;
  const tokens = new Set(cluster.clients.commands.filter(hasSucceeded).map(({ token }) => token));
  const paths = [...disk.files.files.keys()].filter((path) => /\/binlog\/\d+\.log$/.test(path)).sort();
  const fileAt = (path: string) => present(disk.files.files.get(path), "a segment");
  const places = paths.flatMap((path) => {
    const { bytes, sizeBytes } = fileAt(path);
    const found = [...bytes.toString("latin1", 0, sizeBytes).matchAll(/<\d+>/g)];
    return found.flatMap(({ 0: token, index }) => (tokens.has(token) ? { path, index, token } : []));
  });
  const { path, index, token } = present(places.at(which === "oldest" ? 0 : -1), "a write in the log");
  const flip = () => {
    const { bytes, synced } = fileAt(path);
    for (const copy of [bytes, synced]) if (index < copy.length) copy.writeUInt8(copy.readUInt8(index) ^ 0x10, index);
  };
  cluster.world.note(`FAULT a bit flips in ${token}, in ${path} of ${machine.host}`);
  machine.isDamaged = true;
  flip();
  return flip;
}

/** Asks the managers each second to retire the machine's node, until they do or `limitMs` are over. */
async function askToBeReplaced(cluster: Cluster, machine: Machine, limitMs: number): Promise<void> {
  const body = { isForced: true, damage: "a flipped bit" };
  const ask = () => cluster.managers.order("POST", `/v1/nodes/${machine.id}/retire`, body);
  ask();
  const timer = every(cluster.world.clock, 1000, ask);
  await cluster.world.pass(limitMs, () => isRetired(cluster, machine));
  timer.cancel();
}

/** The ways in which a node's process ends before the damage takes effect. A node that finds damage itself stops cleanly. */
const ENDINGS = ["kill", "powerCut", "stop"] as const;

/**
 * The log of a leader or a follower is damaged, in the middle of a burst of commands.
 * The node refuses to start and is refilled. Or it takes the damage for a torn tail, and starts without writes that it has acknowledged.
 */
export async function damagedDisk(cluster: Cluster, course: number): Promise<void> {
  const { world } = cluster;
  await world.pass(WARM_UP_MS);
  const victim = replicasOfFirst(cluster)[course % 4 < 2 ? 0 : 1];
  cluster.sendCommandsEvery(1);
  await world.pass(20);
  FAULTS[present(ENDINGS[course % ENDINGS.length], "an ending")](cluster, victim, UNTIL_THE_END_MS);
  cluster.sendCommandsEvery(50);
  await world.pass(CONVERGE_MS, () => victim.node === undefined);
  flipBit(cluster, victim, course % 2 === 0 ? "oldest" : "newest");
  world.clock.after(world.pick([20, 300]), () => victim.start());
  await expectWrites(cluster, RESUMED_MS);
  await world.pass(CONVERGE_MS, () => victim.hasRefusedData || victim.node?.takesClients === true);
  world.count(victim.hasRefusedData ? "damaged logs refused" : "damaged logs truncated");
  if (victim.hasRefusedData) {
    await askToBeReplaced(cluster, victim, ASK_FOR_MS);
    if (!isRetired(cluster, victim)) world.fail(`late: the damaged node ${victim.host} is not retired`);
    FAULTS.lostDisk(cluster, victim, 20);
  }
  await finishWithoutLoss(cluster);
}

/** The damaged log is the only one with the last writes. The managers must not let its node discard it, and must say so. */
export async function damagedLastCopy(cluster: Cluster): Promise<void> {
  const { world, managers } = cluster;
  await world.pass(WARM_UP_MS);
  const [leader, ...followers] = replicasOfFirst(cluster);
  for (const follower of followers) FAULTS.kill(cluster, follower, UNTIL_THE_END_MS);
  await expectWrites(cluster, RESUMED_MS, [0]);
  FAULTS.kill(cluster, leader, UNTIL_THE_END_MS);
  const repair = flipBit(cluster, leader, "oldest");
  for (const machine of [leader, ...followers]) machine.start();
  await world.reach(1000, () => (leader.hasRefusedData ? undefined : `${leader.host} has not refused its log`));
  await askToBeReplaced(cluster, leader, 10_000);
  if (isRetired(cluster, leader)) world.fail("lost write: the node with the last copy was retired");
  if (followers.length > 0) await expectWait(cluster, leader);
  const session = present(managers.session, "a manager");
  const findings = session.setbacks.findings(present(session.state, "a state"), session.clock.monotonicMs());
  if (!findings.some((finding) => describeFinding(finding).includes(`${leader.host} has damaged data`)))
    world.fail(`silent: no finding says that ${leader.host} is damaged`);
  repair();
  leader.isDamaged = false;
  await finishWithoutLoss(cluster);
}
