/** `pika backup verify`: reads an archive, names what is missing or damaged, and says which moments can be restored. */

import { messageOf, OperatingError } from "../../node/base/errors.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import { formatBytes } from "../../node/base/text/format-bytes.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import type { TableBackup } from "../../node/meta/api/backup-api.ts";
import type { VerifyQuery, VerifyResult } from "../../operator/cli/backup/backup-verbs.ts";
import type { Output } from "../../operator/cli/output.ts";
import type { CatalogTable } from "../archive/catalog.ts";
import { formatSpans, type Spans, subtract, unite } from "../archive/core/spans.ts";
import { findCoveringLog } from "../archive/moments.ts";
import { logFolder, tableKey } from "../archive/names.ts";
import { describeLayout, readLayout } from "../archive/table-layout.ts";
import { type ArchiveProblem, type TableVerdict, verifyTable } from "../archive/verify-table.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { openStore } from "../store/open-store.ts";
import { type ArchiveContents, type ArchiveVerbDeps, readContents, spansAsText } from "./archive-contents.ts";

const PROGRESS_INTERVAL_MS = 5000;

interface VerifiedTable extends CatalogTable, TableVerdict {
  readonly end: EndCheck;
}

/**
 * Whether the table's newest log object was compared with what its cluster has archived.
 * - `former`: the cluster no longer archives the table, so nobody knows where its log should end.
 * - `unchecked`: a cluster may know that, but has not said it.
 */
type EndCheck = { readonly kind: "checked" | "former" } | { readonly kind: "unchecked"; readonly reason: string };

/** Returns the catalog's problems, plus one for each table that a named backup needs but the archive lacks. */
function documentProblems({ clusters, problems }: ArchiveContents): ArchiveProblem[] {
  const found = new Map(problems.map((problem) => [problem.key, problem]));
  for (const { tables, backups } of clusters) {
    for (const { name, tables: saved } of backups) {
      const keys = saved
        .filter(({ folder }) => !tables.some((one) => one.folder === folder))
        .map(({ folder }) => tableKey(folder));
      for (const key of keys)
        if (!found.has(key)) found.set(key, { key, problem: `it is missing, and the backup ${name} needs it` });
    }
  }
  return [...found.values()];
}

/** The tables that a cluster says it has archived here. */
interface Promised {
  readonly clusterId: string;
  readonly tables: readonly TableBackup[];
}

/**
 * Asks the cluster which tables and windows it has archived. If there is no usable answer, returns the reason as a string.
 * Call this before reading the archive. Otherwise objects stored in between would be reported as missing.
 */
async function askCluster(store: ObjectStore, query: VerifyQuery): Promise<Promised | string> {
  if (query.readStatus === undefined) return "no cluster was asked; name its managers with --manager";
  try {
    const { clusterId, backup } = await query.readStatus();
    if (backup?.url === undefined) return "the cluster has no report from an archiver";
    if (backup.url !== store.label) return `the cluster archives to ${backup.url}`;
    if (clusterId !== (query.clusterId ?? clusterId)) return `the cluster that was asked has the id ${clusterId}`;
    const isWanted = ({ name }: TableBackup) => name === (query.table ?? name);
    return { clusterId, tables: backup.tables.filter(isWanted) };
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error;
    return messageOf(error);
  }
}

function isSameTable({ clusterId }: Promised, promised: TableBackup, { table }: CatalogTable): boolean {
  return table.clusterId === clusterId && table.id === promised.id && table.name === promised.name;
}

/** Returns a problem for each table that the cluster reports as archived but that is not in the archive. */
function absentTables(promised: Promised, { clusters }: ArchiveContents): ArchiveProblem[] {
  const found = clusters.flatMap(({ tables }) => tables);
  return promised.tables
    .filter((table) => table.windows.length > 0 && !found.some((one) => isSameTable(promised, table, one)))
    .map(({ id, name }) => ({
      key: `${promised.clusterId}/ (table id ${id})`,
      problem: `the cluster has archived the table ${name}, and the archive does not have it`,
    }));
}

