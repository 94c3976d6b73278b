/**
 * Lets the archive checks skip the empty log objects of an idle table, which stores 2,880 of them a day.
 * No restore depends on such an object, because a later one has the same log positions and covers the same times.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { ObjectStore, StoreCall } from "../../store/object-store.ts";
import { isSamePosition } from "../core/chain.ts";
import { orDamage } from "../documents.ts";
import { type ListedLog, readLogHeader } from "../log-reader.ts";
import { parseStamp } from "../names.ts";
import type { LogHeader } from "../objects.ts";

const MAX_STRETCH = 4096;
/** A stretch of fewer log objects than this is cheaper to read than to bisect. */
const MIN_STRETCH = 12;

interface SkipOptions extends StoreCall {
  /** The keys of log objects that must not be skipped, even if they have no entries. */
  readonly kept?: ReadonlySet<string> | undefined;
}

function isSameCheckpoint(a: LogHeader, b: LogHeader): boolean {
  if (a.windows.length !== b.windows.length || a.slots.length !== b.slots.length) return false;
  return a.slots.every(({ position, sinceMs }, slot) => {
    const other = b.slots[slot];
    return other?.sinceMs === sinceMs && isSamePosition(position, other.position);
  });
}

/**
 * Yields the log objects of `stretch`, but skips sequences of empty ones, which it finds by bisection.
 * @param stretch consecutive log objects of one archiver process.
 */
async function* thinOut(
  store: ObjectStore,
  stretch: readonly ListedLog[],
  { kept, signal }: SkipOptions,
): AsyncGenerator<ListedLog> {
  const headerAt = async (at: number): Promise<LogHeader | undefined> => {
    const header = await orDamage(readLogHeader(store, (stretch[at] as ListedLog).key, { signal }));
    return header instanceof OperatingError ? undefined : header;
  };
  /** Yields the log objects that cannot be skipped, from after index `first` up to and including `last`. */
  async function* bisect(first: number, last: number, ends: (LogHeader | undefined)[]): AsyncGenerator<ListedLog> {
    const [a, b] = ends;
    const logs = stretch.slice(first + 1, last + 1);
    if (a && b && isSameCheckpoint(a, b)) yield* logs.filter((log) => log === logs.at(-1) || kept?.has(log.key));
    else if (logs.length < MIN_STRETCH) yield* logs;
    else {
      const middle = (first + last) >>> 1;
      const header = await headerAt(middle);
      yield* bisect(first, middle, [a, header]);
      yield* bisect(middle, last, [header, b]);
    }
  }
  if (stretch.length < MIN_STRETCH) return yield* stretch;
  yield stretch[0] as ListedLog;
  yield* bisect(0, stretch.length - 1, [await headerAt(0), await headerAt(stretch.length - 1)]);
}

/** Yields `logs`, but reduces each long sequence of empty log objects to its first and last. `logs` may be in either time order. */
export async function* skipIdleLogs(
  store: ObjectStore,
  logs: AsyncIterable<ListedLog>,
  options: SkipOptions = {},
): AsyncGenerator<ListedLog> {
  let stretch: ListedLog[] = [];
  for await (const log of logs) {
    const [first = log] = stretch;
    if (stretch.length === MAX_STRETCH || parseStamp(first.key)?.run !== parseStamp(log.key)?.run) {
      yield* thinOut(store, stretch, options);
      stretch = [];
    }
    stretch.push(log);
  }
  yield* thinOut(store, stretch, options);
}
