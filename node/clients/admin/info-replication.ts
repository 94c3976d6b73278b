/**
 * Restricts INFO replication to the followers of one Standalone table. Normally it lists the followers of all the node's tables.
 * That would break clients that pass `connected_slaves` to WAIT, as Redisson does for each lock.
 */

import type { Routes } from "../../calls/routes.ts";
import type { TableId } from "../../meta/ids.ts";

type Lines = Readonly<Record<string, string | number>>;

/**
 * Filters the `slaveN` lines of INFO replication, and updates `connected_slaves`.
 * A node stays listed only if it follows this node in every slot of the table.
 */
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
