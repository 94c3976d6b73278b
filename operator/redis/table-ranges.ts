/**
 * Reads the ranges and leaders of a table with `distribution: Range` from PKCLUSTER RANGES.
 * CLUSTER SLOTS cannot be used, because it shows such a table as one node.
 */

import { KeyRanges } from "../../node/meta/tables/key-ranges.ts";
import type { Command } from "./command-socket.ts";
import type { ClusterNode } from "./link.ts";
import type { Reply } from "./reply-parser.ts";
import { itemsOf, stringsOf } from "./server.ts";

/** Lists a table's ranges. The command fails for a user who may not read every key. */
export const ASK_RANGES: Command = ["PKCLUSTER", "RANGES"];

export interface TableRanges {
  /** The ranges, numbered in key order. These numbers can differ from the table's own slot numbers. */
  readonly ranges: KeyRanges;
  /** The leader of each range, in key order. An entry is undefined while its range has no leader. */
  readonly leaders: readonly (ClusterNode | undefined)[];
  /** The distinct nodes that hold replicas. The entries of `leaders` are references to these objects. */
  readonly nodes: readonly ClusterNode[];
}

/**
 * Parses the reply to PKCLUSTER RANGES. Returns undefined for a table that hashes its keys.
 * @throws OperatingError `Refused` if the reply is malformed.
 */
export function parseRanges(reply: Reply): TableRanges | undefined {
  const rows = itemsOf(reply).map(itemsOf);
  if (rows.length === 0) return undefined;
  const firstKeys = stringsOf(rows.map(([firstKey = null]) => firstKey));
  return { ranges: new KeyRanges(firstKeys), ...parseReplicas(rows) };
}

/**
 * Parses the nodes in a reply to PKCLUSTER RANGES or CLUSTER SLOTS.
 * In each row, the third item is the leader, and the later items are its followers.
 */
export function parseReplicas(rows: readonly (readonly Reply[])[]): Omit<TableRanges, "ranges"> {
  const nodes = new Map<string, ClusterNode>();
  const toNode = (member: Reply) => {
    const [host, port, id] = itemsOf(member);
    return nodes.getOrInsert(String(id), { host: String(host), port: Number(port), id: String(id) });
  };
  const leaders = rows.map((row) => row.slice(2).map(toNode)[0]);
  return { leaders, nodes: [...nodes.values()] };
}
