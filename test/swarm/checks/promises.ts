/**
 * The guarantees (promises) that the manual gives a table during each class of fault. They come from
 * docs/concepts/durability.md and docs/operations/failover.md. Pure.
 */

import type { ClusterSettings, TableSettings } from "../plan/setup.ts";

/** The levels of acknowledged writes that a table may lose. Each level also allows the losses of the levels before it. */
const LOSSES = [
  "none",
  /** Writes of the current step may be lost, but must then be in a lost-writes file. */
  "saved",
  /** Any write of the current step may be lost. */
  "recent",
  /** Writes from the seconds before the step may also be lost, because `fsync: everysec` may not have synced them. */
  "unsynced",
  "any",
] as const;
export type Loss = (typeof LOSSES)[number];

export interface TablePromise {
  readonly loss: Loss;
  /** Whether the table's clients may get errors or be disconnected, even on nodes that the fault does not hit. */
  readonly mayFail: boolean;
  /** Whether the table's clients on unaffected nodes must be served again while the fault still lasts. */
  readonly mustServe: boolean;
  /** Whether keys may expire early, because a leader's clock is ahead. */
  readonly mayExpire?: boolean;
  /** Whether a value that a client has read from a leader must never be lost afterwards. */
  readonly readsLast?: boolean;
  /** Whether that also holds for reads from followers. */
  readonly followerReadsLast?: boolean;
  /** Whether a surviving node must find out the outcome of each write that it has forwarded. */
  readonly knowsOutcomes?: boolean;
}

export interface Situation {
  readonly cluster: ClusterSettings;
  readonly table: TableSettings;
  /** Whether the table has a replica on a node that the fault hits. */
  readonly isOnVictim: boolean;
  /** Whether this is the table that the step targets. */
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
    followerReadsLast: promises.every(({ followerReadsLast }) => followerReadsLast),
    knowsOutcomes: promises.every(({ knowsOutcomes }) => knowsOutcomes),
  };
}

/** Whether a slot still accepts writes after it loses one replica. */
export function hasSpareReplica({ isConsistent, replicas, minInSyncReplicas }: TableSettings): boolean {
  return isConsistent ? replicas >= 3 : replicas - 1 > minInSyncReplicas;
}

/** Whether the table syncs each write before it acknowledges it, whatever `fsync` says. */
export function isDurable({ isConsistent, isSynchronous }: TableSettings): boolean {
  return isConsistent || isSynchronous;
}

/** Whether the loss of one replica loses no acknowledged write, if the table has another. */
function isGuarded(table: TableSettings): boolean {
  return isDurable(table) || table.minInSyncReplicas > 0;
}

/** Whether the managers choose the successors of the table's leaders. */
export function needsManagedFailover({ isConsistent, replicas }: TableSettings): boolean {
  return replicas > 1 && !isConsistent;
}

/** Whether a failover can lose acknowledged writes. */
export function canLoseWrites(table: TableSettings): boolean {
  return table.replicas > 1 && !isGuarded(table);
}

function unsyncedLoss({ cluster, table }: Situation): Loss {
  if (isDurable(table) || cluster.fsync === "always") return "none";
  return cluster.fsync === "everysec" ? "unsynced" : "any";
}

/** Returns a table's guarantees when a node is killed, paused or cut off. */
export function whenNodeFails({ cluster, table, isOnVictim }: Situation): TablePromise {
  if (!isOnVictim) return UNDISTURBED;
  const failsOver = table.isConsistent || !cluster.isManual;
  const mayLose = failsOver && canLoseWrites(table);
  return { loss: mayLose ? "saved" : "none", mayFail: true, mustServe: failsOver && hasSpareReplica(table) };
}

/**
 * Returns a table's guarantees when a node's link, disk or CPU is too slow. The node's slots may fail over, or the node may keep
 * them and serve them badly.
 */
export function whenNodeStruggles(situation: Situation): TablePromise {
  return { ...whenNodeFails(situation), mustServe: !situation.isOnVictim };
}

/** Returns a table's guarantees when a node hands over its slots and stops gracefully. */
export function whenNodeStops({ table, isOnVictim }: Situation): TablePromise {
  return !isOnVictim || hasSpareReplica(table) ? UNDISTURBED : INTERRUPTED;
}

export function whenNodeLosesPower(situation: Situation): TablePromise {
  const { table, isOnVictim } = situation;
  const failed = whenNodeFails(situation);
  if (!isOnVictim || isGuarded(table)) return failed;
  if (table.replicas === 1) return { ...failed, loss: unsyncedLoss(situation) };
  // Only this step's writes are at risk, because the followers had all earlier writes when the step began.
  return unsyncedLoss(situation) === "none" ? failed : { ...failed, loss: "recent" };
}

export function whenAllLosePower(situation: Situation): TablePromise {
  return { ...INTERRUPTED, loss: unsyncedLoss(situation) };
}

/** Returns a table's guarantees when a node loses all its data. Assumes that the table has another replica. */
export function whenDiskIsLost({ table, isOnVictim }: Situation): TablePromise {
  return isOnVictim ? { ...INTERRUPTED, loss: isGuarded(table) ? "none" : "recent" } : UNDISTURBED;
}
