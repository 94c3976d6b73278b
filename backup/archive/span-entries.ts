/**
 * Rereads from the archive the log entries that a failover has undone, or has made valid again.
 * Readers of changes use this to report those entries' keys again.
 * They therefore need not remember past keys, even across a restart.
 */

import { OperatingError } from "../../node/base/errors.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";
import { followChains, type HeadedObject, storedLogs } from "./backward-log.ts";
import { chainEntries } from "./chains.ts";
import { ANY_CRC, type LogPosition, startAt } from "./core/chain.ts";
import type { EntryPlace, EntrySpan } from "./core/slot-trail.ts";
import { orDamage, readObject } from "./documents.ts";
import { unpackLog } from "./objects.ts";

export interface SlotSpan extends EntrySpan {
  readonly slot: number;
}

export interface SpanSearch extends StoreCall {
  readonly folder: string;
  /** The log object key at which the backward search starts. It must not be before any object that the caller has read. */
  readonly from: string;
  readonly spans: readonly SlotSpan[];
  /** Whether to yield the newest batch of entries first. Within a batch, the entries are always oldest first. */
  readonly isNewestFirst: boolean;
}

/** Either a run of entries, or a report that some of the slot's entries since `lostFromMs` were not found. */
export type SpanPart =
  | { readonly slot: number; readonly bodies: readonly Buffer[] }
  | { readonly slot: number; readonly lostFromMs: number };

/**
 * Reads the log entries of `search.spans` from the archive, and reports the slots whose entries cannot be found.
 * @throws OperatingError ArchiveTooNew, or an error of the store.
 */
export async function* readSpans(store: ObjectStore, search: SpanSearch): AsyncGenerator<SpanPart> {
  const bySlot = [...Map.groupBy(search.spans, ({ slot }) => slot).values()];
  // `readRound` handles at most one span for each slot, so call it repeatedly if a slot has several.
  for (let round = 0; bySlot.some((spans) => round < spans.length); round++)
    yield* readRound(store, { ...search, spans: bySlot.flatMap((spans) => spans[round] ?? []) });
}

async function* readRound(store: ObjectStore, search: SpanSearch): AsyncGenerator<SpanPart> {
  const { folder, from, spans, isNewestFirst, signal } = search;
  const bySlot = new Map(spans.map((span) => [span.slot, span]));
  const all = Array.from({ length: Math.max(...bySlot.keys()) + 1 }, (_, slot) => bySlot.get(slot));
  let lostFromMs = 0;
  const query = {
    from,
    ends: all.map((span) => positionOf(span?.last)),
    starts: all.map((span) => [startAt(positionOf(span?.kept))]),
    onHeader: ({ timeMs }: HeadedObject) => {
      lostFromMs = timeMs;
    },
  };
  const { logs, broken } = await followChains(storedLogs(store, folder), query, { signal });
  let lost: readonly { readonly slot: number }[] = broken;
  for (const log of isNewestFirst ? logs.toReversed() : logs) {
    const object = await orDamage(readObject(store, log.key, { signal }).then(unpackLog));
    if (object instanceof OperatingError) lost = spans;
    else yield* isNewestFirst ? [...chainEntries(log, object)].reverse() : chainEntries(log, object);
  }
  for (const { slot } of lost) yield { slot, lostFromMs };
}

function positionOf({ term, index }: EntryPlace = { term: 0, index: 0 }): LogPosition {
  return { term, index, crc: ANY_CRC };
}
