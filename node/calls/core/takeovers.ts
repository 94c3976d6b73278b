/** Compares two topologies to find the slots whose term changed without a hand-over. Their epochs need not be consecutive. Pure. */

import type { NodeId, TableId } from "../../meta/ids.ts";
import { isBarred } from "../../meta/lease-rules.ts";
import type { SlotAssignment, Topology } from "../../meta/topology/topology.ts";

/** A slot that may have lost its last writes. */
export interface Takeover {
  readonly table: TableId;
  readonly slot: number;
  /** The slot's previous leader, if it was replaced without a hand-over. */
  readonly replaced: NodeId | undefined;
}

export function findTakeovers(before: Topology, now: Topology, self: NodeId): Takeover[] {
  const wasBarred = (node: NodeId) =>
    isBarred(now.leases, node) || now.leases?.bars[node]?.epoch !== before.leases?.bars[node]?.epoch;
  const wasAnyBarred = [...now.nodes.keys()].some(wasBarred);
  const takeovers: Takeover[] = [];
  for (const [table, slots] of before.assignments) {
    const nextSlots = now.assignments.get(table);
    if (nextSlots === slots || nextSlots === undefined) continue;
    for (let slot = 0; slot < slots.length; slot++) {
      const old = slots[slot] as SlotAssignment;
      const next = nextSlots[slot] ?? old;
      if (next === old) continue;
      const node = old.replicas[old.leader]?.node;
      if (next.consensus !== undefined) {
        // In a consistent table, an election loses no acknowledged write, so it is not a takeover.
        // But a slot is still asynchronous until its first election, and a failover during that time can lose writes.
        const wasAsynchronous = (old.consensus ?? "joining") === "joining";
        if (wasAsynchronous && next.term > old.term && node !== undefined && wasBarred(node))
          takeovers.push({ table, slot, replaced: undefined });
        continue;
      }
      const isSameNode = next.replicas[next.leader]?.node === node;
      if (node === undefined || (isSameNode && next.term === old.term)) continue;
      const isRetired = (now.nodes.get(node)?.state ?? "retired") === "retired";
      const isReplaced = !isSameNode && (isRetired || wasBarred(node));
      const hasRestarted = isSameNode && node !== self && old.successor === undefined;
      if (isReplaced || hasRestarted || (wasAnyBarred && next.term > old.term + 1)) {
        takeovers.push({ table, slot, replaced: isReplaced ? node : undefined });
      }
    }
  }
  return takeovers;
}

/** Slots by table. */
export type SlotSets = ReadonlyMap<TableId, ReadonlySet<number>>;

/** Returns, for each node, the slots of consistent tables that it led in `before` and no longer leads in `now`. */
export function findDeposed(before: Topology, now: Topology): ReadonlyMap<NodeId, SlotSets> {
  const deposed = new Map<NodeId, Map<TableId, Set<number>>>();
  for (const [table, slots] of now.assignments) {
    const oldSlots = before.assignments.get(table);
    if (oldSlots === undefined || oldSlots === slots || slots[0]?.consensus === undefined) continue;
    for (let slot = 0; slot < oldSlots.length; slot++) {
      const old = oldSlots[slot] as SlotAssignment;
      const next = slots[slot];
      if (next === old) continue;
      const node = old.replicas[old.leader]?.node;
      if (node === undefined || next?.replicas[next.leader]?.node === node) continue;
      const tables = deposed.get(node) ?? new Map<TableId, Set<number>>();
      deposed.set(node, tables.set(table, (tables.get(table) ?? new Set<number>()).add(slot)));
    }
  }
  return deposed;
}
