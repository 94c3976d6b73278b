/**
 * The writes to disruption budgets that `applyChildren` does not make.
 * A budget's limit is `maxUnavailable`, or `minAvailable` while volumes are replaced. Kubernetes refuses a budget that has both.
 */

import { isOtherUid, statusOf } from "../../../kube/api-error.ts";
import { controllerUidOf, keyOf } from "../../../kube/core/api-object.ts";
import { inheritedOf } from "../../../resources/inherited-metadata.ts";
import { DISRUPTION_BUDGETS } from "../../../resources/kinds.ts";
import { storeOf } from "../../caches.ts";
import { ownerOf, refusalOf } from "../../child-applier.ts";
import type { StepResult } from "../../step-runner.ts";
import type { PlannedCluster } from "../context.ts";

const LIMITS = ["maxUnavailable", "minAvailable"] as const;

/**
 * Removes the limit of each budget that is about to get the other one. A budget without a limit allows no eviction.
 * Server-side apply cannot remove a field that another field manager owns. A manual edit leaves such a field,
 * and every apply of the other limit would then be refused.
 */
export async function removeOldBudgetLimits({
  runtime,
  caches,
  live,
  plan,
  signal,
}: PlannedCluster): Promise<StepResult> {
  const store = storeOf(caches, DISRUPTION_BUDGETS);
  for (const { object } of plan.children.filter(({ resource }) => resource === DISRUPTION_BUDGETS)) {
    const budget = store.byKey(keyOf(object));
    if (!budget || controllerUidOf(budget) !== live.metadata.uid || limitOf(budget) === limitOf(object)) continue;
    const old = limitOf(budget);
    if (old === undefined) continue;
    const { namespace = "", name = "", uid } = budget.metadata;
    const body = { metadata: { uid }, spec: { [old]: null } };
    try {
      store.put(await runtime.client.merge(DISRUPTION_BUDGETS, { scope: { namespace, name }, body, signal }));
    } catch (error) {
      // A refusal must not hold up the other children. `applyChildren` reports it if the budget cannot be applied either.
      if (statusOf(error) !== 404 && !isOtherUid(error) && !refusalOf(error)) throw error;
    }
  }
}

function limitOf(budget: object): (typeof LIMITS)[number] | undefined {
  const { spec } = budget as { readonly spec?: Readonly<Record<string, unknown>> };
  return LIMITS.find((limit) => spec?.[limit] !== undefined);
}

/** Applies `plan.closedBudget` for a batch restart. Returns false if the budget is being deleted or has another owner. */
export async function closeNodeBudget(context: PlannedCluster): Promise<boolean> {
  const { runtime, caches, live, observation, plan, signal } = context;
  if (!plan.closedBudget) return false;
  const { resource, object } = plan.closedBudget;
  const call = { owner: ownerOf(live), inherited: inheritedOf(observation.spec), signal };
  const { kind } = await runtime.children.apply(object, { ...call, resource, store: storeOf(caches, resource) });
  return kind === "Applied" || kind === "Unchanged";
}
