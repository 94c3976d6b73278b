/** The value of a flag that takes a time. */

import { InvalidArgumentError } from "commander";
import { parseTime, type TypedTime } from "../../node/base/text/typed-time.ts";

export function parseTimeOption(text: string): TypedTime {
  const time = parseTime(text);
  if (time.ok) return time.value;
  throw new InvalidArgumentError(`It ${time.message}.`);
}
