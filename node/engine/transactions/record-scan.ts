/**
 * Visits the records of a slot's key space in the order of (hash, key). It merges three sources, in rising precedence: a range
 * read from the database, the dirty cache entries, and the transaction's overlay.
 * Invariant: every record from `fromHash` up to the returned hash is visited exactly once.
 */

import type { Keyspace } from "../../meta/tables/databases.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { Ref } from "../cache/slab.ts";
import { HASHES, rangePiece, type StoredPiece } from "../reads/loaded-range.ts";
import type { RecordPack } from "../reads/record-pack.ts";
import type { SlotSpace } from "../slot-space.ts";
import { View } from "../transaction.ts";
import type { Misses } from "./misses.ts";
import { OVERLAY_DELETED, type OverlayEntry } from "./overlay-entry.ts";
import type { ScanOrder } from "./scan-order.ts";

/** A sentinel that is larger than every hash. */
const END = 2 ** 32;

interface Candidate {
  readonly key: View;
  /** Undefined if the record was deleted. */
  readonly value: View | undefined;
}

export interface ScanTarget {
  readonly cache: RecordCache;
  readonly misses: Misses;
  readonly space: SlotSpace;
  readonly keyspace: Keyspace;
  readonly order: ScanOrder;
  /** Whether the key space has records only in the overlay. */
  readonly isBlank: boolean;
  readonly expectedCount: number;
}

interface ScanSources extends ScanTarget {
  /** The records that were loaded from the database, starting at the scan's first hash. */
  readonly stored: StoredPiece;
}

/** Implements `Transaction.scanRecords`. Throws MISS if it needs stored records that are not loaded yet. */
export function scanKeyspace(target: ScanTarget, fromHash: number, visit: (key: View, value: View) => boolean): number {
  const { misses, space, keyspace } = target;
  const start = { space, keyspace, fromHash };
  const range = target.isBlank ? undefined : misses.rangeFrom(start, target.expectedCount);
  let isStopped = false;
  const next = scanMerged({ ...target, stored: rangePiece(range, fromHash) }, fromHash, (key, value) => {
    if (visit(key, value)) return true;
    isStopped = true;
    return false;
  });
  if (!isStopped && next < HASHES) misses.missRange(start);
  if (range !== undefined) misses.noteScanned(range);
  return next >= HASHES ? -1 : next;
}

/** Visits records until `visit` returns false or `endHash` is reached. Returns the hash to resume at, or END. */
function scanMerged(sources: ScanSources, fromHash: number, visit: (key: View, value: View) => boolean): number {
  const { space, keyspace, order, isBlank, cache } = sources;
  const { pack, endHash } = sources.stored;
  const dirty = isBlank ? undefined : order.dirty({ space, keyspace, fromHash });
  const changedRecords = order.changed({ space, keyspace, fromHash, endHash });
  let storedAt = sources.stored.from;
  const key = new View();
  const value = new View();
  let changed = changedRecords.next().value;
  for (;;) {
    const storedHash = storedAt < pack.count ? pack.hashAt(storedAt) : END;
    const changedHash = Math.min(dirty?.hash ?? END, changed?.hash ?? END);
    const hash = Math.min(storedHash, changedHash);
    if (hash >= endHash) return endHash;
    if (hash !== changedHash && (storedAt + 1 === pack.count || pack.hashAt(storedAt + 1) !== hash)) {
      // Fast path for the usual case, a single stored record with this hash.
      // It allocates nothing, which matters in a scan of a large slot.
      pack.viewKey(storedAt, key);
      pack.viewValue(storedAt++, value);
      if (!visit(key, value)) return nextHash(hash, endHash);
      continue;
    }
    const firstRef = dirty?.hash === hash ? dirty.ref : 0;
    if (firstRef !== 0) dirty?.next();
    if (firstRef !== 0 && dirty?.hash !== hash && changed?.hash !== hash) {
      cache.viewKey(firstRef, key);
      const isReplaced = storedHash === hash && pack.hasKey(storedAt, key);
      const restAt = isReplaced ? storedAt + 1 : storedAt;
      if (restAt === pack.count || pack.hashAt(restAt) !== hash) {
        // Fast path for a single dirty record with this hash, which is new or replaces the stored record.
        storedAt = restAt;
        if (cache.view(firstRef, value) && !visit(key, value)) return nextHash(hash, endHash);
        continue;
      }
    }
    const group = new Map<string, Candidate>();
    for (; storedAt < pack.count && pack.hashAt(storedAt) === hash; storedAt++) addStored(group, pack, storedAt);
    if (firstRef !== 0) addCached(group, sources, firstRef);
    for (; dirty?.hash === hash; dirty.next()) addCached(group, sources, dirty.ref);
    for (; changed?.hash === hash; changed = changedRecords.next().value) addOverlay(group, changed.entry);
    if (!visitGroup(group, visit)) return nextHash(hash, endHash);
  }
}

function nextHash(hash: number, endHash: number): number {
  return Math.min(hash + 1, endHash);
}

function visitGroup(group: Map<string, Candidate>, visit: (key: View, value: View) => boolean): boolean {
  let goesOn = true;
  const names = group.size === 1 ? group.keys() : [...group.keys()].sort();
  for (const name of names) {
    const candidate = group.get(name);
    if (candidate?.value !== undefined && !visit(candidate.key, candidate.value)) goesOn = false;
  }
  return goesOn;
}

function addTo(group: Map<string, Candidate>, key: View, value: View | undefined): void {
  group.set(key.buf.toString("latin1", key.start, key.end), { key, value });
}

function addStored(group: Map<string, Candidate>, pack: RecordPack, index: number): void {
  const key = new View();
  pack.viewKey(index, key);
  const value = new View();
  pack.viewValue(index, value);
  addTo(group, key, value);
}

function addCached(group: Map<string, Candidate>, { cache }: ScanSources, ref: Ref): void {
  const key = new View();
  cache.viewKey(ref, key);
  const value = new View();
  addTo(group, key, cache.view(ref, value) ? value : undefined);
}

function addOverlay(group: Map<string, Candidate>, entry: OverlayEntry): void {
  const key = rangeView(entry.keyBuf, entry.keyStart, entry.keyEnd);
  if (entry.state === OVERLAY_DELETED) {
    addTo(group, key, undefined);
    return;
  }
  const value = new View();
  entry.view(value);
  addTo(group, key, value);
}

function rangeView(buf: Buffer, start: number, end: number): View {
  const view = new View();
  view.buf = buf;
  view.start = start;
  view.end = end;
  return view;
}