function judgeEnd(answer: Promised | string, archived: CatalogTable & TableVerdict): EndCheck {
  if (typeof answer === "string") return { kind: "unchecked", reason: answer };
  const { clusterId, name } = archived.table;
  if (clusterId !== answer.clusterId) {
    const remedy = `ask its managers with --manager, or leave it out with --cluster-id ${answer.clusterId}`;
    return { kind: "unchecked", reason: `the archive also has the cluster ${clusterId}; ${remedy}` };
  }
  const promised = answer.tables.find((one) => isSameTable(answer, one, archived));
  if (promised === undefined) return { kind: "former" };
  const awaitsFirstCopy = archived.restorable.length === 0 && promised.problem === undefined;
  if (promised.windows.length > 0 || awaitsFirstCopy) return { kind: "checked" };
  return { kind: "unchecked", reason: `the archiver has not reported a window of table ${name}; see 'pika status'` };
}

/**
 * Adds a problem to the result if the archive ends before the windows that the cluster reports.
 * The archive alone cannot show that its newest log objects are lost.
 */
async function withLostEnd(
  store: ObjectStore,
  { verified, windows, signal }: StoreCall & { readonly verified: VerifiedTable; readonly windows: Spans },
): Promise<VerifiedTable> {
  const { folder, restorable, lost, problems, problemCount } = verified;
  const endMs = unite(restorable, lost).at(-1)?.untilMs ?? -1;
  const timeMs = windows.at(-1)?.untilMs ?? -1;
  // Check the older log objects too before reporting a loss.
  // If two archivers run, the newest object may be from the one that lags.
  if (timeMs <= endMs || (await findCoveringLog(store, { folder, timeMs }, { signal })) !== undefined) return verified;
  const problem = `the newest log objects are missing: the cluster has archived up to ${formatTime(timeMs)}`;
  return {
    ...verified,
    lost: unite(lost, subtract(windows, [{ fromMs: 0, untilMs: endMs }])),
    problems: [...problems, { key: logFolder(folder), problem }],
    problemCount: problemCount + 1,
  };
}

function resultOf({ problemCount, lost, backups, end }: VerifiedTable): VerifyResult {
  if (problemCount > 0 || lost.length > 0 || backups.some(({ isRestorable }) => !isRestorable)) return "damaged";
  return end.kind === "unchecked" ? "unknown" : "intact";
}

/** The words for each result, and the value of `isIntact` in the JSON output. */
const RESULTS = {
  intact: { isIntact: true, ofTable: "intact", ofArchive: "The archive is intact." },
  damaged: { isIntact: false, ofTable: "DAMAGED", ofArchive: "The archive is damaged." },
  unknown: {
    isIntact: null,
    ofTable: "no damage found",
    ofArchive: "No damage was found, but the check is incomplete.",
  },
} as const satisfies Record<VerifyResult, object>;

function printTable(output: Output, verified: VerifiedTable): void {
  const { table, restorable, lost, backups, problems, problemCount } = verified;
  output.line(
    `Table ${table.name} (cluster ${table.clusterId}, id ${table.id}): ${RESULTS[resultOf(verified)].ofTable}`,
  );
  const layout = describeLayout(readLayout(table));
  if (layout !== undefined) output.line(`  ${layout}`);
  for (const { key, problem } of problems) output.line(`  ${key}: ${problem}`);
  if (problemCount > problems.length) output.line(`  and ${countOf(problemCount - problems.length, "more problem")}`);
  output.line(`  restorable: ${formatSpans(restorable) || "no moment"}`);
  if (verified.end.kind === "former")
    output.line("  no longer archived, so the cluster cannot confirm the last moment");
  if (lost.length > 0) output.line(`  NOT restorable: ${formatSpans(lost)}`);
  for (const { name, timeMs, isRestorable } of backups) {
    output.line(`  backup ${name} (${formatTime(timeMs)}): ${isRestorable ? "restorable" : "NOT restorable"}`);
  }
}

