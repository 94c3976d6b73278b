/**
 * `pika backup list`: prints an archive's tables, windows and named backups.
 * It reads only a few objects of each table, and does not verify that the objects for a restore exist.
 */

import { formatBytes } from "../../node/base/text/format-bytes.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import type { ArchiveQuery } from "../../operator/cli/backup/backup-verbs.ts";
import type { Output } from "../../operator/cli/output.ts";
import { type CatalogTable, readNewestLog } from "../archive/catalog.ts";
import { SMALL_READS } from "../archive/documents.ts";
import type { LogHeader } from "../archive/objects.ts";
import { readAhead } from "../archive/read-ahead.ts";
import { describeLayout, readLayout, type TableLayout } from "../archive/table-layout.ts";
import { problemOf } from "../archive/verify-table.ts";
import { openStore } from "../store/open-store.ts";
import { type ArchiveVerbDeps, readContents, spansAsText } from "./archive-contents.ts";

interface ListedTable extends TableLayout {
  readonly name: string;
  readonly id: number;
  readonly slots: number;
  readonly folder: string;
  readonly windows: ReturnType<typeof spansAsText>;
  /**
   * A summary of the slots' newest base copies: their total sizes, and the earliest of their times.
   * Absent until every slot has a copy.
   */
  readonly baseCopy?: { readonly time: string; readonly sizeBytes: number; readonly storedBytes: number };
  /** The uncompressed size of the log since the newest round of base copies began. */
  readonly logBytes: number;
}

interface ListedCluster {
  readonly clusterId: string;
  readonly tables: readonly ListedTable[];
  readonly backups: readonly { name: string; time: string; sizeBytes: number; tables: string[] }[];
}

function describeTable({ folder, table }: CatalogTable, header: LogHeader | undefined): ListedTable {
  const { name, id, slots } = table;
  const listed = {
    name,
    id,
    slots,
    ...readLayout(table),
    folder,
    windows: spansAsText(header?.windows ?? []),
    logBytes: header?.logBytes ?? 0,
  };
  const bases = header?.slots.map(({ base }) => base) ?? [];
  if (bases.length === 0 || bases.some(({ timeMs }) => timeMs === 0)) return listed;
  const baseCopy = {
    time: formatTime(Math.min(...bases.map(({ timeMs }) => timeMs))),
    sizeBytes: bases.reduce((sum, base) => sum + base.sizeBytes, 0),
    storedBytes: bases.reduce((sum, base) => sum + base.storedBytes, 0),
  };
  return { ...listed, baseCopy };
}

/** A table has a row for each of its windows. */
function rowsOf({ name, id, slots, windows, baseCopy, logBytes }: ListedTable): string[][] {
  const [first = { from: "-", until: "-" }, ...later] = windows;
  const sizes = baseCopy === undefined ? ["-", "-"] : [baseCopy.sizeBytes, baseCopy.storedBytes].map(formatBytes);
  return [
    [name, String(id), String(slots), first.from, first.until, baseCopy?.time ?? "-", ...sizes, formatBytes(logBytes)],
    ...later.map(({ from, until }) => ["", "", "", from, until]),
  ];
}

function printCluster(output: Output, { clusterId, tables, backups }: ListedCluster): void {
  output.line(`Cluster ${clusterId}`);
  const headings = [
    "TABLE",
    "ID",
    "SLOTS",
    "RESTORABLE FROM",
    "UNTIL",
    "LAST BASE COPY",
    "DATA",
    "STORED",
    "LOG SINCE",
  ];
  output.table(headings, tables.flatMap(rowsOf));
  const layouts = tables.flatMap((table) => {
    const layout = describeLayout(table);
    return layout === undefined ? [] : [`Table ${table.name} (id ${table.id}): ${layout}`];
  });
  for (const line of layouts.length === 0 ? [] : ["", ...layouts]) output.line(line);
  if (backups.length === 0) return;
  output.line();
  output.table(
    ["BACKUP", "TIME", "STORED", "TABLES"],
    backups.map(({ name, time, sizeBytes, tables: names }) => [name, time, formatBytes(sizeBytes), names.join(",")]),
  );
}

export async function listBackups(query: ArchiveQuery, deps: ArchiveVerbDeps): Promise<void> {
  const { output, signal } = deps;
  const store = await openStore(query.location, deps);
  try {
    const contents = await readContents(store, query, { signal });
    const problems = [...contents.problems];
    const readTable = async (table: CatalogTable) => {
      const { log, damage } = await readNewestLog(store, table.folder, { signal });
      problems.push(...damage.map(problemOf));
      return describeTable(table, log?.header);
    };
    const clusters: ListedCluster[] = await Array.fromAsync(
      contents.clusters,
      async ({ clusterId, tables, backups }) => ({
        clusterId,
        tables: await Array.fromAsync(readAhead(tables, SMALL_READS, readTable)),
        backups: backups.map(({ name, timeMs, sizeBytes, tables: saved }) => {
          return { name, time: formatTime(timeMs), sizeBytes, tables: saved.map((table) => table.name) };
        }),
      }),
    );
    if (query.isJson) return output.line(JSON.stringify({ url: store.label, clusters, problems }, null, 2));
    if (clusters.length + problems.length === 0) output.line(`The archive ${store.label} has no tables.`);
    for (const [at, cluster] of clusters.entries()) {
      if (at > 0) output.line();
      printCluster(output, cluster);
    }
    for (const { key, problem } of problems)
      output.line(`Warning: cannot read ${key}: ${problem}. Run 'pika backup verify'.`);
  } finally {
    store.close();
  }
}
