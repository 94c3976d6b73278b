/**
 * Read-ahead for a command that names many elements of one collection. Each may lie in a page of its own, and the command
 * would otherwise wait for the disk and start again for each of them.
 */

import type { Argv } from "../../base/argv.ts";
import { MISS } from "../../engine/transaction.ts";

/** The number of elements whose pages are prefetched after a cache miss. */
const AHEAD_ELEMENTS = 256;

/**
 * Call this in a `catch` block. If `thrown` is MISS, it calls `missAlso` to prefetch the elements in the arguments `from`, `from
 * + step` and so on. Returns `thrown`, for the caller to rethrow.
 */
export function missAhead(
  thrown: unknown,
  { argv, from, step }: { readonly argv: Argv; readonly from: number; readonly step: number },
  missAlso: (buf: Buffer, start: number, end: number, index: number) => void,
): unknown {
  if (thrown !== MISS) return thrown;
  const end = Math.min(argv.count, from + step * AHEAD_ELEMENTS);
  for (let i = from; i < end; i += step) missAlso(argv.buf, argv.start(i), argv.end(i), i);
  return thrown;
}
