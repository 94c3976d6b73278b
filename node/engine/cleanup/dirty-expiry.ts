/**
 * Finds the expired records among a slot's dirty entries. The expiry index in the database does not cover these records yet.
 * The search walks all of the slot's dirty entries, whose size the flusher limits to about `slotDirtyBytes`.
 */

import {
  ENTRY_HEADER_BYTES,
  FLAG_ABSENT,
  FLAG_PAGE,
  KEY_LENGTH_MASK,
  WORD_FLAGS,
  WORD_HASH,
} from "../cache/cache-entry.ts";
import type { DirtyList } from "../cache/dirty-list.ts";
import type { Slab } from "../cache/slab.ts";
import { expiryKey } from "../format/key-codec.ts";
import { recordDueMs, recordEndMs } from "../format/record-format.ts";
import type { SlotSpace } from "../slot-space.ts";
import { collectDueMoves } from "./entry-moves.ts";

export interface DueDirty {
  /** The due records, each encoded as a key of the expiry index. These keys may not be in the database. */
  readonly keys: readonly Buffer[];
  /** The earliest expiry among the records that are not due. It is 0 if more than `limit` records are due. */
  readonly nextMs: number;
}

export interface DueQuery {
  readonly limit: number;
  /** If true, a hash is due when its first field expires. If false, it is due only when the whole hash expires. */
  readonly hasFields: boolean;
}

/** Returns up to `limit` of the slot's dirty records and unflushed moves that are due by the slot's `nowMs`. */
export function takeDueDirty(slab: Slab, space: SlotSpace, query: DueQuery): DueDirty {
  const keys: Buffer[] = [];
  let nextMs = Number.POSITIVE_INFINITY;
  for (const list of [space.dirty, space.frozen?.isAbandoned ? undefined : space.frozen?.list]) {
    if (list !== undefined) nextMs = Math.min(nextMs, collectDue(slab, space, { list, keys, ...query }));
  }
  if (nextMs > 0) nextMs = Math.min(nextMs, collectDueMoves(space, keys, query.limit));
  return { keys, nextMs };
}

function collectDue(
  slab: Slab,
  space: SlotSpace,
  into: DueQuery & { readonly list: DirtyList; readonly keys: Buffer[] },
): number {
  const { list, keys, limit, hasFields } = into;
  const { generation, nowMs } = space;
  let nextMs = Number.POSITIVE_INFINITY;
  for (let position = 0; position < list.count; position++) {
    const ref = list.refs[position] as number;
    if (ref === 0) continue;
    const { buf, words } = slab.chunkOf(ref);
    const at = slab.wordOf(ref);
    const flags = words[at + WORD_FLAGS] as number;
    if ((flags & (FLAG_PAGE | FLAG_ABSENT)) !== 0) continue;
    const start = (at << 2) + ENTRY_HEADER_BYTES;
    const end = start + (flags & KEY_LENGTH_MASK);
    const expireAtMs = hasFields ? recordDueMs(buf, end) : recordEndMs(buf, end);
    if (expireAtMs === 0) continue;
    if (expireAtMs > nowMs) {
      if (expireAtMs < nextMs) nextMs = expireAtMs;
      continue;
    }
    if (keys.length >= limit) return 0;
    const hash = (words[at + WORD_HASH] as number) >>> 0;
    keys.push(expiryKey(generation, { expireAtMs, hash }, { buf, start, end }));
  }
  return nextMs;
}
