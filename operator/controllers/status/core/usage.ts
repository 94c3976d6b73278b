/**
 * Computes the storage usage that a status reports. Metrics have the exact figures. Pure.
 * To limit status writes, the figures are rounded to two significant digits and updated at most every 20 seconds.
 * As an exception, an empty table that gets data is updated at once.
 * So an idle table causes no status writes, and a busy table up to three a minute.
 * A table that is repeatedly emptied can cause six.
 * The time of the last update is stored in the status, so the operator needs no state of its own.
 */

import { formatBytes } from "../../../../node/base/text/format-bytes.ts";
import type { NodeReply, TableReply } from "../../../../node/meta/api/manager-api.ts";

/**
 * The minimum time between two updates of the usage figures.
 * Heartbeats and polls add some delay, so a change can take 30 s to appear.
 */
const MIN_INTERVAL_MS = 20_000;
/**
 * Keeps a rounded figure from flapping. It changes only once the exact value is this fraction of a rounding step away.
 * For example, a reported 1200 (step 100) becomes 1300 at 1260, not at 1250.
 */
const MIN_CHANGE = 0.6;

/** The usage figures in a status, and when they last changed. */
export interface Usage<T extends Readonly<Record<string, number>>> {
  readonly values: T;
  /** RFC 3339, whole seconds. */
  readonly time: string;
}

/**
 * Rounds to two significant digits.
 * @param exact a non-negative integer.
 * @param reported the previously reported value, which is kept if `exact` is close to it.
 */
function roundUsage(exact: number, reported = Number.NaN): number {
  if (exact < 100) return Math.round(exact);
  const step = 10 ** (Math.floor(Math.log10(exact)) - 1);
  return Math.abs(exact - reported) < MIN_CHANGE * step ? reported : Math.round(exact / step) * step;
}

/**
 * Returns the usage to write to the status.
 * @param exact the current figures. If undefined, the previous usage is kept.
 */
export function settleUsage<T extends Readonly<Record<string, number>>>(
  before: Usage<T> | undefined,
  exact: T | undefined,
  nowMs: number,
): Usage<T> | undefined {
  if (exact === undefined) return before;
  const round = ([name, value]: [string, number]) => [name, roundUsage(value, before?.values[name])];
  const values = Object.fromEntries(Object.entries(exact).map(round)) as T;
  if (before) {
    const changed = Object.keys(values).filter((name) => values[name] !== before.values[name]);
    const isFirst = changed.some((name) => before.values[name] === 0);
    // A timestamp in the future comes from a wrong clock, and must not delay the update.
    const sinceMs = nowMs - Date.parse(before.time);
    if (changed.length === 0 || (!isFirst && sinceMs >= 0 && sinceMs < MIN_INTERVAL_MS)) return before;
  }
  return { values, time: `${new Date(nowMs).toISOString().slice(0, 19)}Z` };
}

/** Formats a size for a column of `kubectl get`, such as `1.2GiB`. The text has no space, because scripts split columns at spaces. */
export function sizeText(roundedBytes: number): string {
  return formatBytes(roundedBytes).replace(" ", "");
}

/** Returns the total size of the nodes' data on disk, or undefined until every node has reported its size. */
export function diskBytesOf(nodes: readonly NodeReply[]): number | undefined {
  const members = nodes.filter(({ state }) => state !== "retired");
  if (members.length === 0 || members.some(({ load }) => (load?.diskBytes ?? 0) === 0)) return undefined;
  return members.reduce((sum, { load }) => sum + (load?.diskBytes ?? 0), 0);
}

/** Returns a table's key count and size, or undefined until the leaders of all its slots have reported. */
export function tableUsageOf(
  table: TableReply | undefined,
  nodes: readonly NodeReply[],
): { readonly keys: number; readonly bytes: number } | undefined {
  if (!table || table.isCountPartial || table.slots.withLeader < table.slots.total) return undefined;
  if (nodes.some(({ leads, load }) => leads > 0 && load === null)) return undefined;
  return { keys: table.keys, bytes: table.bytes };
}
