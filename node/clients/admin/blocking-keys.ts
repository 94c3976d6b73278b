/** Counts the keys on which this node's clients are blocked, for INFO. Keys that other nodes lead are included. */

import { awaitedKeys } from "../../calls/blocking/blocked.ts";
import type { Client } from "../client.ts";

/**
 * Returns the INFO fields that count the keys on which clients are blocked.
 * `total_blocking_keys_on_nokey` counts only the keys of XREADGROUP, which is also unblocked when its key is deleted.
 */
export function countBlockingKeys(clients: Iterable<Pick<Client, "blocking">>) {
  const all = new Set<string>();
  const ofGroups = new Set<string>();
  for (const { blocking } of clients) {
    const blocked = blocking?.blockedCommand;
    if (blocked === undefined) continue;
    const { table, command, argv } = blocked;
    for (const key of awaitedKeys(blocked)) {
      const name = `${table.id} ${argv.database} ${key.toString("latin1")}`;
      all.add(name);
      if (command.isWrite && command.reading !== undefined) ofGroups.add(name);
    }
  }
  return { total_blocking_keys: all.size, total_blocking_keys_on_nokey: ofGroups.size };
}
