/**
 * Writes the status of a PikaBackup from the managers' report.
 * Sending the backups to the managers is the job of the PikaCluster's reconciler.
 * A PikaBackup has no finalizer. After it is deleted, its backup stays in the archive until retention removes it.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { NamedBackup } from "../../../node/meta/api/backup-api.ts";
import { specInForce } from "../../api/v1alpha1/cluster/stored-spec.ts";
import { keyOf, namespaceOf, objectKey } from "../../kube/core/api-object.ts";
import { PIKA_BACKUPS } from "../../resources/kinds.ts";
import type { ReconcileResult, Reconciler } from "../../runtime/controller.ts";
import { BY_CLUSTER } from "../caches.ts";
import type { LiveCluster } from "../core/cluster-observation.ts";
import { POLL_MS } from "../core/task.ts";
import { eventsOfProgress } from "../status/core/status-events.ts";
import { publishStatus } from "../status/status-publisher.ts";
import type { ReconcilerDeps } from "../step-runner.ts";
import { tableDeadlineMs } from "../table/core/table-status.ts";
import { backupStatusOf, isOfOtherCluster, type LiveBackup } from "./core/named-backups.ts";

/** The poll interval for a backup that is ready or has failed. It is long because such a backup rarely changes. */
const FINISHED_POLL_MS = 60_000;

export class BackupReconciler implements Reconciler {
  readonly #deps: ReconcilerDeps;

  constructor(deps: ReconcilerDeps) {
    this.#deps = deps;
  }

  async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const { runtime, caches, poller, clock } = this.#deps;
    const { backups, clusters } = caches.of(namespaceOf(key));
    const live = backups.byKey(key);
    if (!live || live.metadata.deletionTimestamp !== undefined) return {};
    const clusterKey = objectKey(live.metadata.namespace, live.spec.clusterRef?.name ?? "");
    const cluster = clusters.byKey(clusterKey);
    const known = cluster && (await this.#ask(live, cluster, signal));
    const siblings = live.status?.time === undefined ? backups.byIndex(BY_CLUSTER, clusterKey) : [];
    const deadlineMs = tableDeadlineMs(cluster);
    const status = backupStatusOf({ live, cluster, siblings, known, deadlineMs, nowMs: clock.wallMs() });
    const target = { runtime, resource: PIKA_BACKUPS, live, store: backups, eventsOf: eventsOfProgress, signal };
    const retryMs = await publishStatus({ status, notices: [] }, target);
    if (retryMs !== undefined) return { requeueAfterMs: retryMs };
    const idleDelayMs = poller.idleDelayMs(clusterKey);
    if (status.time !== undefined || known?.state === "failed")
      return { requeueAfterMs: FINISHED_POLL_MS + idleDelayMs };
    const isStalled = status.conditions?.some(({ type }) => type === "Stalled");
    return { requeueAfterMs: cluster && !isStalled ? POLL_MS : idleDelayMs };
  }

  /**
   * Fetches the managers' record of the backup. Returns undefined if there is none, or if no manager answers (the cluster's
   * status reports that).
   */
  async #ask(live: LiveBackup, cluster: LiveCluster, signal: AbortSignal): Promise<NamedBackup | undefined> {
    const { observer, poller } = this.#deps;
    const spec = specInForce(cluster);
    if (!spec?.backup || spec.suspend || cluster.status?.epoch === undefined || isOfOtherCluster(live, cluster))
      return undefined;
    try {
      const port = await observer.reach(cluster, spec, signal);
      const poll = port && (await poller.poll(port, { cluster: keyOf(cluster), object: "PikaBackup" }));
      return poll?.backups?.backups.find(({ id }) => id === live.metadata.uid);
    } catch (error) {
      if (error instanceof OperatingError) return undefined;
      throw error;
    }
  }
}
