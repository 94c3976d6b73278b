/** The timeout of blocking commands: seconds with fractions, 0 for ever. */

import { Argv } from "../../base/argv.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { readDouble } from "../argument-reader.ts";

/** Redis counts in 64-bit milliseconds. Version 7.0 calls negative what does not fit. */
const MAX_TIMEOUT_MS = 2 ** 63;

/** The timeout at argument `index` in whole milliseconds, rounded up; a text is the error. */
export function readTimeoutMs(argv: Argv, index: number, isRedis74 = false): number | string {
  const seconds = readDouble(argv, index);
  if (seconds === undefined) return ERRORS.timeoutNotFloat;
  const timeoutMs = Math.ceil(seconds * 1000);
  if (timeoutMs >= MAX_TIMEOUT_MS && isRedis74) return "ERR timeout is out of range";
  return seconds < 0 || timeoutMs >= MAX_TIMEOUT_MS ? ERRORS.timeoutNegative : timeoutMs;
}

/** A copy of the command that has `timeout` as its argument `index`. */
export function replaceTimeout(argv: Argv, index: number, timeout: number): Argv {
  const parts = Array.from({ length: argv.count }, (_, i) => (i === index ? Buffer.from(`${timeout}`) : argv.view(i)));
  const replaced = Argv.join(parts);
  replaced.database = argv.database;
  return replaced;
}
