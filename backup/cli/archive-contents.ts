/** Reads the tables and named backups that a query selects, for `pika backup list` and `pika backup verify`. */

import type { Clock } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import type { ArchiveQuery } from "../../operator/cli/backup/backup-verbs.ts";
import type { Output } from "../../operator/cli/output.ts";
import { type CatalogTable, readCatalog, unknownTable } from "../archive/catalog.ts";
import type { Spans } from "../archive/core/spans.ts";
import { listNamedBackupKeys, orDamage, readNamedBackup, SMALL_READS } from "../archive/documents.ts";
import type { NamedBackup } from "../archive/objects.ts";
import { readAhead } from "../archive/read-ahead.ts";
import { type ArchiveProblem, problemOf } from "../archive/verify-table.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";

export interface ArchiveVerbDeps extends StoreCall {
  readonly clock: Clock;
  readonly output: Output;
}

export interface ClusterContents {
  readonly clusterId: string;
  /** Sorted by name, then by id. */
  readonly tables: readonly CatalogTable[];
  /** Oldest first. */
  readonly backups: readonly NamedBackup[];
}

export interface ArchiveContents {
  readonly clusters: readonly ClusterContents[];
  /** The JSON documents that cannot be read, including those of tables that the query does not select. */
  readonly problems: readonly ArchiveProblem[];
}

/** @throws OperatingError TableNotInArchive if the query names a table or cluster that is not there. */
export async function readContents(store: ObjectStore, query: ArchiveQuery, call: StoreCall): Promise<ArchiveContents> {
  const catalog = await readCatalog(store, { ...call, clusterId: query.clusterId });
  const isWanted = ({ name }: { readonly name: string }) => query.table === undefined || name === query.table;
  const selected = catalog.tables
    .filter(({ table }) => isWanted(table))
    .sort((a, b) => a.table.name.localeCompare(b.table.name, "en") || a.table.id - b.table.id);
  if (query.table !== undefined && selected.length === 0) throw unknownTable(store, catalog, query.table);
  const problems = catalog.damage.map(problemOf);
  const clusters: ClusterContents[] = [];
  for (const clusterId of catalog.clusterIds) {
    const keys = await listNamedBackupKeys(store, clusterId, call);
    const backups: NamedBackup[] = [];
    for await (const backup of readAhead(keys, SMALL_READS, (key) => orDamage(readNamedBackup(store, key, call)))) {
      if (backup instanceof OperatingError) problems.push(problemOf(backup));
      else if (backup?.tables.some(isWanted)) backups.push({ ...backup, tables: backup.tables.filter(isWanted) });
    }
    const tables = selected.filter(({ table }) => table.clusterId === clusterId);
    if (tables.length + backups.length > 0)
      clusters.push({ clusterId, tables, backups: backups.sort((a, b) => a.timeMs - b.timeMs) });
  }
  return { clusters, problems };
}

/** Formats spans for JSON output, in the time format that `--time` accepts. */
export function spansAsText(spans: Spans): { readonly from: string; readonly until: string }[] {
  return spans.map(({ fromMs, untilMs }) => ({ from: formatTime(fromMs), until: formatTime(untilMs) }));
}
