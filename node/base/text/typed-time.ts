/**
 * The times and durations that users type, in flags and in resources.
 *
 *   absolute  2026-12-27T09:30:00.250Z, 2026-12-27 10:30 +0100, 2026-12-27 09:30:00 UTC
 *   relative  10m ago, 1h30m, 2 hours ago, now
 *
 * A time without a zone is refused, because a guess could choose the wrong hour. Digits after the milliseconds are dropped.
 */

import type { Decoded } from "../decode.ts";

/** `timeMs` is in ms since 1970. */
export type TypedTime = { readonly agoMs: number } | { readonly timeMs: number };

const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 };
const MAX_LENGTH = 64;

const LEAP_DAY = "(?:\\d\\d(?:0[48]|[2468][048]|[13579][26])|(?:[02468][048]|[13579][26])00)-02-29";
const MONTH_AND_DAY = "(?:0[1-9]|1[0-2])-(?:0[1-9]|1\\d|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31";
const HOUR = "(?:[01]\\d|2[0-3])";
const LOCAL_TIME = `(${LEAP_DAY}|\\d{4}-(?:${MONTH_AND_DAY}))[Tt ](${HOUR}:[0-5]\\d)(?::([0-5]\\d)(?:[.,](\\d+))?)?`;
const UNIT = "(?:s|secs?|seconds?|m|mins?|minutes?|h|hours?|d|days?|w|weeks?)";

/** Regular expressions that JavaScript and the API server of Kubernetes read alike. */
export const TIME_PATTERNS = {
  absolute: `^${LOCAL_TIME} ?(?:[Zz]|UTC|GMT|([-+])(${HOUR})(?::?([0-5]\\d))?)$`,
  relative: `^(?:now|(?:\\d{1,6} ?${UNIT} ?){1,4}(?:ago)?)$`,
  withoutZone: "^\\d{4}-\\d\\d-\\d\\d[Tt ]\\d\\d:\\d\\d(?::\\d\\d(?:[.,]\\d+)?)?$",
} as const;

export const NO_ZONE_FAULT = "has no time zone: add Z for UTC, or an offset such as +01:00";

const ABSOLUTE = new RegExp(TIME_PATTERNS.absolute);
const RELATIVE = new RegExp(TIME_PATTERNS.relative);
const WITHOUT_ZONE = new RegExp(TIME_PATTERNS.withoutZone);

/** Parses a duration such as `90s`, `1h30m` or `2d` into milliseconds. Returns undefined for other text. */
export function parseDuration(text: string): number | undefined {
  return /^(\d{1,6}[smhd]){1,4}$/.test(text) ? sumDurations(text) : undefined;
}

function sumDurations(text: string): number {
  const parts = [...text.matchAll(/(\d+) ?([a-z])/g)];
  return parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (UNIT_MS[unit] ?? 0), 0);
}

/** Parses an absolute or relative time. An error message, such as "has no time zone: …", is meant to follow the quoted input. */
export function parseTime(text: string): Decoded<TypedTime> {
  if (text.length <= MAX_LENGTH && RELATIVE.test(text)) return { ok: true, value: { agoMs: sumDurations(text) } };
  const match = text.length <= MAX_LENGTH ? ABSOLUTE.exec(text) : null;
  if (match === null) return { ok: false, path: "", message: describeFault(text) };
  const [, date, clock, seconds = "00", fraction = "", sign, zoneHours = 0, zoneMinutes = 0] = match;
  const localMs = Date.parse(`${date}T${clock}:${seconds}.${fraction.padEnd(3, "0").slice(0, 3)}Z`);
  const offsetMs = (Number(zoneHours) * 60 + Number(zoneMinutes)) * 60_000;
  return { ok: true, value: { timeMs: sign === "-" ? localMs + offsetMs : localMs - offsetMs } };
}

function describeFault(text: string): string {
  if (WITHOUT_ZONE.test(text)) return NO_ZONE_FAULT;
  if (/^\d{4}-\d\d-\d\d$/.test(text)) return `has no time of day and no time zone: write it as ${text}T00:00Z`;
  const zoneName = /^\d{4}-[-\d]+[Tt ][\d:.,]+ ?(?!UTC|GMT)([A-Z]{2,5})$/.exec(text)?.[1];
  if (zoneName)
    return `names the time zone ${zoneName}, and such names are ambiguous: use Z, or an offset such as +01:00`;
  if (/^\d{4}-\d\d-\d\d[Tt ]\d\d:\d\d(:\d\d([.,]\d{1,9})?)? ?([Zz]|UTC|GMT|[-+]\d\d(:?\d\d)?)$/.test(text))
    return "names a day, a time of day or an offset that does not exist";
  return 'is not a time: expected one such as 2026-12-27T09:30:00Z, "2026-12-27 10:30 +0100" or, in a command, "10m ago"';
}

/** Returns the time in ms since 1970. A relative time that reaches back before 1970 gives 0. */
export function resolveTime(time: TypedTime, nowMs: number): number {
  return "agoMs" in time ? Math.max(0, nowMs - time.agoMs) : time.timeMs;
}

/** Returns the canonical spelling of a time, which `parseTime` can read. */
export function formatTypedTime(time: TypedTime): string {
  if ("timeMs" in time) return new Date(time.timeMs).toISOString();
  let leftMs = time.agoMs;
  const parts = ["d", "h", "m", "s"].map((unit) => {
    const count = Math.floor(leftMs / (UNIT_MS[unit] as number));
    leftMs -= count * (UNIT_MS[unit] as number);
    return count === 0 ? "" : `${count}${unit}`;
  });
  return time.agoMs === 0 ? "now" : `${parts.join("")} ago`;
}
