/** Deletes the operator's copy of the certificate that nodes present to clients, once no spec, pod template or pod uses it. */

import { SECRETS } from "../../../kube/secret-reader.ts";
import { storeOf } from "../../caches.ts";
import { ownerOf } from "../../child-applier.ts";
import type { StepResult } from "../../step-runner.ts";
import { findUnusedCopy } from "../../tls/core/client-tls.ts";
import type { PlannedCluster } from "../context.ts";

export async function pruneClientCertificate(context: PlannedCluster): Promise<StepResult> {
  const { runtime, caches, live, signal } = context;
  const copy = context.areChildrenApplied && findUnusedCopy(context.observation);
  const store = storeOf(caches, SECRETS);
  if (copy) await runtime.children.remove(copy, { owner: ownerOf(live), resource: SECRETS, store, signal });
}
