/** Parses and formats log lines. It understands our JSON format and etcd's, and leaves any other line unchanged. Pure. */

import { parseJson } from "../../../node/base/plain-data.ts";
import { escapeControls } from "../../../node/base/text/escape-controls.ts";
import type { LogLevel, RawLine } from "./log-source.ts";

export interface LogLine {
  readonly source: string;
  /** Unix time in milliseconds. */
  readonly timeMs: number;
  /** Undefined for plain text, such as the output of a crash. The level filter never hides such lines. */
  readonly level: LogLevel | undefined;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

const LEVELS: ReadonlyMap<unknown, LogLevel> = new Map([
  ["debug", "debug"],
  ["info", "info"],
  ["warn", "warn"],
  ...["error", "dpanic", "panic", "fatal"].map((name) => [name, "error"] as const),
]);

/** Parses a line as a JSON object. Returns undefined for any other line. */
export function parseObject(text: string): Record<string, unknown> | undefined {
  return text.startsWith("{") ? (parseJson(text) as Record<string, unknown> | undefined) : undefined;
}

/** Parses one log line. A line without a timestamp gets `previousMs`, the time of the previous line. */
export function parseLogLine(source: string, raw: RawLine, previousMs: number): LogLine {
  const { level, time, ts, msg, ...fields } = parseObject(raw.text) ?? {};
  const ownMs = typeof (time ?? ts) === "string" ? Date.parse(String(time ?? ts)) : Number.NaN;
  const timeMs = raw.timeMs ?? (Number.isNaN(ownMs) ? previousMs : ownMs);
  if (typeof msg !== "string") return { source, timeMs, level: undefined, message: raw.text, fields: {} };
  return { source, timeMs, level: LEVELS.get(level), message: msg, fields };
}

/**
 * Formats a line like `2026-12-27T09:30:00.123Z demo-nodes-0 WARN  a call failed  error="no answer"`.
 * An error's stack trace follows on separate lines.
 */
export function formatLogLine({ source, timeMs, level, message, fields }: LogLine, sourceWidth: number): string {
  const head = `${new Date(timeMs).toISOString()} ${source.padEnd(sourceWidth)} ${(level ?? "").toUpperCase().padEnd(5)}`;
  const frames: string[] = [];
  const pairs = Object.entries(fields).map(([name, value]) => {
    if (!isError(value)) return `${name}=${formatValue(value)}`;
    if (level === "error") frames.push(...value.stack.split("\n").filter((line) => /^\s+at /.test(line)));
    return `${name}=${formatValue(value.message)}`;
  });
  const first = `${head} ${message}${pairs.length > 0 ? `  ${pairs.join(" ")}` : ""}`;
  return [first, ...frames].map(escapeControls).join("\n");
}

export function formatLogJson({ source, timeMs, level, message, fields }: LogLine): string {
  return JSON.stringify({ time: new Date(timeMs).toISOString(), source, level, msg: message, fields });
}

function isError(value: unknown): value is { readonly message: unknown; readonly stack: string } {
  return (
    typeof value === "object" &&
    value !== null &&
    "message" in value &&
    "stack" in value &&
    typeof value.stack === "string"
  );
}

function formatValue(value: unknown): string {
  return typeof value === "string" && /^[^\s"=]+$/.test(value) ? value : JSON.stringify(value);
}
