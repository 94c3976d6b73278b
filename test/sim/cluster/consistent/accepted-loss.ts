/** Two of three voters acknowledge writes and die. An administrator accepts the data loss, and then the two voters return. */

import { present } from "../../../../node/base/assert.ts";
import { DETECTION_MS } from "../cluster.ts";
import type { Machine, NodeProcess } from "../machine.ts";
import { type Exchange, isSuccess } from "./clients.ts";
import type { ConsistentCluster } from "./cluster.ts";

const SETTLE_MS = 2 * DETECTION_MS + 10_000;
/** Enough writes to fill whole segments of the binlog. */
const WRITE_COUNT = 40;

function nodeOn({ node }: Machine): NodeProcess {
  return present(node, "a running node");
}

/** Reads the key of slot 0, with retries, and returns the tokens in its value. */
async function readTokens({ world, users }: ConsistentCluster, machine: Machine): Promise<string[]> {
  for (let attempt = 0; attempt < 5; attempt++) {
    const read: Exchange = users.read(nodeOn(machine), 0);
    await world.pass(SETTLE_MS, () => read.reply !== undefined);
    if (isSuccess(read)) return read.reply?.match(/<\d+>/g) ?? [];
  }
  world.fail("late: the table is not served");
  return [];
}

function hasSaved({ data }: Machine, token: string): boolean {
  return [...data.disk.files.files].some(
    ([path, { synced }]) => path.includes("/lost-writes/") && synced.includes(token),
  );
}

/** @param voters the voters of slot 0, with the leader first. */
export async function acceptedLoss(cluster: ConsistentCluster, voters: [Machine, Machine, Machine]): Promise<void> {
  const { world, users } = cluster;
  const [leader, follower, survivor] = voters;
  const lost = [leader, follower];
  users.write(nodeOn(leader), 0);
  await world.pass(500);
  survivor.crash("kill");
  for (let count = 0; count < WRITE_COUNT; count++) {
    const write = users.write(nodeOn(leader), 0);
    await world.pass(SETTLE_MS, () => write.reply !== undefined);
  }
  const acknowledged = await readTokens(cluster, leader);
  if (world.pick([true, false])) {
    world.count("losses that had left the log");
    for (const machine of lost) nodeOn(machine).process.soon(() => void machine.data.dropLog());
    await world.pass(1000);
  }
  for (const machine of lost) machine.crash(world.pick(["kill", "powerCut"] as const));
  survivor.start();
  await world.pass(SETTLE_MS);
  cluster.checks.excuse = "an accepted loss";
  for (const { id } of lost) {
    cluster.managers.order("POST", `/v1/nodes/${id}/failover`, { acceptsDataLoss: true });
    await world.pass(2000);
  }
  const kept = await readTokens(cluster, survivor);
  const isReplaced = () => !cluster.slots[0]?.replicas.some(({ node }) => lost.some(({ id }) => id === node));
  if (world.pick([true, false])) {
    cluster.putTable(1);
    await world.pass(SETTLE_MS, isReplaced);
    if (isReplaced()) world.count("losses on removed replicas");
    if (world.pick([true, false])) cluster.putTable(3);
    await world.pass(2000);
  }
  for (const machine of lost) machine.start();
  await cluster.finish();
  const missing = acknowledged.filter((token) => !kept.includes(token));
  if (missing.length === 0) world.fail("story: no write was lost");
  await world.reach(SETTLE_MS, () => {
    const machine = lost.find((one) => !nodeOn(one).plane?.lostEntryCount || !missing.every((it) => hasSaved(one, it)));
    return machine && `${machine.host} has not saved and reported its lost writes`;
  });
}
