/**
 * Volumes that Kubernetes made in the moment in which their PikaCluster was deleted. With `deletionPolicy: Delete` a volume
 * goes with its cluster because the operator gave it that owner, and these were made too late for it. They get their
 * owner now, which is gone: the garbage collector takes them, and a cluster that is made again does not go on with them.
 * Touches none that was there a minute before, nor one that came later or has data of somewhere else: that was restored from
 * a copy, with the annotations that it had.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { keyOf } from "../../kube/core/api-object.ts";
import { CLUSTER_ID } from "../../resources/child-names.ts";
import type { Claim, LiveCluster } from "../core/cluster-observation.ts";
import { type ClaimChange, ownershipOf } from "./core/plan-claims.ts";

const RECENT_MS = 60_000;
/** StatefulSets go within seconds after their cluster. One that takes longer may leave an empty volume, which loses nothing. */
const LATE_MS = 10_000;
/** StatefulSets go with their cluster, and make no volumes after that. */
const REMEMBERED_MS = 10 * 60_000;

export class OrphanVolumes {
  readonly #clock: Clock;
  /** By their keys, the earliest first. */
  readonly #gone = new Map<string, { readonly cluster: LiveCluster; readonly atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A PikaCluster was deleted; as it was then. */
  note(cluster: LiveCluster): void {
    const atMs = this.#clock.wallMs();
    for (const [key, gone] of this.#gone) if (atMs - gone.atMs > REMEMBERED_MS) this.#gone.delete(key);
    const { deletionPolicy } = (cluster.spec ?? {}) as { readonly deletionPolicy?: unknown };
    // `kubectl delete --cascade=orphan`: whoever deleted it keeps what it had.
    const isOrphaning = cluster.metadata.finalizers?.includes("orphan") === true;
    if (deletionPolicy === "Delete" && !isOrphaning) this.#gone.set(keyOf(cluster), { cluster, atMs });
  }

  /** @param live the PikaCluster that has the name now. @param claims of the clusters of that name. */
  plan(key: string, live: LiveCluster | undefined, claims: readonly Claim[]): ClaimChange[] {
    const gone = this.#gone.get(key);
    const id = gone?.cluster.status?.clusterID;
    if (!gone || id === undefined || live?.status?.clusterID === id) return [];
    return claims.flatMap((claim) => {
      const { annotations, ownerReferences = [], creationTimestamp = "" } = claim.metadata;
      const afterMs = Date.parse(creationTimestamp) - gone.atMs;
      const isLate = afterMs > -RECENT_MS && afterMs < LATE_MS;
      const isCopy = claim.spec?.dataSource !== undefined || claim.spec?.dataSourceRef !== undefined;
      const isOrphan = annotations?.[CLUSTER_ID] === id && ownerReferences.length === 0 && isLate && !isCopy;
      const metadata = isOrphan ? ownershipOf(gone.cluster, claim, true) : undefined;
      return metadata ? [{ claim, body: { metadata } }] : [];
    });
  }
}