function asJson(verified: VerifiedTable): object {
  const { table, folder, problems, problemCount } = verified;
  return {
    clusterId: table.clusterId,
    name: table.name,
    id: table.id,
    ...readLayout(table),
    folder,
    isIntact: RESULTS[resultOf(verified)].isIntact,
    isEndChecked: verified.end.kind === "checked",
    restorable: spansAsText(verified.restorable),
    lost: spansAsText(verified.lost),
    backups: verified.backups.map(({ name, timeMs, isRestorable }) => ({
      name,
      time: formatTime(timeMs),
      isRestorable,
    })),
    problems,
    problemCount,
  };
}

/**
 * Verifies the archive, and prints what it has found and what it could not check.
 * @throws OperatingError TableNotInArchive for an empty archive, since a wrong URL must not pass as a good backup.
 */
export async function verifyBackups(query: VerifyQuery, deps: ArchiveVerbDeps): Promise<VerifyResult> {
  const { output, signal, clock } = deps;
  const store = await openStore(query.location, deps);
  const read = { objectCount: 0, sizeBytes: 0 };
  const describeRead = () => `${countOf(read.objectCount, "object")} (${formatBytes(read.sizeBytes)})`;
  let shownMs = clock.monotonicMs();
  const onRead = (sizeBytes: number): void => {
    read.objectCount++;
    read.sizeBytes += sizeBytes;
    if (query.isJson || clock.monotonicMs() - shownMs < PROGRESS_INTERVAL_MS) return;
    shownMs = clock.monotonicMs();
    output.status(`Read ${describeRead()} so far`);
  };
  try {
    const answer = await askCluster(store, query);
    const promised = typeof answer === "string" ? { clusterId: "", tables: [] } : answer;
    const contents = await readContents(store, query, { signal });
    const problems = [...documentProblems(contents), ...absentTables(promised, contents)];
    if (contents.clusters.length + problems.length === 0) {
      throw new OperatingError("TableNotInArchive", `the archive ${store.label} has no tables; check its URL`);
    }
    const tables: VerifiedTable[] = [];
    for (const { tables: ofCluster, backups } of contents.clusters) {
      for (const table of ofCluster) {
        const found = { ...table, ...(await verifyTable(store, { ...table, backups, signal, onRead })) };
        const windows = promised.tables.find((one) => isSameTable(promised, one, table))?.windows ?? [];
        const end = judgeEnd(answer, found);
        const verified = await withLostEnd(store, { verified: { ...found, end }, windows, signal });
        tables.push(verified);
        if (!query.isJson) printTable(output, verified);
      }
    }
    const reasons = new Set(tables.flatMap(({ end }) => (end.kind === "unchecked" ? end.reason : [])));
    if (typeof answer === "string") reasons.add(answer);
    const notChecked = [...reasons].map((reason) => `whether the newest log objects are missing, because ${reason}`);
    const isEndChecked = notChecked.length === 0;
    const isDamaged = problems.length > 0 || tables.some((table) => resultOf(table) === "damaged");
    const result = isDamaged ? "damaged" : isEndChecked ? "intact" : "unknown";
    const { isIntact, ofArchive } = RESULTS[result];
    if (query.isJson) {
      const summary = { url: store.label, isIntact, isEndChecked, notChecked, ...read };
      output.line(JSON.stringify({ ...summary, tables: tables.map(asJson), problems }, null, 2));
      return result;
    }
    for (const { key, problem } of problems) output.line(`${key}: ${problem}`);
    for (const text of notChecked) output.line(`Not checked: ${text}.`);
    output.line(`Read ${describeRead()}. ${ofArchive}`);
    return result;
  } finally {
    output.status("");
    store.close();
  }
}
