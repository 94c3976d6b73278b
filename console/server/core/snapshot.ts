/** What the console knows about a cluster at one moment, and which cluster that is. Pure. */

import type { NamedBackup } from "../../../node/meta/api/backup-api.ts";
import type { LiveReply } from "../../../node/meta/api/insight-api.ts";
import type { NodeReply, StatusReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import type { ShownMove } from "../../../node/meta/api/moves-api.ts";

export interface Target {
  /** The name of the PikaCluster. */
  readonly name: string;
  readonly program: "pika" | "kubectl pika";
  /** For people: `local`, or the context and the namespace. */
  readonly place: string;
  /** The words that select this cluster in any command of `program`. They are shown, so they hold no secret. */
  readonly flags: readonly string[];
  /** Only on Kubernetes. */
  readonly namespace?: string | undefined;
}

/** The managers' replies contain password hashes. Views therefore name each field that they copy. */
export interface ClusterReplies {
  readonly status: StatusReply;
  /** Without retired ones. */
  readonly nodes: readonly NodeReply[];
  readonly tables: readonly TableReply[];
  readonly moves: readonly ShownMove[];
  readonly backups: readonly NamedBackup[];
}

export interface Snapshot extends ClusterReplies {
  /** Absent if the managers are older than 0.3.0, or did not give it. */
  readonly live: LiveReply | undefined;
}
