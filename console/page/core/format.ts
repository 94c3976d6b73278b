/** Formats figures and times for display. An unknown figure is shown as a dash, never as zero. */

import { pluralize } from "../../../node/base/text/count-of.ts";
import { formatBytes as formatKnownBytes } from "../../../node/base/text/format-bytes.ts";
import { formatShare as formatKnownShare } from "../../../node/base/text/format-share.ts";

const UNKNOWN = "–";
/** The text for an unknown figure, where there is room for more than a dash. */
export const NOT_REPORTED = "Not reported";
const WHOLE = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });
const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DAY = new Intl.DateTimeFormat("en-GB", { weekday: "long", day: "numeric", month: "long", year: "numeric" });
const DATE = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });

function threeDigits(value: number): string {
  return `${Number(value.toPrecision(3))}`;
}

export function formatWhole(value: number | null): string {
  return value === null ? UNKNOWN : WHOLE.format(value);
}

/** Formats a count compactly, such as `0.4`, `950` or `12.3K`. */
export function formatCount(value: number | null): string {
  if (value === null) return UNKNOWN;
  if (value > 0 && value < 0.1) return "<0.1";
  return SHORT.format(value < 10 ? Math.round(value * 10) / 10 : Math.round(value));
}

export function formatRate(perSecond: number | null): string {
  return perSecond === null ? UNKNOWN : `${formatCount(perSecond)}/s`;
}

export function formatBytes(bytes: number | null): string {
  return bytes === null ? UNKNOWN : formatKnownBytes(bytes);
}

export function formatLatency(ms: number | null): string {
  if (ms === null) return UNKNOWN;
  if (ms === 0) return "0 ms";
  if (ms < 0.9995) return `${Math.max(1, Math.round(ms * 1000))} µs`;
  return ms < 999.5 ? `${threeDigits(ms)} ms` : `${threeDigits(ms / 1000)} s`;
}

export function formatShare(share: number | null): string {
  return share === null ? UNKNOWN : formatKnownShare(share);
}

/** Formats a key count and a size, each with the mark that says how exact it is. */
export function formatUsage({ keys, bytes, countMark }: { keys: number; bytes: number; countMark: string }): string[] {
  return [`${countMark}${formatCount(keys)} ${pluralize(keys, "key")}`, countMark + formatBytes(bytes)];
}

export function formatSpan(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 90) return `${seconds} s`;
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`;
  return seconds < 48 * 3600 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} days`;
}

/** This function and the next three use the browser's time zone. */
export function formatClock(timeMs: number): string {
  return CLOCK.format(timeMs);
}

export function formatDay(timeMs: number): string {
  return DAY.format(timeMs);
}

export function formatDate(timeMs: number): string {
  return DATE.format(timeMs);
}

export function formatMoment(timeMs: number): string {
  return `${DATE.format(timeMs)}, ${CLOCK.format(timeMs)}`;
}

/** Formats the end of a span of time, with its date if that differs from the start's. Null if the span is within one second. */
export function formatUntil({ atMs, untilMs = atMs }: { atMs: number; untilMs?: number | undefined }): string | null {
  if (formatDay(untilMs) !== formatDay(atMs)) return formatMoment(untilMs);
  return formatClock(untilMs) === formatClock(atMs) ? null : formatClock(untilMs);
}

export function countOf(count: number, noun: string, plural?: string): string {
  return `${formatWhole(count)} ${pluralize(count, noun, plural)}`;
}

export function formatEntries(count: number): string {
  return countOf(count, "entry");
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Joins a command's arguments into one line. Quotes an argument that is empty or contains a space. */
export function formatArguments(args: readonly string[]): string {
  return args.map((arg) => (arg === "" || (arg.includes(" ") && !/^".*"$/.test(arg)) ? `"${arg}"` : arg)).join(" ");
}
