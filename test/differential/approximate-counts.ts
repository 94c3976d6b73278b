/**
 * Compares the key counts of a table with `keyCount: Approximate` against its actual keys.
 * Also counts blind writes, which replace a record without reading it and so can make a count too high.
 */

import type { SlotSpace } from "../../node/engine/slot-space.ts";
import type { RespClient } from "../support/clients/resp-client.ts";
import type { LiveNode } from "../support/nodes/live-node.ts";
import { DATABASES } from "./round.ts";

export function listSpaces({ plane }: LiveNode): SlotSpace[] {
  return [...plane.executors.all()].flatMap(({ table, slot }) => plane.engine.slot(table, slot) ?? []);
}

/** Returns the number of the node's blind writes that no sweep has corrected the key counts for yet. */
export function countBlindWrites(node: LiveNode): number {
  return listSpaces(node).reduce((sum, { approximation }) => sum + (approximation?.blindCount ?? 0), 0);
}

/** Returns, for each database, by how much DBSIZE exceeds the number of keys that KEYS returns. */
export async function measureExcess(client: RespClient): Promise<number[]> {
  const commands = DATABASES.flatMap((database) => [["select", database], ["dbsize"], ["keys", "*"]]);
  const replies = await client.askAll(commands);
  return DATABASES.map((_, i) => Number(replies[3 * i + 1]) - (replies[3 * i + 2] as unknown[]).length);
}

/** Describes the first inexact key count on the leader or its follower. Returns undefined if all counts are exact. */
export async function findInexactCount(client: RespClient, holders: readonly LiveNode[]): Promise<string | undefined> {
  const excess = await measureExcess(client);
  if (excess.some((count) => count !== 0)) return `DBSIZE exceeds KEYS by ${excess}`;
  if (!`${await client.ask("info", "stats")}`.includes("key_counts_exact:1")) return "INFO has key_counts_exact:0";
  const [led, followed] = holders.map((node) =>
    listSpaces(node)
      .toSorted((a, b) => a.slot - b.slot)
      .map(({ databases, keyCount, hasExactCounts }) => (hasExactCounts ? (databases?.visibleCount ?? keyCount) : "?"))
      .join(),
  );
  return led === followed ? undefined : `the leader's slots count ${led}, and the follower's ${followed}`;
}
