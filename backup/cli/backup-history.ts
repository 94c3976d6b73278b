/** `pika backup history`: when a table was flushed or swapped, and when keys were written or deleted. */

import { every } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import { escapeBytes } from "../../node/base/text/escape-bytes.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { andMore } from "../../node/base/text/list-some.ts";
import { resolveTime } from "../../node/base/text/typed-time.ts";
import type { HistoryQuery } from "../../operator/cli/backup/history-verb.ts";
import type { Output } from "../../operator/cli/output.ts";
import { type CatalogTable, readCatalog, unknownTable } from "../archive/catalog.ts";
import { covers, formatSpans, type Spans } from "../archive/core/spans.ts";
import { problemOf } from "../archive/verify-table.ts";
import { type HistoryItem, timeOf } from "../changes/core/history.ts";
import { readHistory, type TableHistory } from "../changes/read-history.ts";
import { openStore } from "../store/open-store.ts";
import { type ArchiveVerbDeps, spansAsText } from "./archive-contents.ts";

const PROGRESS_MS = 5000;
const SHOWN_KEYS = 3;
const SHOWN_KEY_BYTES = 100;
const LOST_NOTES = { none: "", part: "partly lost in a failover", all: "lost in a failover" };

interface FoundHistory extends Pick<CatalogTable, "table"> {
  readonly history: TableHistory;
}

interface ListedChange {
  readonly time: string;
  /** The moment just before the change, for `pika restore --time`. */
  readonly before: string;
  readonly isRestorable: boolean;
  readonly effect: HistoryItem["change"]["effect"];
  readonly command: string;
  /** Empty means all databases. */
  readonly databases: readonly number[];
  /** The first few keys, escaped by `escapeBytes`. */
  readonly keys: readonly string[];
  readonly keyCount: number;
  readonly lost: keyof typeof LOST_NOTES;
}

function describeItem(item: HistoryItem, windows: Spans): ListedChange {
  const { change, parts } = item;
  const timeMs = timeOf(item);
  const lostCount = parts.filter(({ isLost }) => isLost).length;
  return {
    time: formatTime(timeMs),
    before: formatTime(timeMs - 1),
    isRestorable: covers(windows, timeMs - 1),
    effect: change.effect,
    command: change.command.toUpperCase().replace("|", " "),
    ...("keys" in change
      ? { databases: [change.database], keys: change.keys.map(escapeBytes), keyCount: change.keyCount }
      : { databases: change.databases, keys: [], keyCount: 0 }),
    lost: lostCount === 0 ? "none" : lostCount < parts.length ? "part" : "all",
  };
}

function quoteKey(key: Buffer): string {
  const text = escapeBytes(key.subarray(0, SHOWN_KEY_BYTES)).replaceAll('"', '\\"');
  return `"${text}"${key.length > SHOWN_KEY_BYTES ? "…" : ""}`;
}

function rowOf(item: HistoryItem, windows: Spans): string[] {
  const { time, before, isRestorable, effect, command, databases, keyCount, lost } = describeItem(item, windows);
  const keys = "keys" in item.change ? item.change.keys.slice(0, SHOWN_KEYS).map(quoteKey) : [];
  const details = [...keys, ...andMore(keyCount - keys.length), ...(lost === "none" ? [] : [`(${LOST_NOTES[lost]})`])];
  return [
    time,
    isRestorable ? before : "not restorable",
    effect,
    command,
    databases.join(",") || "all",
    details.join(" "),
  ];
}

