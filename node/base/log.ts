/**
 * Structured logs: one JSON object a line on standard error (pino), or nothing in tests.
 * A message is a short sentence without data in it; the data are fields, named as in the glossary.
 */

import pino from "pino";
import { escapeOutput } from "./text/escape-controls.ts";

export type LogFields = Readonly<Record<string, unknown>>;
export type LogLevel = "debug" | "info" | "warn" | "error" | "silent";

export interface Logger {
  debug(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
  /** A logger that adds fields to each line: `{ component: "flusher" }`. */
  child(fields: LogFields): Logger;
}

export interface LogSettings {
  /** The level is read for each line, so changing it affects the logger and all its children at once. */
  level: LogLevel;
  readonly fields?: LogFields;
}

/** The limit on buffered log output that could not be written yet. Further lines are dropped. */
const MAX_UNWRITTEN_BYTES = 1024 * 1024;
const LEVELS: readonly LogLevel[] = ["debug", "info", "warn", "error", "silent"];

/** Makes the process's logger. Field `error` is written with message, code, stack and cause. */
export function createLogger(options: Readonly<LogSettings>): Logger {
  const settings = {
    level: "debug",
    base: options.fields ?? {},
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (label: string) => ({ level: label }) },
    serializers: { error: pino.stdSerializers.err },
    // Escape the control characters that JSON leaves as they are, because log fields can contain text from clients.
    hooks: { streamWrite: escapeOutput },
  };
  const destination = pino.destination({ dest: 2, sync: true, maxLength: MAX_UNWRITTEN_BYTES });
  // Ignore write errors. The log can share a disk with the data, and a full disk must not crash the process.
  destination.on("error", () => {});
  return wrapPino(pino(settings, destination), options);
}

function wrapPino(inner: pino.Logger, settings: Readonly<LogSettings>): Logger {
  const write =
    (level: Exclude<LogLevel, "silent">) =>
    (fields: LogFields, message: string): void => {
      if (LEVELS.indexOf(level) >= LEVELS.indexOf(settings.level)) inner[level](fields, message);
    };
  return {
    debug: write("debug"),
    info: write("info"),
    warn: write("warn"),
    error: write("error"),
    child: (fields) => wrapPino(inner.child(fields), settings),
  };
}

/** Writes nothing. */
export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => silentLogger,
};
