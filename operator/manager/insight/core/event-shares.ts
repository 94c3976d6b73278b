/**
 * Decides which events the time line must keep when it is full. Pure.
 * One table's clients can cause any number of events, which would push out all others.
 * So room is reserved for the latest events of the cluster, and for those of each table.
 */

import { type ClusterEvent, type EventKind, MAX_EVENTS } from "../../../../node/meta/api/insight-api.ts";

const CLUSTER_SHARE = MAX_EVENTS / 2;
/**
 * The number of events that the time line reserves for all tables together.
 * TABLES_SHARE + CLUSTER_SHARE must stay below MAX_EVENTS, so that a new event always fits.
 */
const TABLES_SHARE = (3 * MAX_EVENTS) / 8;

/**
 * The time line reserves room for the cluster's events, and for each table's events.
 * These kinds count as the cluster's even if they name tables, because they describe what happened to nodes.
 */
const CLUSTER_KINDS: ReadonlySet<string> = new Set<EventKind>([
  "Failover",
  "Election",
  "MajorityLost",
  "LostWrites",
  "HandOver",
  "Move",
]);

/**
 * Returns the events that newer events must not push out: the latest events of the cluster and of each table.
 * @param events sorted newest first.
 */
export function findProtected(events: readonly ClusterEvent[]): Set<ClusterEvent> {
  const byTable = Map.groupBy(events, ({ kind, tables }) => (CLUSTER_KINDS.has(kind) ? undefined : tables[0]));
  const tableShare = Math.floor(TABLES_SHARE / (byTable.size - Number(byTable.has(undefined))));
  return new Set(
    [...byTable].flatMap(([table, own]) => own.slice(0, table === undefined ? CLUSTER_SHARE : tableShare)),
  );
}
