/**
 * Tracks which bytes of a cached long record still equal its body in the database, so that a flush can write only the head.
 * A BodyMap lists those bytes. It is stored in the cache entry, after the value.
 *
 * Invariants
 * 1. If an entry has FLAG_MAPPED, its map refers to the body that is in the database, and no flush changes that body.
 * 2. An entry gets a map in only two cases: it is read from the database, or a flush has stored its current value as the body.
 *    A write only updates or drops the map. So once a dirty record needs a new body, its later versions need one too.
 * 3. A read creates no map while a failed batch may still appear in the database (`SlotSpace.isInDoubt`).
 */

import { assert } from "../../base/assert.ts";
import { recordPayloadStart } from "../format/record-format.ts";
import { BODY_MAP_BYTES, BodyMap, changedBytesLimit, MAX_MAPPED_BYTES } from "../long-records/body-map.ts";
import { decodeBodyMap, LONG_RECORD_BYTES } from "../long-records/head.ts";
import { diffRecords, type Payload } from "../long-records/record-diff.ts";
import type { OverlayEntry } from "../transactions/overlay-entry.ts";
import {
  ENTRY_HEADER_BYTES,
  FLAG_MAPPED,
  FLAG_NEW_BODY,
  FLAG_WAS_LONG,
  KEY_LENGTH_MASK,
  WORD_FLAGS,
  WORD_LENGTH,
} from "./cache-entry.ts";
import type { Ref, Slab } from "./slab.ts";

export const LONG_FLAGS = FLAG_WAS_LONG | FLAG_MAPPED | FLAG_NEW_BODY;
/**
 * If a long record is written more often than this between two flushes, the next flush rewrites its whole body.
 * With so many writes, one rewrite costs little per write, and it saves comparing each further write with the old value.
 */
const MAX_EDITS = 8;

const loaded = new BodyMap();
const edit = new BodyMap();
const composed = new BodyMap();

/** Returns the bytes to reserve for a BodyMap after an entry's value, or 0 if the entry cannot have a map. */
export function mapRoomFor(valueBytes: number, pageFlag: number): number {
  return valueBytes >= LONG_RECORD_BYTES && pageFlag === 0 && valueBytes <= MAX_MAPPED_BYTES ? BODY_MAP_BYTES : 0;
}

/** The map of the entry at `ref`, if it has one. It is valid until the next call of a function of this file. */
export function loadMap(slab: Slab, ref: Ref): BodyMap | undefined {
  if ((flagsOf(slab, ref) & FLAG_MAPPED) === 0) return undefined;
  loaded.load(slab.chunkOf(ref).buf, valueEnd(slab, ref));
  return loaded;
}

/** Gives the entry at `ref`, which was just read from the database, the body map from its stored `head`. */
export function noteRead(slab: Slab, ref: Ref, head: Buffer): void {
  if (decodeBodyMap(head, loaded)) saveMap(slab, ref, loaded);
}

/**
 * Compares the new value in `entry` with the long record that it replaces. Call it before the old record is overwritten.
 * Returns a map of the bytes that still equal the stored body, or undefined if the flush must write a new body.
 * The map is valid until the next call.
 */
export function mapWrite(slab: Slab, entry: OverlayEntry): BodyMap | undefined {
  const { head, body, bodyStart, bodyEnd } = entry;
  const recordBytes = head.length + bodyEnd - bodyStart;
  const before = mapRoomFor(recordBytes, entry.pageFlag) === 0 ? undefined : loadOld(slab, entry);
  if (before === undefined || loaded.editCount >= MAX_EDITS) return undefined;
  const after =
    head.length > 0
      ? { buf: body, start: bodyStart, end: bodyEnd, headerBytes: head.length }
      : payloadOf(body, bodyStart, bodyEnd);
  diffRecords(before, after, edit);
  composed.compose(edit, loaded);
  const { mappedBytes, bodyBytes } = composed;
  // A record that has shrunk by a quarter gets a new body, which frees the disk space.
  const isWorthKeeping =
    recordBytes - mappedBytes <= changedBytesLimit(recordBytes) && 4 * mappedBytes >= 3 * bodyBytes;
  return isWorthKeeping ? composed : undefined;
}

/** Marks the entry at `ref` as having replaced or deleted a long record. Stores `map` in the entry, if it is given. */
export function noteReplaced(slab: Slab, ref: Ref, map: BodyMap | undefined): void {
  setFlags(slab, ref, (flagsOf(slab, ref) & ~LONG_FLAGS) | FLAG_WAS_LONG);
  if (map !== undefined) saveMap(slab, ref, map);
}

/** Updates the flags and the body map of the entry at `ref`, after a flush has stored its current content. */
export function noteFlushed(slab: Slab, ref: Ref): void {
  const flags = flagsOf(slab, ref);
  const isMapped = loadMap(slab, ref) !== undefined;
  setFlags(slab, ref, flags & ~LONG_FLAGS);
  if (isMapped) loaded.editCount = 0;
  else if (flags & FLAG_NEW_BODY) loaded.setWhole(lengthOf(slab, ref));
  else return;
  saveMap(slab, ref, loaded);
}

/**
 * Returns the payload of the record that an overlay entry replaces, and decodes that record's BodyMap into `loaded`.
 * Returns undefined if the old record has no map.
 */
function loadOld(slab: Slab, { ref, stored }: OverlayEntry): Payload | undefined {
  if (ref !== 0) {
    const end = valueEnd(slab, ref);
    return loadMap(slab, ref) && payloadOf(slab.chunkOf(ref).buf, end - lengthOf(slab, ref), end);
  }
  if (stored?.head === undefined || stored.value === undefined || !decodeBodyMap(stored.head, loaded)) return undefined;
  return payloadOf(stored.value, 0, stored.value.length);
}

function payloadOf(buf: Buffer, start: number, end: number): Payload {
  const payloadStart = recordPayloadStart(buf, start);
  return { buf, start: payloadStart, end, headerBytes: payloadStart - start };
}

function saveMap(slab: Slab, ref: Ref, map: BodyMap): void {
  if (mapRoomFor(lengthOf(slab, ref), 0) === 0) return;
  const { buf, itemBytes } = slab.chunkOf(ref);
  const start = valueEnd(slab, ref);
  assert(start + BODY_MAP_BYTES <= (slab.wordOf(ref) << 2) + itemBytes, "the item of a long record has room for a map");
  map.save(buf, start);
  setFlags(slab, ref, flagsOf(slab, ref) | FLAG_MAPPED);
}

function flagsOf(slab: Slab, ref: Ref): number {
  return slab.chunkOf(ref).words[slab.wordOf(ref) + WORD_FLAGS] as number;
}

function setFlags(slab: Slab, ref: Ref, flags: number): void {
  slab.chunkOf(ref).words[slab.wordOf(ref) + WORD_FLAGS] = flags;
}

function lengthOf(slab: Slab, ref: Ref): number {
  return slab.chunkOf(ref).words[slab.wordOf(ref) + WORD_LENGTH] as number;
}

function valueEnd(slab: Slab, ref: Ref): number {
  return (slab.wordOf(ref) << 2) + ENTRY_HEADER_BYTES + (flagsOf(slab, ref) & KEY_LENGTH_MASK) + lengthOf(slab, ref);
}
