/**
 * Cleans up claims that Kubernetes created just as their PikaCluster was deleted with `deletionPolicy: Delete`.
 * The operator had no time to give these claims an owner reference, so they would remain, and a recreated cluster would adopt
 * them. It now sets the deleted cluster as their owner, which makes Kubernetes garbage-collect them.
 *
 * A claim is left alone in these cases:
 * - It was created more than a minute before the deletion.
 * - It was created well after the deletion, or has a data source. Such a claim is a restored copy with the old annotations.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { keyOf } from "../../kube/core/api-object.ts";
import { CLUSTER_ID } from "../../resources/child-names.ts";
import type { Claim, LiveCluster } from "../core/cluster-observation.ts";
import { type ClaimChange, ownershipOf } from "./core/plan-claims.ts";

const RECENT_MS = 60_000;
/**
 * A StatefulSet can still create a claim just after its PikaCluster was deleted. Claims created up to this long after the
 * deletion are cleaned up. StatefulSets are normally gone by then, and a later claim only leaves an empty volume behind.
 */
const LATE_MS = 10_000;
/** How long a deleted cluster is remembered. By then its StatefulSets are gone and create no more claims. */
const REMEMBERED_MS = 10 * 60_000;

export class OrphanVolumes {
  readonly #clock: Clock;
  /** The recently deleted PikaClusters by key, the earliest first. */
  readonly #gone = new Map<string, { readonly cluster: LiveCluster; readonly atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records the deletion of a PikaCluster, given its last known state. */
  note(cluster: LiveCluster): void {
    const atMs = this.#clock.wallMs();
    for (const [key, gone] of this.#gone) if (atMs - gone.atMs > REMEMBERED_MS) this.#gone.delete(key);
    const { deletionPolicy } = (cluster.spec ?? {}) as { readonly deletionPolicy?: unknown };
    // With `kubectl delete --cascade=orphan`, the user wants to keep the cluster's volumes.
    const isOrphaning = cluster.metadata.finalizers?.includes("orphan") === true;
    if (deletionPolicy === "Delete" && !isOrphaning) this.#gone.set(keyOf(cluster), { cluster, atMs });
  }

  /**
   * Finds the claims that were created just as their PikaCluster was deleted.
   * Plans patches that make the deleted cluster their owner, so that they are garbage-collected.
   * @param live the PikaCluster that now has this key, if any.
   * @param claims the claims of all past and present clusters with this key.
   */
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
