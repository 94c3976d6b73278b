/** Reads of a few entries that do not block the command thread, and do not wait for other slots. */

import type { ReplicaLog } from "./replica-log.ts";

type EntrySource = Pick<ReplicaLog, "entriesFrom" | "firstIndex" | "last">;

/** Like `entriesFrom`, but waits for entries that are not in memory. Resolves to undefined if the log lacks one of them. */
export async function readEntries(log: EntrySource, index: number, maxBytes: number): Promise<Buffer[] | undefined> {
  const bodies: Buffer[] = [];
  // The loader remembers a reader for seconds, so the reader must not refer to the entries.
  const reader = {};
  for (let leftBytes = maxBytes; ;) {
    const { entries, loaded } = readNow(log, { index: index + bodies.length, maxBytes: leftBytes, reader });
    if (entries === undefined) return undefined;
    for (const body of entries) {
      bodies.push(body);
      leftBytes -= body.length;
    }
    if (loaded === undefined) return bodies;
    await loaded;
  }
}

/**
 * Loads the entries at `indexes`, so that `positionAt` then finds them in memory, or at least in the page cache.
 * Returns undefined if they are in memory already. The promise never rejects, because `positionAt` meets the same error.
 * @param reader see `ReadWait`.
 */
export function loadEntries(log: EntrySource, indexes: readonly number[], reader: object): Promise<void> | undefined {
  let at = 0;
  const advance = (): Promise<void> | undefined => {
    try {
      for (; at < indexes.length; at++) {
        const index = indexes[at] as number;
        if (index < log.firstIndex || index >= log.last.index) continue;
        const { loaded } = readNow(log, { index, maxBytes: 1, reader });
        if (loaded !== undefined) return loaded.then(advance);
      }
    } catch {
      // The caller's own read reports the error.
    }
    return undefined;
  };
  return advance();
}

function readNow(
  log: EntrySource,
  { index, maxBytes, reader }: { readonly index: number; readonly maxBytes: number; readonly reader: object },
): { readonly entries: readonly Buffer[] | undefined; readonly loaded: Promise<void> | undefined } {
  let loaded: Promise<void> | undefined;
  const onLoading = (loading: Promise<void>): void => {
    loaded = loading;
  };
  const entries = log.entriesFrom(index, maxBytes, { reader, whenAhead: "overtake", onLoading });
  return { entries, loaded };
}
