/**
 * Prefetches pages for a command that names many elements of one collection.
 * Each element may be in a different page. Without prefetching, the command would wait for the disk and restart once per element.
 */

import { missFrom } from "../../datatypes/lookahead.ts";
import type { DataContext } from "../table/command.ts";

/**
 * Prefetches the data for a command's next elements after a cache miss.
 * Call it in a `catch` block, and rethrow its result, `thrown`.
 * If `thrown` is MISS, it calls `missAlso` for every `step`-th argument, starting at `from`.
 */
export function missAhead(
  thrown: unknown,
  { context, from, step }: { readonly context: DataContext; readonly from: number; readonly step: number },
  missAlso: (buf: Buffer, start: number, end: number, index: number) => void,
): unknown {
  const { argv, tx } = context;
  const lookUp = (i: number) => missAlso(argv.buf, argv.start(i), argv.end(i), i);
  return missFrom(thrown, from, { tx, from: 0, to: argv.count, step, lookUp });
}
