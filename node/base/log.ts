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
  /** Looked at for each line: whoever changes it changes the logger and all its children. */
  level: LogLevel;
  readonly fields?: LogFields;
}

/** Kept until it can be written; lines beyond it are dropped. */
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
    // Fields hold clients' text, and JSON does not escape all control characters.
    hooks: { streamWrite: escapeOutput },
  };
  const destination = pino.destination({ dest: 2, sync: true, maxLength: MAX_UNWRITTEN_BYTES });
  // Logs lie beside data: what a full disk refuses of them must not end what goes on without them.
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
