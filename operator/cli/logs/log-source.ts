/** The log of one process, as a port, and the words by which people choose among logs. */

export const LOG_ROLES: readonly string[] = ["node", "manager", "etcd", "archiver", "restore"];
export const LOG_LEVELS = ["debug", "info", "warn", "error"] as const;

export type LogLevel = (typeof LOG_LEVELS)[number];

export interface RawLine {
  readonly text: string;
  /** When it was written, in ms since 1970, if that is known apart from its text. */
  readonly timeMs?: number;
}

export interface LogRead {
  /** Older lines may be left out; ms since 1970. */
  readonly sinceMs: number | undefined;
  /** Wait for more lines until the process ends or the signal aborts. */
  readonly follows: boolean;
  readonly signal: AbortSignal;
}

export interface LogSource {
  /** The name of the pod or process. A second container is `pod/container`. */
  readonly name: string;
  readonly role: string;
  /** False once all of its lines were read and its process has ended. It turns true again when the process restarts. */
  readonly hasMore: boolean;
  /** The lines after those that earlier calls gave. @throws OperatingError */
  read(options: LogRead): AsyncIterable<RawLine>;
}

export type Since = { readonly agoMs: number } | { readonly timeMs: number };

const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** `90s`, `1h30m`, `2d`; undefined for other text. */
export function parseDuration(text: string): number | undefined {
  if (!/^(\d{1,6}[smhd]){1,4}$/.test(text)) return undefined;
  const parts = [...text.matchAll(/(\d+)(\w)/g)];
  return parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (UNIT_MS[unit] ?? 0), 0);
}

/** A duration, or a time with its zone; undefined for other text. */
export function parseSince(text: string): Since | undefined {
  const agoMs = parseDuration(text);
  if (agoMs !== undefined) return { agoMs };
  const timeMs = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(timeMs) ? undefined : { timeMs };
}

export function resolveSince(since: Since | undefined, nowMs: number): number | undefined {
  return since && Math.max(0, "agoMs" in since ? nowMs - since.agoMs : since.timeMs);
}
