/** Suspends a cluster whose version is too old. It patches only `replicas`, so the pod templates stay as they are. */

import { isOtherUid, statusOf } from "../../../kube/api-error.ts";
import { controllerUidOf, type KubeObject, type Resource } from "../../../kube/core/api-object.ts";
import { nameOf } from "../../../resources/child-names.ts";
import { DEPLOYMENTS, STATEFUL_SETS } from "../../../resources/kinds.ts";
import { storeOf } from "../../caches.ts";
import type { StepResult } from "../../step-runner.ts";
import type { PlannedCluster } from "../context.ts";

type Workload = KubeObject & { readonly spec?: { readonly replicas?: number | undefined } | undefined };

/** Scales the StatefulSets and the archiver to zero if the spec says `suspend`. The PikaTables stop their own pods. */
export async function suspendOldVersion(context: PlannedCluster): Promise<StepResult> {
  const { live, spec, sets } = context.observation;
  if (!spec.suspend) return;
  for (const set of sets) await scaleToZero(STATEFUL_SETS, set, context);
  const archiverName = nameOf(live.metadata.name ?? "", "archiver");
  const archiver = storeOf(context.caches, DEPLOYMENTS).get(live.metadata.namespace, archiverName);
  if (archiver) await scaleToZero(DEPLOYMENTS, archiver, context);
}

async function scaleToZero(resource: Resource, workload: Workload, context: PlannedCluster): Promise<void> {
  const { runtime, caches, live, signal } = context;
  if (workload.spec?.replicas === 0 || controllerUidOf(workload) !== live.metadata.uid) return;
  const { namespace = "", name = "", uid } = workload.metadata;
  const body = { metadata: { uid }, spec: { replicas: 0 } };
  try {
    storeOf(caches, resource).put(await runtime.client.merge(resource, { scope: { namespace, name }, body, signal }));
  } catch (error) {
    if (statusOf(error) !== 404 && !isOtherUid(error)) throw error;
  }
}
