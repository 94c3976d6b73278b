/**
 * Finds out why Kubernetes refuses a StatefulSet's pod: a quota, a LimitRange, Pod Security or an admission webhook.
 * The operator creates the pod as a dry run, which goes through all these checks.
 * If the operator lacks the permission to create pods, it carries on without this diagnosis.
 */

import { messageOf } from "../../../node/base/errors.ts";
import { statusOf } from "../../kube/api-error.ts";
import type { KubeObject } from "../../kube/core/api-object.ts";
import type { KubeClient } from "../../kube/kube-client.ts";
import { PODS } from "../../resources/kinds.ts";
import type { ClusterObservation, StatefulSet } from "../core/cluster-observation.ts";
import { isRightMissing } from "../forbidden.ts";
import { fitsOnceGone, trialPod } from "./core/trial-pod.ts";

interface Call {
  readonly client: KubeClient;
  readonly signal: AbortSignal;
}

/**
 * Tests with a dry run whether Kubernetes would admit a pod from the StatefulSet's newest template.
 * Returns the error message if it would not. Returns undefined if it would, or if RBAC forbids the dry run.
 * @param leaving the old pod that the new one will replace, if any. Its share of a ResourceQuota is treated as free.
 */
export async function findRefusal(
  { set, name, leaving }: { readonly set: StatefulSet; readonly name: string; readonly leaving?: KubeObject },
  { client, signal }: Call,
): Promise<string | undefined> {
  try {
    await client.create(PODS, trialPod(set, name), { signal, isDryRun: true });
    return undefined;
  } catch (error) {
    const status = statusOf(error);
    const message = messageOf(error);
    // Rethrow if the API server is overloaded or failing, because the dry run is then inconclusive.
    // An unreachable webhook counts as a refusal, because it would block the real pod too.
    const isServerError = status === undefined || status === 429 || (status >= 500 && !message.includes("webhook"));
    if (isServerError) throw error;
    // A 409 (name already exists) counts as success. The old pod still has that name, and the API server detects the conflict
    // only after all admission checks have passed.
    if (status === 409 || isRightMissing(error) || /not support dry.?run/i.test(message)) return undefined;
    if (leaving && /exceeded quota/.test(message)) {
      const { namespace = "", name: old = "" } = leaving.metadata;
      const pod = await client.get<KubeObject & { readonly spec: Parameters<typeof fitsOnceGone>[1] }>(
        PODS,
        { namespace, name: old },
        { signal },
      );
      if (pod && fitsOnceGone(message, pod.spec)) return undefined;
    }
    return normalizeRefusal(message);
  }
}

/**
 * Removes the noise from a refusal message: the prefix that names our dry-run request, and ephemeral port numbers.
 * A changing port would change the status each time, and each status change triggers another reconcile.
 */
function normalizeRefusal(message: string): string {
  const refusal = message.replace(/^create pods [^:]*: (\d{3} ?\w*: )?/, "");
  return refusal.replace(/:\d+->/g, "->");
}

/** A pod that has been missing for less than this is assumed to be in the process of creation. */
const MISSING_MS = 10_000;

export class MissingPods {
  /** Maps a StatefulSet's name to the time when it was first seen to lack a pod, in ms since 1970. */
  #sinceMs = new Map<string, number>();

  /** Returns Kubernetes' refusal for each StatefulSet that has lacked a pod for `MISSING_MS`, by the StatefulSet's name. */
  async explain(
    { sets, pods, nowMs }: Pick<ClusterObservation, "sets" | "pods" | "nowMs">,
    call: Call,
  ): Promise<ReadonlyMap<string, string>> {
    const now = new Map<string, number>();
    const refusals = new Map<string, string>();
    for (const set of sets) {
      const { name = "" } = set.metadata;
      const missing = findMissing(set, pods);
      if (missing === undefined) continue;
      const sinceMs = this.#sinceMs.get(name) ?? nowMs;
      now.set(name, sinceMs);
      if (nowMs - sinceMs < MISSING_MS) continue;
      // Ignore a dry run that fails. The status then merely lacks the reason why the pod is missing.
      const refusal = await findRefusal({ set, name: missing }, call).catch(() => undefined);
      if (refusal !== undefined) refusals.set(name, refusal);
    }
    this.#sinceMs = now;
    return refusals;
  }
}

/** Returns the name of the StatefulSet's first missing pod, or undefined while one of its pods is terminating. */
function findMissing(set: StatefulSet, pods: ClusterObservation["pods"]): string | undefined {
  const own = pods.filter(({ metadata }) => metadata.ownerReferences?.some(({ uid }) => uid === set.metadata.uid));
  if (own.some(({ metadata }) => metadata.deletionTimestamp !== undefined)) return undefined;
  const names = Array.from({ length: set.spec?.replicas ?? 0 }, (_, i) => `${set.metadata.name}-${i}`);
  return names.find((name) => !own.some(({ metadata }) => metadata.name === name));
}