function printHistory(output: Output, { table, history }: FoundHistory, query: HistoryQuery): void {
  const { span, windows, items, omissions, gaps, problems } = history;
  const restorable = windows.length === 0 ? "no moment can be restored yet" : `the archive has ${formatSpans(windows)}`;
  const read = span === undefined ? `nothing in that time; ${restorable}` : formatSpans([span]);
  output.line(`Table ${table.name} (id ${table.id}) of cluster ${table.clusterId}: ${read}`);
  if (items.length > 0) {
    const headings = ["TIME", "STATE BEFORE (--time)", "EFFECT", "COMMAND", "DB", "KEYS"];
    output.table(
      headings,
      items.map((item) => rowOf(item, windows)),
    );
  } else if (span !== undefined) {
    const ofKeys = `, and no matching key was ${query.isDeletesOnly ? "deleted" : "written or deleted"}`;
    const hint = ". Pass --match PATTERN to list the changes of keys";
    output.line(`No flush or swap was found${query.match === undefined && !query.isDeletesOnly ? hint : ofKeys}.`);
  }
  for (const { count, ...omitted } of omissions) {
    const remedy = "Narrow --since, --until or --match, or raise --limit.";
    output.line(`Not shown: ${countOf(count, "change")} from ${formatSpans([omitted])}. ${remedy}`);
  }
  for (const gap of gaps)
    output.line(`Warning: the archive has a gap from ${formatSpans([gap])}. Changes of that time may be missing.`);
  for (const { key, problem } of problems) output.line(`Warning: cannot read ${key}: ${problem}.`);
  if (history.isDamaged) output.line("Objects are missing or damaged. Run 'pika backup verify'.");
}

function toJson({ table, history }: FoundHistory): object {
  const { span, windows, items, omissions, gaps, problems } = history;
  return {
    clusterId: table.clusterId,
    name: table.name,
    id: table.id,
    ...(span && spansAsText([span])[0]),
    changes: items.map((item) => describeItem(item, windows)),
    omitted: omissions.map(({ count, ...omitted }) => ({ count, ...spansAsText([omitted])[0] })),
    gaps: spansAsText(gaps),
    problems,
  };
}

/** Prints a separate history for each archived table of this name. Returns false if needed objects are missing or damaged. */
export async function showHistory(query: HistoryQuery, deps: ArchiveVerbDeps): Promise<boolean> {
  const { clock, output, signal } = deps;
  const [sinceMs, untilMs] = [query.since, query.until].map((time) => time && resolveTime(time, clock.wallMs()));
  if (sinceMs !== undefined && sinceMs > (untilMs ?? sinceMs)) {
    const times = `--since (${formatTime(sinceMs)}) is after --until (${formatTime(untilMs ?? 0)})`;
    throw new OperatingError("InvalidOption", `${times}: swap them`);
  }
  const pattern = query.match ?? (query.isDeletesOnly ? "*" : undefined);
  const match = pattern === undefined ? undefined : Buffer.from(pattern);
  const store = await openStore(query.location, deps);
  let readMs = 0;
  const onProgress = (timeMs: number) => {
    readMs = timeMs;
  };
  const ticker = every(clock, PROGRESS_MS, () => {
    if (!query.isJson && readMs > 0) output.status(`reading the log: at ${formatTime(readMs)}`);
  });
  try {
    const catalog = await readCatalog(store, { signal, clusterId: query.clusterId });
    const tables = catalog.tables.filter(({ table }) => table.name === query.table);
    if (tables.length === 0) throw unknownTable(store, catalog, query.table);
    const found = await Array.fromAsync(tables, async (one) => {
      const request = { ...query, folder: one.folder, match, sinceMs, untilMs, onProgress };
      return { table: one.table, history: await readHistory(store, request, { signal }) };
    });
    found.sort((a, b) => (a.history.windows[0]?.fromMs ?? 0) - (b.history.windows[0]?.fromMs ?? 0));
    output.status("");
    const problems = catalog.damage.map(problemOf);
    if (query.isJson) {
      const listed = found.map(toJson);
      output.line(JSON.stringify({ url: store.label, tables: listed, problems }, null, 2));
    } else {
      for (const [at, one] of found.entries()) {
        if (at > 0) output.line();
        printHistory(output, one, query);
      }
      for (const { key, problem } of problems) output.line(`Warning: cannot read ${key}: ${problem}.`);
    }
    return found.every(({ history }) => !history.isDamaged);
  } finally {
    ticker.cancel();
    output.status("");
    store.close();
  }
}
