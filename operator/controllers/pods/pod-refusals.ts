/**
 * Why Kubernetes takes no pod of a StatefulSet, in its own words: a quota, a LimitRange, Pod Security, an admission webhook.
 * The pod is created as a dry run, which passes all of them and makes nothing. That needs the right to create pods; without
 * it nobody knows, and nothing is held back for that.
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
 * Why a pod would be refused that is made from a set's newest template; undefined where it would be taken, or nobody may ask.
 * @param leaving the pod that goes first, if one does: quotas still count it.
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
    // A server that is busy or broken says nothing about the pod. A webhook that is away keeps it from being made.
    const isServerError = status === undefined || status === 429 || (status >= 500 && !message.includes("webhook"));
    if (isServerError) throw error;
    // There is one of that name still: that is looked at last, so everything else was passed.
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
 * Without the request, which is none that a person made, and without the port that a connection happened to have: other words
 * each time would be another status each time, and each status is a reason to look again.
 */
function normalizeRefusal(message: string): string {
  const refusal = message.replace(/^create pods [^:]*: (\d{3} ?\w*: )?/, "");
  return refusal.replace(/:\d+->/g, "->");
}

/** A pod that is missing for less is on its way. */
const MISSING_MS = 10_000;

export class MissingPods {
  /** Since when each StatefulSet has lacked a pod, in ms since 1970, by its name. */
  #sinceMs = new Map<string, number>();

  /** Why StatefulSets lack pods for a while, by their names. */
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
      // Only the words are lacking where the API server does not answer.
      const refusal = await findRefusal({ set, name: missing }, call).catch(() => undefined);
      if (refusal !== undefined) refusals.set(name, refusal);
    }
    this.#sinceMs = now;
    return refusals;
  }
}

/** The first pod that a set should have and has not; none while one of its is ending. */
function findMissing(set: StatefulSet, pods: ClusterObservation["pods"]): string | undefined {
  const own = pods.filter(({ metadata }) => metadata.ownerReferences?.some(({ uid }) => uid === set.metadata.uid));
  if (own.some(({ metadata }) => metadata.deletionTimestamp !== undefined)) return undefined;
  const names = Array.from({ length: set.spec?.replicas ?? 0 }, (_, i) => `${set.metadata.name}-${i}`);
  return names.find((name) => !own.some(({ metadata }) => metadata.name === name));
}
