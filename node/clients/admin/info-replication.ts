/**
 * INFO replication for a Standalone table. The node's usual lines count the followers of all its tables, so they are filtered
 * here. Clients assume that WAIT can reach `connected_slaves` replicas: Redisson waits for that many with each lock.
 */

import type { Routes } from "../../calls/routes.ts";
import type { TableId } from "../../meta/ids.ts";

type Lines = Readonly<Record<string, string | number>>;

/** Keeps the `slaveN` lines of the nodes that follow this node in all slots of the table. */
export function keepFollowersOfTable(lines: Lines, table: TableId, { topology, self }: Routes): Lines {
  const slots = topology.assignments.get(table) ?? [];
  const isLeader = slots.every(({ replicas, leader }) => replicas[leader]?.node === self);
  const addresses = [...(isLeader ? topology.nodes.values() : [])]
    .filter(({ id }) =>
      slots.every(({ replicas }) => replicas.some(({ node, isLearner }) => node === id && !isLearner)),
    )
    .map(({ announceHost, announcePort }) => `ip=${announceHost},port=${announcePort},`);
  const entries = Object.entries(lines);
  const followers = entries.filter(
    ([name, line]) => isFollowerLine(name) && addresses.some((address) => String(line).startsWith(address)),
  );
  return {
    ...Object.fromEntries(entries.filter(([name]) => !isFollowerLine(name))),
    connected_slaves: followers.length,
    ...Object.fromEntries(followers.map(([, line], i) => [`slave${i}`, line])),
  };
}

function isFollowerLine(name: string): boolean {
  return /^slave\d+$/.test(name);
}
