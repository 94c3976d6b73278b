/** Deletes the data of a deleted PikaTable, unless another PikaTable waits to adopt them, and then removes the finalizer. */

import { codeOf } from "../../../../node/base/errors.ts";
import { PIKA_TABLES } from "../../../resources/kinds.ts";
import type { LiveCluster } from "../../core/cluster-observation.ts";
import { type Blocker, POLL_MS } from "../../core/task.ts";
import { findForbiddenClusters } from "../../forbidden.ts";
import type { StepResult } from "../../step-runner.ts";
import { clusterKeyOf, type ParsedTable } from "../context.ts";
import { findOtherMetadata, waitForManager } from "../core/plan-table.ts";
import { findSuccessor } from "../core/successor.ts";
import { type LiveTable, tableNameOf } from "../core/table-observation.ts";
import { setFinalizer } from "../finalizer.ts";
import { callManagers, pollManagers } from "../manager-calls.ts";

export async function deleteTable(context: ParsedTable): Promise<StepResult> {
  const { live, caches, outcome } = context;
  const cluster = caches.clusters.byKey(clusterKeyOf(live));
  // `releaseFinalizer` normally handles a missing PikaCluster before this step.
  // So `cluster` is undefined here only if this operator may not list PikaClusters, or has lost its Lease.
  const blocker = cluster ? await deleteData(context, cluster) : (findForbiddenClusters(caches) ?? "postponed");
  if (blocker === "postponed") outcome.requeue(POLL_MS);
  else if (blocker) return blocker;
  else await setFinalizer(context, false);
}

/**
 * Deletes the table from the cluster. Returns undefined once no data are left to delete.
 * Otherwise returns a blocker, or "postponed" if the wait is too brief to report.
 */
async function deleteData(context: ParsedTable, cluster: LiveCluster): Promise<Blocker | "postponed" | undefined> {
  const { live, spec, runtime, caches, signal } = context;
  if (spec.deletionPolicy !== "Delete") return undefined;
  const view = await pollManagers(context, cluster);
  if (!runtime.isLeading) return "postponed";
  if (view.kind === "Unavailable") return view.isBrief ? "postponed" : waitForManager(view);
  // Another cluster's metadata do not list the table, although its data still exist.
  const mismatch = findOtherMetadata(cluster, view.clusterId);
  if (mismatch) return mismatch;
  const { namespace = "", name = "", uid = "", generation } = live.metadata;
  const known = view.tables.find((table) => table.name === tableNameOf(live));
  if (known?.owner !== uid) return undefined;
  // Keep the data if another PikaTable declares the same table and can adopt it.
  // Ask the API server, because that PikaTable may be too new to be in the cache.
  const { items } = await runtime.client.listPage(PIKA_TABLES, { namespace, parameters: {}, signal });
  const successor = findSuccessor(live, items as readonly LiveTable[], known);
  if (successor) {
    const message = `the table ${known.name} is not deleted, because PikaTable ${successor.metadata.name} waits to adopt it`;
    const event = { type: "Normal", reason: "TableRetained", action: "Reconcile", message } as const;
    runtime.events.record({ resource: PIKA_TABLES, object: live, ...event });
    return undefined;
  }
  // Reread the PikaTable from the API server before deleting its data.
  // The user may have set `deletionPolicy: Retain` during the poll, or the cache may be stale.
  const current = await runtime.client.get<LiveTable>(PIKA_TABLES, { namespace, name }, { signal });
  if (current) caches.tables.put(current);
  if (current?.metadata.uid !== uid || current.metadata.generation !== generation) return "postponed";
  return callManagers(context, cluster, (port) =>
    port.deleteTable(known.name, { owner: uid, generation: known.generation }).catch((error) => {
      if (codeOf(error) !== "NotFound") throw error;
    }),
  );
}
