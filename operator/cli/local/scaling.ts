/**
 * Scales a local cluster in. Each surplus node is drained, stopped and retired,
 * and its data is kept or deleted according to `onScaleIn`.
 * Each step is derived from the manager's current state, so a new plan or a new `pika up` resumes where the last one stopped.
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

/**
 * A scale-in tags the drains that it starts with this `owner`. If the node count is raised again, only drains with this tag are
 * cancelled, and those from `pika drain` continue.
 */
const OWNER = "local";

interface LocalMember extends NodeReply {
  readonly index: number;
}

/**
 * Returns the nodes named `<cluster>-nodes-<index>` that are not retired.
 * Nodes with other names were started by hand, so `pika up` does not manage them.
 */
export async function findMembers(plan: LocalPlan, { manager }: ScalingDeps): Promise<LocalMember[]> {
  return (await manager.nodes()).flatMap((node) => {
    const [, cluster, index] = /^(.*)-nodes-(\d+)$/.exec(node.name) ?? [];
    return cluster === plan.cluster && node.state !== "retired" ? [{ ...node, index: Number(index) }] : [];
  });
}

/**
 * Starts draining the nodes beyond the plan's node count, and returns those nodes.
 * If the count has been raised again, it cancels the drains that it started for nodes that are now needed.
 */
export async function reconcileDrains(plan: LocalPlan, deps: ScalingDeps): Promise<LocalMember[]> {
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
 * Takes the next step of removing the nodes that the plan no longer has. Returns true if there was nothing left to do.
 * Nodes are stopped and retired one at a time. A stopped node counts as a lease voter until it is retired, so stopping several
 * could leave the others without enough votes.
 * @throws the manager client's error. Retiring a node fails with `NodeAlive` until the manager has noticed that the node is down.
 */
export async function shrink(plan: LocalPlan, deps: ScalingDeps): Promise<boolean> {
  const { manager, supervisor } = deps;
  const [last] = (await reconcileDrains(plan, deps)).toSorted((a, b) => b.index - a.index);
  if (last === undefined) {
    // Stop any node process beyond the planned node count. Such a node never joined the cluster, so it needs no drain.
    // Keep its data directory, which may still be needed.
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
