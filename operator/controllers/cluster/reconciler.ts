/**
 * Reconciles a PikaCluster (docs/operator.md, "Steps").
 * Invariants:
 * - The cluster id is in the status before any child exists, apart from a cert-manager Certificate.
 * - The operator deletes a volume only if the spec says so: that of a retired node or a lost machine, or one that it replaces.
 * - A PikaCluster that is being deleted is left to Kubernetes' garbage collector.
 * - An object that the operator may not read counts as unknown, never as absent.
 */

import { namespaceOf } from "../../kube/core/api-object.ts";
import type { ReconcileResult, Reconciler } from "../../runtime/controller.ts";
import { BY_CLUSTER } from "../caches.ts";
import { deferErrors, isBlocked, Outcome, reportErrors, runReconcile, type Step, stop, when } from "../step-runner.ts";
import { changeClaims } from "../volumes/claim-changer.ts";
import { ClusterMemory } from "./cluster-memory.ts";
import {
  type ClusterContext,
  type ClusterDeps,
  hasBlueprint,
  hasChildren,
  isGone,
  isLeading,
  isPlanned,
  isVersionTooOld,
} from "./context.ts";
import { applyArchiver, applyMonitoring } from "./steps/add-ons.ts";
import { applyAdoption } from "./steps/adopt.ts";
import { applyChildren } from "./steps/apply-children.ts";
import { applyReadOnlyToken } from "./steps/apply-read-only-token.ts";
import { applyVolumeTrial } from "./steps/apply-volume-trial.ts";
import { removeOldBudgetLimits } from "./steps/budgets.ts";
import {
  deleteRetiredClaims,
  deleteUnboundClaims,
  releaseVolumes,
  replaceLostVolumes,
  updateClaims,
} from "./steps/claims.ts";
import { handOverSlots } from "./steps/hand-over-slots.ts";
import { inheritMetadata } from "./steps/inherit-metadata.ts";
import { drainNodes, sendDesiredState } from "./steps/managers.ts";
import { observeAndPlan } from "./steps/observe-and-plan.ts";
import { pruneChildren, pruneClientCertificate } from "./steps/prune-children.ts";
import { replaceVolumes } from "./steps/replace-volumes.ts";
import { checkRestart, limitBatch, restartPods, retryStatefulSets, unlabelPods } from "./steps/restarts.ts";
import { removeInstanceLabels, updatePasswordSecrets } from "./steps/retained-secrets.ts";
import { suspendOldVersion } from "./steps/suspend-old-version.ts";
import { updateRevisions } from "./steps/update-revisions.ts";
import { writeClusterStatus } from "./steps/write-status.ts";

/**
 * An operator that has lost its Lease may have planned from an outdated spec, so it skips the steps under `isLeading`.
 * Any other step then fails at its first write. A deletion checks the Lease again, because its reads take time.
 */
const STEPS: Step<ClusterContext>[] = [
  // Release the volumes first: any later step can block, and the user may delete the PikaCluster next.
  when(isLeading, [deferErrors([releaseVolumes])]),
  // This precedes the observation, because the write of the clients' CA is conditional on its observed version.
  when(isLeading, [deferErrors([removeInstanceLabels])]),
  observeAndPlan,
  when(isLeading, [deferErrors([updatePasswordSecrets])]),
  when(isBlocked, [stop]),
  when(isPlanned, [
    // An old version keeps its pods. Its plan has only certificates, Secrets, disruption budgets and the admin password.
    when(isVersionTooOld, [
      reportErrors([applyChildren, when(isGone, [stop]), when(isLeading, [unlabelPods, sendDesiredState])]),
      when(isLeading, [
        reportErrors([suspendOldVersion]),
        deferErrors([applyArchiver]),
        deferErrors([applyMonitoring]),
      ]),
      stop,
    ]),
    reportErrors([
      // Check that the next pod may restart before `applyChildren` switches its StatefulSet to the new revision.
      checkRestart,
      when(isLeading, [limitBatch, handOverSlots, removeOldBudgetLimits]),
      applyChildren,
      when(isGone, [stop]),
      when(hasBlueprint, [pruneChildren]),
      when(isLeading, [
        applyAdoption,
        updateClaims,
        when(hasBlueprint, [pruneClientCertificate]),
        deleteRetiredClaims,
        deleteUnboundClaims,
        // An interrupted batch restart leaves pods with a label that excludes them from the disruption budget.
        // Remove that label before the next eviction.
        unlabelPods,
        // Send the spec before draining nodes.
        // A drain request is retried only if the managers already have this generation of the spec.
        sendDesiredState,
        drainNodes,
        restartPods,
      ]),
      when(hasBlueprint, [
        when(isLeading, [applyVolumeTrial, replaceVolumes, inheritMetadata, updateRevisions, replaceLostVolumes]),
      ]),
    ]),
    // The remaining steps never affect `Ready`, and run even if a step above has failed.
    when(isLeading, [
      deferErrors([retryStatefulSets]),
      deferErrors([applyArchiver]),
      deferErrors([applyMonitoring]),
      when(hasChildren, [deferErrors([applyReadOnlyToken])]),
    ]),
  ]),
];

export class ClusterReconciler implements Reconciler {
  readonly #deps: ClusterDeps;
  /** The state that is kept between reconciles of each PikaCluster, by `namespace/name`. */
  readonly #memories = new Map<string, ClusterMemory>();

  constructor(deps: ClusterDeps) {
    this.#deps = deps;
  }

  async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const caches = this.#deps.caches.of(namespaceOf(key));
    const context = { ...this.#deps, caches, signal, outcome: new Outcome() };
    const live = caches.clusters.byKey(key);
    // Have the garbage collector delete claims that appeared just as their PikaCluster was deleted.
    // This is not in STEPS, because steps run only while the PikaCluster exists.
    await changeClaims(context.orphans.plan(key, live, caches.claims.byIndex(BY_CLUSTER, key)), context);
    const isLive = live !== undefined && live.metadata.deletionTimestamp === undefined;
    // The cache may show a PikaCluster of the same name without ever showing the deletion before it.
    const isRecreated = this.#memories.has(key) && this.#memories.get(key)?.uid !== live?.metadata.uid;
    if (!isLive || isRecreated) {
      this.#memories.delete(key);
      for (const shared of [context.connections, context.poller, context.metrics]) shared.forget(key);
    }
    if (!isLive) return {};
    const memory = this.#memories.getOrInsertComputed(key, () => new ClusterMemory(live.metadata.uid, this.#deps));
    return runReconcile({ ...context, live, memory, deadlineMs: 0 }, STEPS, writeClusterStatus);
  }
}
