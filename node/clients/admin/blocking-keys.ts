/** INFO's counts of the keys that this node's clients wait for, wherever those are led. */

import { awaitedKeys } from "../../calls/blocking/blocked.ts";
import type { Client } from "../client.ts";

/** The second count is of the keys whose deletion ends a wait, because a consumer group reads them. */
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
