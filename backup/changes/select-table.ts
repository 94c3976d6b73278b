/** Finds the archived tables that have a given name. A table that was deleted and recreated is a different table with its own log. */

import { OperatingError } from "../../node/base/errors.ts";
import { type CatalogTable, nameSome, readCatalog, unknownTable } from "../archive/catalog.ts";
import { newestLogKeys } from "../archive/log-reader.ts";
import { parseStamp } from "../archive/names.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";

export interface TableName extends StoreCall {
  readonly table: string;
  readonly clusterId: string | undefined;
}

/**
 * The archived tables of this name, newest first. There is at least one.
 * @throws OperatingError TableNotInArchive, `WhichCluster` if several clusters have the name, or an error of the store.
 */
export async function findNamesakes(
  store: ObjectStore,
  { table: name, clusterId, signal }: TableName,
): Promise<readonly [CatalogTable, ...CatalogTable[]]> {
  const catalog = await readCatalog(store, { clusterId, signal });
  const tables = catalog.tables.filter(({ table }) => table.name === name);
  const clusterIds = new Set(tables.map(({ table }) => table.clusterId));
  if (clusterIds.size > 1) {
    const problem = `the archive ${store.label} has a table ${name} in several clusters (${nameSome([...clusterIds])})`;
    throw new OperatingError("WhichCluster", `${problem}: pass --cluster-id`);
  }
  const [newest, ...older] = await sortNamesakes(store, tables, { signal });
  if (newest === undefined) throw unknownTable(store, catalog, name);
  return [newest, ...older];
}

/** Sorts the tables that one cluster has had under one name, newest first. */
export async function sortNamesakes(
  store: ObjectStore,
  tables: readonly CatalogTable[],
  { signal }: StoreCall,
): Promise<CatalogTable[]> {
  // Sort by id, because newer tables have higher ids.
  // An id can be reused after the cluster's metadata was restored. The time of the newest log object then breaks the tie.
  const dated = await Array.fromAsync(tables, async (one) => {
    const isRepeated = tables.some((other) => other !== one && other.table.id === one.table.id);
    const [key = ""] = isRepeated ? await newestLogKeys(store, one.folder, { count: 1, signal }) : [];
    return { ...one, lastMs: parseStamp(key)?.timeMs ?? 0 };
  });
  return dated.sort((a, b) => b.table.id - a.table.id || b.lastMs - a.lastMs);
}
