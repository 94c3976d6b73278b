/**
 * Watches the pods that a StatefulSet should have and cannot create (docs/operator.md, "Blocked StatefulSets").
 * While Kubernetes fails to create one pod or its claim, it may create none of the higher ones. It also retries ever more rarely,
 * with pauses of up to 17 minutes.
 * Invariant: a StatefulSet that has all its pods and claims causes no request.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { CLAIMS } from "../../resources/kinds.ts";
import type { Claim, ClusterObservation, StatefulSet } from "../core/cluster-observation.ts";
import { BLOCKED_RETRY_MS } from "../core/task.ts";
import type { ClientCall } from "../dry-run.ts";
import { describeHolder, findClaimRefusal, findHolder } from "../volumes/claim-blockers.ts";
import { isClaimGone } from "../volumes/core/volume-roles.ts";
import { MISSING_MS } from "./core/diagnose-pods.ts";
import { claimNameOf } from "./core/node-places.ts";
import { findRefusal } from "./pod-refusals.ts";

/** The least time between two requests that a StatefulSet try again. */
export const RETRY_MS = 10_000;

type Seen = Pick<ClusterObservation, "sets" | "pods" | "claims">;

/** A pod that is missing, or that is pending without a claim. All times are monotonic. */
interface Gap {
  readonly set: StatefulSet;
  readonly hasPod: boolean;
  readonly sinceMs: number;
  /** The last diagnosis, for a generation of the StatefulSet. */
  diagnosis?: { readonly blocker: string | undefined; readonly generation: number | undefined; readonly atMs: number };
}

export class MissingPods {
  readonly #clock: Clock;
  /** By the name of the pod, with each StatefulSet's lowest ordinal first. */
  #gaps = new Map<string, Gap>();
  /** When each StatefulSet was last asked to try again, by its name. */
  readonly #retriedMs = new Map<string | undefined, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get hasAny(): boolean {
    return this.#gaps.size > 0;
  }

  /** The names of the StatefulSets that have lacked a pod for `MISSING_MS`, as of the last `explain`. */
  get shortSets(): ReadonlySet<string> {
    return new Set(this.#listOverdue().flatMap(([, { set, hasPod }]) => (hasPod ? [] : (set.metadata.name ?? ""))));
  }

  /** Returns what blocks each StatefulSet that has lacked a pod for `MISSING_MS`, by the StatefulSet's name. */
  async explain(seen: Seen, call: ClientCall): Promise<ReadonlyMap<string, string>> {
    const nowMs = this.#clock.monotonicMs();
    const before = this.#gaps;
    this.#gaps = new Map(
      seen.sets.flatMap((set) =>
        listGaps(set, seen).map((pod) => {
          const hasPod = seen.pods.some(({ metadata }) => metadata.name === pod);
          return [pod, { sinceMs: nowMs, ...before.get(pod), set, hasPod }];
        }),
      ),
    );
    const blockers = new Map<string, string>();
    for (const [pod, gap] of this.#listOverdue()) {
      const { name = "", generation } = gap.set.metadata;
      if (
        gap.diagnosis?.generation !== generation ||
        !(nowMs - (gap.diagnosis?.atMs ?? Number.NaN) < BLOCKED_RETRY_MS)
      ) {
        // If a request fails, keep the last diagnosis.
        const blocker = await findBlocker(gap, pod, call).catch(() => gap.diagnosis?.blocker);
        gap.diagnosis = { blocker, generation, atMs: nowMs };
      }
      if (gap.diagnosis?.blocker !== undefined) blockers.set(name, gap.diagnosis.blocker);
    }
    return blockers;
  }

  /** Returns the StatefulSets that should try again now, because they lack a pod although nothing is known to block them. */
  takeDueRetries(): StatefulSet[] {
    const nowMs = this.#clock.monotonicMs();
    const due = this.#listOverdue()
      .flatMap(([, { set, diagnosis }]) => (diagnosis?.blocker === undefined ? set : []))
      .filter(({ metadata }) => nowMs - (this.#retriedMs.get(metadata.name) ?? Number.NEGATIVE_INFINITY) >= RETRY_MS);
    for (const { metadata } of due) this.#retriedMs.set(metadata.name, nowMs);
    return due;
  }

  /** Lists the lowest overdue gap of each StatefulSet. */
  #listOverdue(): [string, Gap][] {
    const nowMs = this.#clock.monotonicMs();
    const overdue = [...this.#gaps].filter(([, { sinceMs }]) => nowMs - sinceMs >= MISSING_MS);
    return [...Map.groupBy(overdue, ([, { set }]) => set).values()].flatMap((gaps) => gaps.slice(0, 1));
  }
}

function listGaps({ metadata, spec }: StatefulSet, { pods, claims }: Seen): string[] {
  if (metadata.deletionTimestamp !== undefined) return [];
  const names = Array.from({ length: spec?.replicas ?? 0 }, (_, ordinal) => `${metadata.name}-${ordinal}`);
  const podsByName = new Map(pods.map((pod) => [pod.metadata.name, pod]));
  return names.filter((name) => {
    const pod = podsByName.get(name);
    if (pod === undefined) return true;
    const needsClaim = pod.status?.phase === "Pending" && spec?.volumeClaimTemplates?.[0] !== undefined;
    return needsClaim && isClaimGone(claims.find((claim) => claim.metadata.name === claimNameOf(name)));
  });
}

/** Makes the StatefulSet controller's checks in its order: first the claim, and then the pod. */
async function findBlocker({ set, hasPod }: Gap, name: string, call: ClientCall): Promise<string | undefined> {
  if (set.spec?.volumeClaimTemplates?.[0] !== undefined) {
    const scope = { namespace: set.metadata.namespace ?? "", name: claimNameOf(name) };
    const claim = await call.client.get<Claim>(CLAIMS, scope, { signal: call.signal });
    if (claim?.metadata.deletionTimestamp !== undefined) {
      const holder = await findHolder(claim, undefined, call);
      return holder ? describeHolder(claim, holder) : `the claim ${scope.name} is still being deleted`;
    }
    const refusal = claim ? undefined : await findClaimRefusal({ set, pod: name }, call);
    if (refusal && !refusal.isRightMissing) return refusal.message;
  }
  // A pending pod is not created again. Its dry run would count it twice against a ResourceQuota.
  const refusal = hasPod ? undefined : await findRefusal({ set, name }, call);
  return refusal?.isRightMissing ? undefined : refusal?.message;
}
