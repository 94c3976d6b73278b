/** Reconciles a PikaTable (docs/operator.md, "Steps"). A table and its cluster may be created or deleted in any order. */

import { namespaceOf } from "../../kube/core/api-object.ts";
import type { ReconcileResult, Reconciler } from "../../runtime/controller.ts";
import { ensureRestore } from "../backup/restore-reconciler.ts";
import { ensureReplicator } from "../standby/replicator-reconciler.ts";
import { Outcome, type ReconcilerDeps, runReconcile, type Step, when } from "../step-runner.ts";
import { ensureBindings } from "./binding-reconciler.ts";
import { amendPlan, hasSpec, isBeingDeleted, isPlanned, type TableContext } from "./context.ts";
import { awaitFreshPoll } from "./steps/await-fresh-poll.ts";
import { deleteTable } from "./steps/delete-table.ts";
import { observeAndPlan } from "./steps/observe-and-plan.ts";
import { parseSpec } from "./steps/parse-spec.ts";
import { releaseFinalizer } from "./steps/release-finalizer.ts";
import { sendSpec } from "./steps/send-spec.ts";
import { updateFinalizer } from "./steps/update-finalizer.ts";
import { writeTableStatus } from "./steps/write-status.ts";

const STEPS: Step<TableContext>[] = [
  // Release the finalizer first, so that an invalid spec cannot block a deletion that needs no manager.
  releaseFinalizer,
  parseSpec,
  when(hasSpec, [
    awaitFreshPoll,
    // The reconcile of a deleted PikaTable ends with this step.
    when(isBeingDeleted, [deleteTable]),
    observeAndPlan,
  ]),
  when(isPlanned, [
    amendPlan(ensureBindings),
    amendPlan(ensureRestore),
    amendPlan(ensureReplicator),
    // Add the finalizer before the managers create the table, so that a deletion cannot leave its data behind.
    updateFinalizer,
    sendSpec,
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
    return runReconcile({ ...this.#deps, caches, signal, live, outcome: new Outcome() }, STEPS, writeTableStatus);
  }
}
