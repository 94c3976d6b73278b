/** Reconciles a PikaTable (docs/operator.md, "Steps"). A table and its cluster may be created or deleted in any order. */

import { namespaceOf } from "../../kube/core/api-object.ts";
import type { ReconcileResult, Reconciler } from "../../runtime/controller.ts";
import { ensureRestore } from "../backup/restore-reconciler.ts";
import { checkDeliveries } from "../delivery/check-deliveries.ts";
import { fillSecrets } from "../delivery/fill-secrets.ts";
import { ensureReplicator } from "../standby/replicator-reconciler.ts";
import { isBlocked, Outcome, type ReconcilerDeps, runReconcile, type Step, stop, when } from "../step-runner.ts";
import { ensureBindings } from "./binding-reconciler.ts";
import { amendPlan, hasSpec, isBeingDeleted, isPlanned, type TableContext } from "./context.ts";
import { deleteTable } from "./steps/delete-table.ts";
import { isReleased, releaseFinalizer, updateFinalizer } from "./steps/finalizers.ts";
import { awaitFreshPoll, isPollStale, observeAndPlan } from "./steps/observe-and-plan.ts";
import { applyCredentials, parseSpec } from "./steps/parse-spec.ts";
import { sendSpec } from "./steps/send-spec.ts";
import { writeTableStatus } from "./steps/write-status.ts";

const STEPS: Step<TableContext>[] = [
  // These two come first, so that an invalid spec can block neither the end of a consent nor a deletion that needs no manager.
  checkDeliveries,
  releaseFinalizer,
  when(isReleased, [stop]),
  parseSpec,
  when(isBlocked, [when(isBeingDeleted, [stop]), applyCredentials, stop]),
  awaitFreshPoll,
  when(isPollStale, [stop]),
  when(hasSpec, [when(isBeingDeleted, [deleteTable, stop]), observeAndPlan]),
  when(isBlocked, [stop]),
  when(isPlanned, [
    amendPlan(ensureBindings),
    amendPlan(ensureRestore),
    amendPlan(ensureReplicator),
    // Add the finalizer before the managers create the table, so that a deletion cannot leave its data behind.
    updateFinalizer,
    sendSpec,
    fillSecrets,
  ]),
];

export class TableReconciler implements Reconciler {
  readonly #deps: ReconcilerDeps;

  constructor(deps: ReconcilerDeps) {
    this.#deps = deps;
  }

  async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const caches = this.#deps.caches.of(namespaceOf(key));
    const live = caches.tables.byKey(key);
    if (!live) return {};
    const watchedSecrets = (namespace: string) => this.#deps.caches.watchedSecrets(namespace);
    const context = { ...this.#deps, caches, watchedSecrets, signal, live, outcome: new Outcome() };
    return runReconcile(context, STEPS, writeTableStatus);
  }
}
