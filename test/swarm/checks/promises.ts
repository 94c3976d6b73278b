/** What the manual promises a table during each class of fault: docs/concepts/durability.md and docs/operations/failover.md. Pure. */

import type { ClusterSettings, TableSettings } from "../plan/setup.ts";

/** Which acknowledged writes a table may lose. Each value allows all that the ones before it allow. */
const LOSSES = [
  "none",
  /** Writes of this step, if they end up in a lost-writes file. */
  "saved",
  /** Writes of this step. */
  "recent",
  /** Also those of the seconds before it, which `fsync: everysec` may not have synced. */
  "unsynced",
  "any",
] as const;
export type Loss = (typeof LOSSES)[number];

export interface TablePromise {
  readonly loss: Loss;
  /** Its clients at the nodes that the fault spares may get errors, or be disconnected. */
  readonly mayFail: boolean;
  /** These clients must be served again while the fault lasts. */
  readonly mustServe: boolean;
  /** Keys may expire early, because a leader's clock is ahead. */
  readonly mayExpire?: boolean;
  /** What a client has read is never lost. */
  readonly readsLast?: boolean;
}

export interface Situation {
  readonly cluster: ClusterSettings;
  readonly table: TableSettings;
  /** The table has a replica on a victim. */
  readonly isOnVictim: boolean;
  /** The step names this table. */
  readonly isTarget: boolean;
}

export const UNDISTURBED: TablePromise = { loss: "none", mayFail: false, mustServe: true };
export const INTERRUPTED: TablePromise = { loss: "none", mayFail: true, mustServe: false };

export function weakest(...promises: readonly TablePromise[]): TablePromise {
  return {
    loss: LOSSES.findLast((loss) => promises.some((promise) => promise.loss === loss)) ?? "none",
    mayFail: promises.some(({ mayFail }) => mayFail),
    mustServe: promises.every(({ mustServe }) => mustServe),
    mayExpire: promises.some(({ mayExpire }) => mayExpire),
    readsLast: promises.every(({ readsLast }) => readsLast),
  };
}

/** Whether a slot takes writes with one replica less. */
export function hasSpareReplica({ isConsistent, replicas, minInSyncReplicas }: TableSettings): boolean {
  return isConsistent ? replicas >= 3 : replicas - 1 > minInSyncReplicas;
}

/** Whether a second node has each acknowledged write, or the table is consistent. */
function isGuarded({ isConsistent, minInSyncReplicas }: TableSettings): boolean {
  return isConsistent || minInSyncReplicas > 0;
}

/** Whether a failover can lose acknowledged writes. */
export function canLoseWrites(table: TableSettings): boolean {
  return table.replicas > 1 && !isGuarded(table);
}

function unsyncedLoss({ cluster, table }: Situation): Loss {
  if (table.isConsistent || cluster.fsync === "always") return "none";
  return cluster.fsync === "everysec" ? "unsynced" : "any";
}

/** A node is killed, paused or cut off. */
export function whenNodeFails({ cluster, table, isOnVictim }: Situation): TablePromise {
  if (!isOnVictim) return UNDISTURBED;
  const failsOver = table.isConsistent || !cluster.isManual;
  const mayLose = failsOver && canLoseWrites(table);
  return { loss: mayLose ? "saved" : "none", mayFail: true, mustServe: failsOver && hasSpareReplica(table) };
}

/** A node runs, but its link, disk or CPU is too slow. It may be replaced as a leader, or keep its slots and serve them badly. */
export function whenNodeStruggles(situation: Situation): TablePromise {
  return { ...whenNodeFails(situation), mustServe: !situation.isOnVictim };
}

/** A node hands over its slots and stops. */
export function whenNodeStops({ table, isOnVictim }: Situation): TablePromise {
  return !isOnVictim || hasSpareReplica(table) ? UNDISTURBED : INTERRUPTED;
}

export function whenNodeLosesPower(situation: Situation): TablePromise {
  const { table, isOnVictim } = situation;
  const failed = whenNodeFails(situation);
  if (!isOnVictim || isGuarded(table)) return failed;
  if (table.replicas === 1) return { ...failed, loss: unsyncedLoss(situation) };
  // Followers had all writes when the step began.
  return unsyncedLoss(situation) === "none" ? failed : { ...failed, loss: "recent" };
}

export function whenAllLosePower(situation: Situation): TablePromise {
  return { ...INTERRUPTED, loss: unsyncedLoss(situation) };
}

/** A node's data are discarded. The table has another replica. */
export function whenDiskIsLost({ table, isOnVictim }: Situation): TablePromise {
  return isOnVictim ? { ...INTERRUPTED, loss: isGuarded(table) ? "none" : "recent" } : UNDISTURBED;
}
