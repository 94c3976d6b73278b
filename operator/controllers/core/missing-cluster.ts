/** Explains that the PikaCluster of a PikaTable or PikaBackup does not exist. Pure. */

import type { KubeObject } from "../../kube/core/api-object.ts";
import { type Blocker, waitFor } from "./task.ts";

const HINTS = {
  PikaTable: ". Its spec.deliverTo can give another namespace the connection Secret: docs/operations/teams.md",
  PikaBackup: "",
} as const;

/** The message is the same whether or not another namespace has such a cluster, because its reader may have no right to know that. */
export function blockOnMissingCluster(kind: keyof typeof HINTS, { metadata }: KubeObject, cluster: string): Blocker {
  const missing = `spec.clusterRef.name: there is no PikaCluster ${cluster} in namespace ${metadata.namespace}`;
  return waitFor("ClusterNotFound", `${missing}. A ${kind} must be in the namespace of its cluster${HINTS[kind]}`);
}
