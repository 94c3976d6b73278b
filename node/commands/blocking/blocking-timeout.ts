/** Parses and replaces the timeout argument of blocking commands. It is in seconds and may have a fraction. 0 means no limit. */

import { Argv } from "../../base/argv.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { readDouble } from "../argument-reader.ts";

/** A timeout of this size overflows Redis's signed 64-bit milliseconds. Redis 7.0 then gives its error for a negative timeout. */
const MAX_TIMEOUT_MS = 2 ** 63;

/** Returns the timeout in argument `index`, rounded up to whole milliseconds, or an error text. */
export function readTimeoutMs(argv: Argv, index: number, isRedis74 = false): number | string {
  const seconds = readDouble(argv, index);
  if (seconds === undefined) return ERRORS.timeoutNotFloat;
  const timeoutMs = Math.ceil(seconds * 1000);
  if (timeoutMs >= MAX_TIMEOUT_MS && isRedis74) return "ERR timeout is out of range";
  return seconds < 0 || timeoutMs >= MAX_TIMEOUT_MS ? ERRORS.timeoutNegative : timeoutMs;
}

/** Returns a copy of the command that has `timeout` as its argument `index`. */
export function replaceTimeout(argv: Argv, index: number, timeout: number): Argv {
  const parts = Array.from({ length: argv.count }, (_, i) => (i === index ? Buffer.from(`${timeout}`) : argv.view(i)));
  const replaced = Argv.join(parts);
  replaced.database = argv.database;
  return replaced;
}
