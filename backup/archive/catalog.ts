/**
 * Finds the tables of an archive, and the restorable moments of each.
 * A damaged object of one table does not hide the other tables.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { listSome } from "../../node/base/text/list-some.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { listClusters, listTableFolders, missingObject, orDamage, readTable, SMALL_READS } from "./documents.ts";
import { type EndSearch, listLogs, listLogsBackwards, readLogHeader } from "./log-reader.ts";
import { tableKey } from "./names.ts";
import type { ArchivedTable, LogHeader } from "./objects.ts";
import { readAhead } from "./read-ahead.ts";

const MAX_DAMAGED_NEWEST = 100;
const MAX_NAMED = 20;

export interface CatalogTable {
  readonly folder: string;
  readonly table: ArchivedTable;
}

export interface Catalog {
  readonly clusterIds: readonly string[];
  readonly tables: readonly CatalogTable[];
  /** One error for each table.json that is missing or damaged. */
  readonly damage: readonly OperatingError[];
}

export interface NewestLog {
  /** The newest log object with a readable header. Its windows are those of the table. */
  readonly log: { readonly key: string; readonly header: LogHeader } | undefined;
  /** One error for each damaged log object that is newer than `log`. */
  readonly damage: readonly OperatingError[];
}

/** Formats a list of names for a message. Only the first few are shown. */
export function nameSome(names: readonly string[], separator = ", "): string {
  return listSome([...new Set(names)], { max: MAX_NAMED, separator });
}

async function readEntry(store: ObjectStore, folder: string, call: StoreCall): Promise<CatalogTable | undefined> {
  const table = await readTable(store, folder, call);
  if (table !== undefined) return { folder, table };
  // Retention deletes table.json after the log. So a missing table.json is damage only if log objects remain.
  for await (const _ of listLogs(store, folder, { ...call, pageSize: 1 })) throw missingObject(tableKey(folder));
  return undefined;
}

/** @throws OperatingError TableNotInArchive if `clusterId` is given and the archive does not have that cluster. */
export async function readCatalog(
  store: ObjectStore,
  { clusterId, signal }: StoreCall & { readonly clusterId?: string | undefined },
): Promise<Catalog> {
  const all = await listClusters(store, { signal });
  if (clusterId !== undefined && !all.includes(clusterId)) {
    const others = all.length === 0 ? "it is empty, so check its URL" : `its clusters are ${nameSome(all)}`;
    throw new OperatingError("TableNotInArchive", `the archive ${store.label} has no cluster ${clusterId}; ${others}`);
  }
  const clusterIds = clusterId === undefined ? all : [clusterId];
  const folders = await Array.fromAsync(
    readAhead(clusterIds, SMALL_READS, (id) => listTableFolders(store, id, { signal })),
  );
  const entries = await Array.fromAsync(
    readAhead(folders.flat(), SMALL_READS, (folder) => orDamage(readEntry(store, folder, { signal }))),
  );
  return {
    clusterIds,
    tables: entries.flatMap((entry) => (entry instanceof OperatingError ? [] : (entry ?? []))),
    damage: entries.filter((entry) => entry instanceof OperatingError),
  };
}

/** The error for a table name that the catalog does not have. */
export function unknownTable(store: ObjectStore, catalog: Catalog, name: string): OperatingError {
  const [damage] = catalog.damage;
  const problem = `the archive ${store.label} has no table ${JSON.stringify(name)}`;
  if (damage !== undefined) return new OperatingError(damage.code, `${problem} that can be read: ${damage.message}`);
  const names = catalog.tables.map(({ table }) => table.name).sort();
  const others = names.length === 0 ? "it is empty, so check its URL" : `its tables are ${nameSome(names)}`;
  return new OperatingError("TableNotInArchive", `${problem}; ${others}`);
}

export async function readNewestLog(store: ObjectStore, folder: string, call?: EndSearch): Promise<NewestLog> {
  const damage: OperatingError[] = [];
  for await (const { key } of listLogsBackwards(store, folder, call)) {
    const header = await orDamage(readLogHeader(store, key, call));
    if (header instanceof OperatingError) damage.push(header);
    else if (header !== undefined) return { log: { key, header }, damage };
    if (damage.length === MAX_DAMAGED_NEWEST) break;
  }
  return { log: undefined, damage };
}
