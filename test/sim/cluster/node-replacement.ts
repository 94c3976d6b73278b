/** The story that tests `failover.replaceAfterSeconds`, the automatic replacement of a node. It runs on both kinds of table. */

import { present } from "../../../node/base/assert.ts";
import { REPLACEMENT_OWNER } from "../../../node/meta/api/replacement-api.ts";
import type { NodeRecord } from "../../../operator/manager/core/cluster-state.ts";
import { holdingsOf } from "../../../operator/manager/moves/core/holdings.ts";
import { type Cluster, CONVERGE_MS } from "./cluster.ts";
import { FAULTS } from "./faults.ts";
import type { Machine } from "./machine.ts";

const AFTER_MS = 10_000;
/** Extra time for failure detection, the election of a manager, and the new manager's wait for the nodes. */
const SLACK_MS = 25_000;
const UNTIL_THE_END_MS = 36_000_000;

function recordOf({ managers }: Cluster, { id }: Machine): NodeRecord | undefined {
  return managers.session?.state?.nodes.get(id);
}

function isReplaced(cluster: Cluster, machine: Machine): boolean {
  return recordOf(cluster, machine)?.drainedBy === REPLACEMENT_OWNER;
}

function isDispensable(cluster: Cluster, machine: Machine): boolean {
  const { session } = cluster.managers;
  const record = recordOf(cluster, machine);
  return session?.state !== undefined && record !== undefined && session.replacer.isDispensable(session.state, record);
}

async function enable(cluster: Cluster): Promise<void> {
  const { world, managers } = cluster;
  const desired = present(managers.session?.state?.settings.desired, "a spec");
  const failover = { ...desired.spec.failover, replaceAfterSeconds: AFTER_MS / 1000 };
  managers.order("PUT", "/v1/cluster", { ...desired, spec: { ...desired.spec, failover } });
  const isStored = () => managers.session?.state?.settings.desired?.spec.failover?.replaceAfterSeconds !== undefined;
  await world.reach(5000, () => (isStored() ? undefined : "the field is not stored"));
}

async function expectNoReplacement(cluster: Cluster, durationMs: number, why: string): Promise<void> {
  const isAnyReplaced = () => cluster.machines.some((machine) => isReplaced(cluster, machine));
  await cluster.world.pass(durationMs, isAnyReplaced);
  if (isAnyReplaced()) cluster.world.fail(`early replacement: ${why}`);
}

function setManagersAhead({ managers }: Cluster): void {
  for (const { clock } of managers.running.values()) {
    const wallMs = clock.wallMs.bind(clock);
    clock.wallMs = () => wallMs() + 3_600_000;
  }
}

/**
 * A node stays down until its replacement begins, sometimes during a second fault.
 * Then the node returns with its data, or returns with an empty disk, or an administrator cancels the replacement.
 */
export async function replacedNode(cluster: Cluster): Promise<void> {
  const { world, machines } = cluster;
  await enable(cluster);
  cluster.sendCommandsEvery(200);
  await world.pass(3000);
  const victim = present(cluster.leaderOf(cluster.slots[0]), "a leader");
  const ending = world.pick(["returnsEarly", "returnsLate", "newDisk", "newDisk", "cancelled"] as const);
  const beside = world.pick(["nothing", "outage", "newManager", "clockJump"] as const);
  world.count(`replacements: ${ending}`);
  await FAULTS[ending === "newDisk" ? "kill" : world.pick(["kill", "isolate"] as const)](
    cluster,
    victim,
    UNTIL_THE_END_MS,
  );
  await expectNoReplacement(cluster, 0.6 * AFTER_MS, "the time is not over");
  const other = world.pick(machines.filter((machine) => machine !== victim));
  if (beside === "clockJump") setManagersAhead(cluster);
  if (beside === "newManager") FAULTS.killManagers(cluster, other, 20);
  if (beside === "outage") {
    FAULTS.kill(cluster, other, 2 * AFTER_MS);
    await expectNoReplacement(cluster, 2 * AFTER_MS, "two nodes are down");
  } else await expectNoReplacement(cluster, 0.3 * AFTER_MS, "the time is not over");
  await world.reach(AFTER_MS + SLACK_MS, () => (isReplaced(cluster, victim) ? undefined : "no replacement began"));
  if (ending === "cancelled") await cancel(cluster, victim);
  else if (ending === "returnsEarly") await world.pass(world.random.nextBelow(600));
  else await world.reach(CONVERGE_MS, () => (isDispensable(cluster, victim) ? undefined : "its disk is still needed"));
  if (ending === "newDisk") FAULTS.lostDisk(cluster, victim, 20);
  await cluster.finish();
  const state = present(cluster.managers.session?.state, "a state");
  const isActive = (machine: Machine) => recordOf(cluster, machine)?.node.state === "active";
  await world.reach(2000, () => (machines.every(isActive) ? undefined : "a node that serves is still draining"));
  if (
    ending === "newDisk" &&
    (recordOf(cluster, victim)?.node.state !== "retired" || holdingsOf(state, victim.id).length > 0)
  )
    world.fail("late: the old member has not gone");
}

async function cancel(cluster: Cluster, victim: Machine): Promise<void> {
  const { world } = cluster;
  await world.reach(5000, () => {
    if (!isReplaced(cluster, victim)) return undefined;
    cluster.drain(victim.id, false);
    return "the cancel is refused";
  });
  await expectNoReplacement(cluster, 1.5 * AFTER_MS, "a person has cancelled it");
  const { session } = cluster.managers;
  if (!session?.state || session.replacer.findings(session.state).length !== 1)
    world.fail("silent: no finding says why the node is not replaced");
}
