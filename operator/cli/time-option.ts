/** Parsers for command-line flags that take a time or a duration. */

import { InvalidArgumentError } from "commander";
import { parseTime, type TypedTime } from "../../node/base/text/typed-time.ts";

export function parseTimeOption(text: string): TypedTime {
  const time = parseTime(text);
  if (time.ok) return time.value;
  throw new InvalidArgumentError(`It ${time.message}.`);
}

export function parseSeconds(text: string): number {
  if (!/^\d{1,6}$/.test(text)) throw new InvalidArgumentError("expected a whole number of seconds.");
  return Number(text);
}
