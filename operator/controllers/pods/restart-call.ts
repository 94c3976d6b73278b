/** The context that the functions which restart a cluster's pods share. */

import type { KubeObject } from "../../kube/core/api-object.ts";
import type { DueRestart } from "../../manager/restarts/core/replay-wait.ts";
import type { PreparedBatch } from "../../manager/restarts/hand-over-waits.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import type { ClusterSpec } from "../core/cluster-observation.ts";
import type { ManagerPort } from "../manager-port.ts";

export interface RestartCall {
  readonly runtime: OperatorRuntime;
  readonly port: ManagerPort | undefined;
  readonly cluster: KubeObject;
  readonly spec: ClusterSpec;
  readonly signal: AbortSignal;
  /** Closes the nodes' disruption budget for a batch, and returns whether it is closed. If absent, pods restart alone. */
  readonly closeBudget?: () => Promise<boolean>;
  /** Returns why the restart waits for its successors' replay, or undefined if it may go on. If absent, no restart waits. */
  readonly holdForReplay?: (restart: DueRestart) => string | undefined;
  /** Returns the nodes that have handed over together with the pod of this UID, or undefined if no manager has prepared its restart. */
  readonly preparedBatchOf?: (id: string) => PreparedBatch | undefined;
}
