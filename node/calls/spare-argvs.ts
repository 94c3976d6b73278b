/** Copies of small commands' ranges that are used again, because a typed array is dear to make for each forwarded command. */

import { Argv } from "../base/argv.ts";

const MAX_ARGUMENTS = 8;
/** They take about a megabyte. */
const MAX_SPARES = 4096;
const NO_BYTES = Buffer.alloc(0);
const spares: Argv[] = [];

/** As `argv.shared()`. */
export function borrowCopy(argv: Argv): Argv {
  const { buf, count, offsets } = argv;
  if (count > MAX_ARGUMENTS) return argv.shared();
  const copy = spares.pop() ?? new Argv(buf, MAX_ARGUMENTS);
  copy.buf = buf;
  copy.count = count;
  for (let at = 0; at < 2 * count; at++) copy.offsets[at] = offsets[at] as number;
  return copy;
}

/** Nobody reads the copy any more. One that is never given back is collected as usual. */
export function giveBack(copy: Argv): void {
  if (copy.offsets.length !== 2 * MAX_ARGUMENTS || spares.length >= MAX_SPARES) return;
  copy.reset(NO_BYTES);
  spares.push(copy);
}
