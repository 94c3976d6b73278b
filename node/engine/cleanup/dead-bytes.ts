/**
 * Estimates what a slot's `sizeBytes` still counts of deleted data. Trees, trimmed pages and flushed databases leave that
 * figure only when the background work reaches them, and a quota must not wait for that. Only slots of a table with
 * `quota.maxBytes` and standbys keep this estimate. It is not stored: after a restart the collectors go on at once.
 */

import { type BufferRange, readU48 } from "../../base/bytes/bytes.ts";
import { PAGE_KEY_BYTES } from "../cache/cache-entry.ts";
import { descriptorsOffset, isRecordTree, recordPayloadStart, recordType } from "../format/record-format.ts";
import type { TreeId } from "../transaction.ts";
import { BYTES, KEYED, LEAF_MAX_BYTES } from "../trees/page.ts";
import { DESCRIPTOR_BYTES, storedBytesOfByteTree, treeLastPage, treeSizeBytes } from "../trees/tree-pages.ts";

const FULL_PAGE_BYTES = PAGE_KEY_BYTES + LEAF_MAX_BYTES;
/** What a page of a keyed tree takes beside its content, on average. Such a page is at least half full. */
const PAGE_SLACK_BYTES = 256;
/** Trees beyond these count as live until they are collected. */
const MAX_TREES = 65_536;
/**
 * A flush discounts at most this share of a slot whose other databases have keys. The estimate goes by the number of keys,
 * so flushing many small ones again and again would otherwise hide large values of any size.
 */
const MAX_FLUSHED_SHARE = 7 / 8;
/** In a tree's descriptor. */
const KIND_OFFSET = 7;

/** What the estimate needs of a SlotSpace. */
interface Counts {
  readonly sizeBytes: number;
  readonly keyCount: number;
  readonly abandonedCount: number;
  readonly unseenPages: { readonly count: number };
  readonly frozen: { readonly unseenPages: { readonly count: number }; readonly isAbandoned: boolean } | undefined;
}

/** Visits the trees of a record, each with about the bytes that its pages take. */
export function visitTrees({ buf, start, end }: BufferRange, visit: (tree: TreeId, sizeBytes: number) => void): void {
  if (!isRecordTree(buf, start)) return;
  const first = recordPayloadStart(buf, start) + descriptorsOffset(recordType(buf, start));
  for (let at = first; at + DESCRIPTOR_BYTES <= end; at += DESCRIPTOR_BYTES) {
    const contentBytes = buf[at + KIND_OFFSET] === BYTES ? storedBytesOfByteTree(buf, at) : treeSizeBytes(buf, at);
    const pageCount = Math.min(treeLastPage(buf, at), Math.ceil((2 * contentBytes) / LEAF_MAX_BYTES));
    visit(readU48(buf, at), contentBytes + (buf[at + KIND_OFFSET] === KEYED ? pageCount * PAGE_SLACK_BYTES : 0));
  }
}

export class DeadBytes {
  /** What is left of each dropped tree. */
  readonly #trees = new Map<TreeId, number>();
  #treeBytes = 0;
  /** The mean size of a record when a database was last flushed. */
  #abandonedMeanBytes: number | undefined;

  /** The slot's size without what was deleted. */
  liveBytes(slot: Counts): number {
    const { abandonedCount, keyCount } = slot;
    if (keyCount <= abandonedCount) return 0;
    if (abandonedCount > 0 && this.#abandonedMeanBytes === undefined) this.noteFlushed(slot);
    return Math.max(0, Math.round(this.#recordBytes(slot) - abandonedCount * (this.#abandonedMeanBytes ?? 0)));
  }

  /** A database has got a new key space. */
  noteFlushed(slot: Counts): void {
    const { abandonedCount, keyCount } = slot;
    const mayHideKeys = abandonedCount < keyCount;
    const divisor = Math.max(1, keyCount, mayHideKeys ? abandonedCount / MAX_FLUSHED_SHARE : 0);
    this.#abandonedMeanBytes = Math.max(0, this.#recordBytes(slot)) / divisor;
  }

  noteDropped(tree: TreeId, sizeBytes: number): void {
    if (this.#trees.size >= MAX_TREES || this.#trees.has(tree)) return;
    this.#trees.set(tree, sizeBytes);
    this.#treeBytes += sizeBytes;
  }

  /** Pages of a dropped tree have left the slot's size. Infinity: all of them have. */
  noteCollected(tree: TreeId, sizeBytes: number): void {
    const leftBytes = this.#trees.get(tree);
    if (leftBytes === undefined) return;
    this.#treeBytes -= Math.min(leftBytes, sizeBytes);
    if (sizeBytes < leftBytes) this.#trees.set(tree, leftBytes - sizeBytes);
    else this.#trees.delete(tree);
  }

  /** The size of all records with their trees, the abandoned ones included. */
  #recordBytes({ sizeBytes, unseenPages, frozen }: Counts): number {
    const unseenCount = unseenPages.count + (frozen === undefined || frozen.isAbandoned ? 0 : frozen.unseenPages.count);
    return sizeBytes - this.#treeBytes - unseenCount * FULL_PAGE_BYTES;
  }
}
