/**
 * Prefetches pages for a command that names many elements of one collection.
 * Each element may be in a different page. Without prefetching, the command would wait for the disk and restart once per element.
 */

import type { Argv } from "../../base/argv.ts";
import { MISS } from "../../engine/transaction.ts";

/** The number of elements whose pages are prefetched after a cache miss. */
const AHEAD_ELEMENTS = 256;

/**
 * Prefetches the data for a command's next elements after a cache miss.
 * Call it in a `catch` block, and rethrow its result, `thrown`.
 * If `thrown` is MISS, it calls `missAlso` for every `step`-th argument, starting at `from`.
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
