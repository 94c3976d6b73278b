/** How much room the first keys of Range tables may take, so that a record fits a transaction and a topology stays small. Pure. */

import { listDeclared, measureUsers } from "../../../node/meta/table-users.ts";
import type { TopologyTable } from "../../../node/meta/topology.ts";
import type { ClusterState } from "./cluster-state.ts";
import { MAX_DECLARED_BYTES, type UsersFault } from "./table-users.ts";

/** Of all tables. Every node writes them to its disk in each epoch. */
export const MAX_FIRST_KEYS_BYTES = 2 * 1024 * 1024;

/** As JSON: each has two quotes and a comma. */
function measureFirstKeys({ firstKeys = [] }: TopologyTable): number {
  return firstKeys.reduce((sum, key) => sum + key.length + 3, 0);
}

function kibibytes(bytes: number): string {
  return `${Math.ceil(bytes / 1024)} KiB`;
}

/** Why the metadata cannot hold `table`, which is new or replaces the one of its id. */
export function findRangeSizeFault(state: ClusterState, table: TopologyTable): UsersFault | undefined {
  if (table.firstKeys === undefined) return undefined;
  const sizeBytes = measureFirstKeys(table);
  // The first keys share the room that a record has for two copies of the declared users.
  const usersRoomBytes = MAX_DECLARED_BYTES - sizeBytes / 2;
  if (measureUsers(listDeclared(table.users)) > usersRoomBytes) {
    const message = `spec.users may take ${Math.floor(usersRoomBytes / 1024)} KiB beside this table's splitKeys: remove users, or shorten their rules`;
    return { code: "NotSupported", message, path: "spec.users" };
  }
  if (state.tables.has(table.id)) return undefined;
  const takenBytes = state.tables.values().reduce((sum, record) => sum + measureFirstKeys(record.table), 0);
  if (takenBytes + sizeBytes <= MAX_FIRST_KEYS_BYTES) return undefined;
  const message =
    `spec.splitKeys take ${kibibytes(sizeBytes)} in the topology, those of the other tables ${kibibytes(takenBytes)}, ` +
    `and the limit for all is ${kibibytes(MAX_FIRST_KEYS_BYTES)}: use fewer or shorter keys`;
  return { code: "NotSupported", message, path: "spec.splitKeys" };
}
