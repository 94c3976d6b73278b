/** Helpers for finding and writing the objects that a PikaTable owns: its connection Secrets, restore Job and replicator. */

import type { ChildCall } from "../../kube/child-writer.ts";
import { objectKey, type Resource } from "../../kube/core/api-object.ts";
import { TABLE_LABEL } from "../../resources/child-names.ts";
import { PIKA_TABLES } from "../../resources/kinds.ts";
import { BY_CLUSTER, storeOf } from "../caches.ts";
import { ownerOf } from "../child-applier.ts";
import type { Pod } from "../core/cluster-observation.ts";
import type { StepContext } from "../step-runner.ts";
import type { LiveTable, TableObservation } from "./core/table-observation.ts";

export interface TableChildDeps extends Pick<StepContext, "runtime" | "caches" | "signal"> {
  readonly omitsUserIds?: boolean | undefined;
}

/**
 * Returns the options for writing a child of the table.
 * `blockOwnerDeletion` is off, because setting it would need an extra RBAC permission.
 */
export function tableChildCall(live: LiveTable, resource: Resource, { caches, signal }: TableChildDeps): ChildCall {
  return { owner: ownerOf(live, PIKA_TABLES), resource, store: storeOf(caches, resource), signal, blocksOwner: false };
}

/** Returns the pods of the table's restore Job and replicator. */
export function podsOfTable({ live, spec }: TableObservation, { caches }: TableChildDeps): Pod[] {
  const pods = caches.pods.byIndex(BY_CLUSTER, objectKey(live.metadata.namespace, spec.clusterRef.name));
  return pods.filter(({ metadata }) => metadata.labels?.[TABLE_LABEL] === live.metadata.name);
}
