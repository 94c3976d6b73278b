/** The types for the cluster that the console shows (Target), and for that cluster's state at one moment (Snapshot). Pure. */

import type { NamedBackup } from "../../../node/meta/api/backup-api.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { LiveReply } from "../../../node/meta/api/insight-api.ts";
import type { NodeReply, StatusReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import type { ShownMove } from "../../../node/meta/api/moves-api.ts";
import { isRemote } from "../../../operator/diagnosis/commands.ts";

export interface Target {
  /** The name of the PikaCluster. */
  readonly name: string;
  readonly program: "pika" | "kubectl pika";
  /** Where the cluster runs, for display: `local`, or the Kubernetes context and namespace. */
  readonly place: string;
  /** The command-line flags with which `program` selects this cluster. The page shows them, so they must hold no secret. */
  readonly flags: readonly string[];
  /** Only on Kubernetes. */
  readonly namespace?: string | undefined;
}

/** Returns the name of the PikaCluster. With `--manager`, it comes from the nodes' names, `CLUSTER-nodes[-ZONEHASH]-N`. */
export function nameCluster(target: Target, nodes: readonly Pick<NodeReply, "name" | "state">[]): string {
  if (!isRemote(target)) return target.name;
  const names = nodes.map(({ name, state }) =>
    state === "retired" ? undefined : /^(.+)-nodes(?:-[0-9a-f]{5})?-\d+$/.exec(name)?.[1],
  );
  return names.find((name) => name !== undefined) ?? target.name;
}

/** The managers' raw replies. They contain password hashes, so views must copy fields by name and never a whole reply. */
export interface ClusterReplies {
  readonly status: StatusReply;
  /** The nodes that are not retired. */
  readonly nodes: readonly NodeReply[];
  readonly tables: readonly TableReply[];
  readonly moves: readonly ShownMove[];
  readonly backups: readonly NamedBackup[];
}

export interface Snapshot extends ClusterReplies {
  /** The live traffic figures. Undefined if the request failed. */
  readonly live: LiveReply | undefined;
  /** Findings about the cluster's processes or pods, which the managers cannot see. */
  readonly processFindings?: readonly Finding[] | undefined;
}
