/**
 * Collects the logs of the processes that a test has started, so that a failure can show them. CI keeps only the end of its
 * output and none of its files, so the excerpt is short. A harness calls `trackLogs` for its processes.
 */

import { inspect } from "node:util";
import type { LogFields, Logger } from "../../../node/base/log.ts";

/** The text of each log, by the name of its process. */
type Logs = Readonly<Record<string, string>>;

interface Source {
  read: () => Logs;
  endedMs: number;
}

/** Only this much of a log's end is searched. */
const SEARCHED_CHARACTERS = 64 * 1024;
const MAX_ENDED_SOURCES = 50;
const MAX_RECORDED_LINES = 200;
/** The excerpt of one log has its last `problems` warnings, errors and plain lines, and its `last` lines of any kind. */
const SHOWN_LINES = { problems: 6, last: 3 };
const MAX_LINE_CHARACTERS = 400;
const MAX_CHARACTERS = 12_000;

const sources = new Set<Source>();

/** Returns the function to call when the processes have ended. It saves the logs, so call it before their files are removed. */
export function trackLogs(read: () => Logs): () => void {
  const source: Source = { read, endedMs: Number.POSITIVE_INFINITY };
  sources.add(source);
  return () => {
    if (Number.isFinite(source.endedMs)) return;
    const saved = readEnds(source);
    source.read = () => saved;
    source.endedMs = Date.now();
    const ended = [...sources].filter(({ endedMs }) => Number.isFinite(endedMs));
    for (const old of ended.slice(0, -MAX_ENDED_SOURCES)) sources.delete(old);
  };
}

/** Creates a logger for a part of the product that runs inside the test's process, and tracks its lines until `end` is called. */
export function trackLogger(name: string): { readonly logger: Logger; readonly end: () => void } {
  const entries: { time: Date; level: string; fields: LogFields; msg: string }[] = [];
  const create = (base: LogFields): Logger => {
    const writer = (level: string) => (fields: LogFields, msg: string) => {
      if (entries.push({ time: new Date(), level, fields: { ...base, ...fields }, msg }) > MAX_RECORDED_LINES)
        entries.shift();
    };
    const child = (fields: LogFields) => create({ ...base, ...fields });
    return { debug() {}, info: writer("info"), warn: writer("warn"), error: writer("error"), child };
  };
  const toJson = (_key: string, value: unknown) =>
    value instanceof Error || typeof value === "bigint" ? `${value}` : value;
  const read = () => entries.map(({ fields, ...rest }) => JSON.stringify({ ...fields, ...rest }, toJson)).join("\n");
  return { logger: create({}), end: trackLogs(() => ({ [name]: read() })) };
}

/** Returns excerpts of the logs of all processes that have run since `sinceMs`. Logs with problems come first. "" if there are none. */
export function describeLogs(sinceMs: number): string {
  const excerpts = [...sources]
    .filter(({ endedMs }) => endedMs >= sinceMs)
    .toReversed()
    .flatMap((source) => Object.entries(readEnds(source)))
    .map(([name, text]) => ({ name, ...excerptOf(text) }))
    .filter(({ lines }) => lines.length > 0)
    .toSorted((one, other) => other.severity - one.severity);
  const text = excerpts.map(({ name, lines }) => [`--- ${name}`, ...lines].join("\n    ")).join("\n");
  return text.length <= MAX_CHARACTERS ? text : `${text.slice(0, MAX_CHARACTERS)} […]`;
}

function readEnds({ read }: Source): Logs {
  try {
    return Object.fromEntries(Object.entries(read()).map(([name, text]) => [name, endOf(text)]));
  } catch (error) {
    return { "logs that cannot be read": `${error}` };
  }
}

function endOf(text: string): string {
  return text.length <= SEARCHED_CHARACTERS
    ? text
    : text.slice(text.indexOf("\n", text.length - SEARCHED_CHARACTERS) + 1);
}

/** `severity` is 2 if the log has an error or a crash, 1 if it has a warning, and otherwise 0. */
function excerptOf(text: string): { readonly lines: readonly string[]; readonly severity: number } {
  // Keep only the first frame of a stack trace, so that the frames do not displace its message.
  const withoutStacks = text.replace(/^( +at .*\n)(?: +at .*\n)+/gm, "$1");
  const entries = withoutStacks
    .split("\n")
    .filter((line) => line.trim() !== "")
    .map(parseLine);
  const problems = entries.filter(({ level }) => level !== "info" && level !== "debug");
  const shown = new Set([...problems.slice(-SHOWN_LINES.problems), ...entries.slice(-SHOWN_LINES.last)]);
  const isError = ({ level, line }: (typeof entries)[number]) => level === "error" || (!level && /error/i.test(line));
  return {
    lines: entries.filter((entry) => shown.has(entry)).map(({ line }) => line.slice(0, MAX_LINE_CHARACTERS)),
    severity: problems.some(isError) ? 2 : Number(problems.some(({ level }) => level === "warn")),
  };
}

/** Shortens a line of a JSON log, which may have a kubelet's prefix. Any other line stays as it is, and has no level. */
function parseLine(line: string): { readonly level?: string; readonly line: string } {
  try {
    const { level, time, ts, msg, error, ...fields } = JSON.parse(line.slice(line.indexOf("{")));
    if (typeof level !== "string") return { line };
    const rest = inspect(fields, { breakLength: Number.POSITIVE_INFINITY, compact: true });
    const cause = error === undefined ? "" : `: ${error?.message ?? error}`;
    return { level, line: `${String(time ?? ts).slice(11, 23)} ${level} ${msg}${cause} ${rest}` };
  } catch {
    return { line };
  }
}
