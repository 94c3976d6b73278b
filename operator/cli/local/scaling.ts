/**
 * Takes the nodes out of a local cluster that its plan does not want: drained → stopped → retired → data by policy.
 * Each step follows from what the manager says now, so a new plan or a new `pika up` goes on where the last one stopped.
 */

import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import { atEpoch } from "../steps/at-epoch.ts";
import type { LocalPlan } from "./plan.ts";
import type { Supervisor } from "./supervisor.ts";

export interface ScalingDeps {
  readonly supervisor: Pick<Supervisor, "names" | "remove">;
  readonly manager: Pick<ManagerClient, "status" | "nodes" | "drain" | "retire">;
  readonly removeData: (process: string) => void;
}

/** The owner of the drains for a lower number of nodes. Those of `pika drain` are not lifted here. */
const OWNER = "local";

interface LocalMember extends NodeReply {
  readonly index: number;
}

/** The members that have the names of this cluster's processes. Others were started by hand, and are left alone. */
export async function findMembers(plan: LocalPlan, { manager }: ScalingDeps): Promise<LocalMember[]> {
  return (await manager.nodes()).flatMap((node) => {
    const [, cluster, index] = /^(.*)-nodes-(\d+)$/.exec(node.name) ?? [];
    return cluster === plan.cluster && node.state !== "retired" ? [{ ...node, index: Number(index) }] : [];
  });
}

/** Drains the members beyond the plan's number, and lifts that from those within it. Gives the former. */
export async function steerDrains(plan: LocalPlan, deps: ScalingDeps): Promise<LocalMember[]> {
  const { manager } = deps;
  const members = await findMembers(plan, deps);
  for (const { id, index, state, drainedBy } of members) {
    const isDraining = index >= plan.nodes.length;
    if (isDraining ? state === "active" : drainedBy === OWNER)
      await atEpoch(manager, (expectedEpoch) => manager.drain(id, { expectedEpoch, isDraining, owner: OWNER }));
  }
  return members.filter(({ index }) => index >= plan.nodes.length);
}

/**
 * Takes the next step, and says whether there was none left. One node is stopped at a time, since a stopped member is
 * missing among those that grant leases and promise.
 * @throws the client's error, which is `NodeAlive` until the manager has missed the stopped node.
 */
export async function shrink(plan: LocalPlan, deps: ScalingDeps): Promise<boolean> {
  const { manager, supervisor } = deps;
  const [last] = (await steerDrains(plan, deps)).toSorted((a, b) => b.index - a.index);
  if (last === undefined) {
    // These never joined, so nobody knows what their data are worth.
    const strays = supervisor.names().filter((name) => Number(/^node-(\d+)$/.exec(name)?.[1]) >= plan.nodes.length);
    await Promise.all(strays.map((name) => supervisor.remove(name)));
    return strays.length === 0;
  }
  if (last.state !== "draining" || last.replicas > 0) return false;
  await supervisor.remove(`node-${last.index}`);
  await atEpoch(manager, (expectedEpoch) => manager.retire(last.id, { expectedEpoch, isForced: false }));
  if (plan.onScaleIn === "Delete") deps.removeData(`node-${last.index}`);
  return false;
}
