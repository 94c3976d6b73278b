/** Finds out why a cluster's managers refuse their metadata store. Pure. */

import { findRefusal, type StoreRefusal } from "../../../manager/core/store-refusal.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { podsOf } from "../../pods/core/node-sets.ts";

/**
 * Finds the termination message of a manager that exited because it must not use the metadata in etcd.
 * It is harmless if Kubernetes loses the message, because the manager writes it again at every start.
 */
export function findManagerRefusal(observation: ClusterObservation): StoreRefusal | undefined {
  for (const { status } of podsOf(observation, "manager")) {
    for (const { state, lastState } of status?.containerStatuses ?? []) {
      if (state?.running !== undefined) continue;
      const found = findRefusal((state?.terminated ?? lastState?.terminated)?.message ?? "");
      if (found) return found;
    }
  }
  return undefined;
}
