/**
 * Estimates how much of a slot's `sizeBytes` is deleted data. Dropped trees, trimmed pages and databases emptied by FLUSHDB count
 * in `sizeBytes` until background work removes them. A quota must not wait for that.
 * Only standbys and tables with `quota.maxBytes` keep this estimate.
 * It is not stored, because the collectors resume at once after a restart.
 */

import { type BufferRange, readU48 } from "../../base/bytes/bytes.ts";
import { PAGE_KEY_BYTES } from "../cache/cache-entry.ts";
import { descriptorsOffset, isRecordTree, recordPayloadStart, recordType } from "../format/record-format.ts";
import type { TreeId } from "../transaction.ts";
import { BYTES, KEYED, LEAF_MAX_BYTES } from "../trees/page.ts";
import { DESCRIPTOR_BYTES, storedBytesOfByteTree, treeLastPage, treeSizeBytes } from "../trees/tree-pages.ts";

const FULL_PAGE_BYTES = PAGE_KEY_BYTES + LEAF_MAX_BYTES;
/**
 * The estimated overhead of a keyed tree's page: its stored size minus its content.
 * To estimate the number of pages, `visitTrees` assumes that each page is at least half full.
 */
const PAGE_SLACK_BYTES = 256;
/** The most dropped trees that are tracked. Further dropped trees count as live until they are collected. */
const MAX_TREES = 65_536;
/**
 * After FLUSHDB, at most this share of the slot's size counts as deleted, as long as other databases still have keys.
 * The estimate assumes that all keys have the same size. So without this cap, a client could hide large values from its quota by
 * repeatedly writing and flushing many tiny keys in another database.
 */
const MAX_FLUSHED_SHARE = 7 / 8;
/** The offset of the tree's kind within its descriptor. */
const KIND_OFFSET = 7;

/** The fields of SlotSpace from which DeadBytes computes its estimate. */
interface Counts {
  readonly sizeBytes: number;
  readonly keyCount: number;
  readonly abandonedCount: number;
  readonly unseenPages: { readonly count: number };
  readonly frozen: { readonly unseenPages: { readonly count: number }; readonly isAbandoned: boolean } | undefined;
}

/** Calls `visit` for each tree of a record, with the approximate size of the tree's pages. */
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
  /** The bytes of each dropped tree that are not collected yet. */
  readonly #trees = new Map<TreeId, number>();
  #treeBytes = 0;
  /** The assumed size of each record that FLUSHDB has abandoned. It is based on the slot's mean record size at the last FLUSHDB. */
  #abandonedMeanBytes: number | undefined;

  /** Returns the slot's estimated size without deleted data. */
  liveBytes(slot: Counts): number {
    const { abandonedCount, keyCount } = slot;
    if (keyCount <= abandonedCount) return 0;
    if (abandonedCount > 0 && this.#abandonedMeanBytes === undefined) this.noteFlushed(slot);
    return Math.max(0, Math.round(this.#recordBytes(slot) - abandonedCount * (this.#abandonedMeanBytes ?? 0)));
  }

  /** Updates the estimate after FLUSHDB has given a database a new key space. */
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

  /**
   * Called when `sizeBytes` of a dropped tree were deleted and subtracted from the slot's size.
   * Removes those bytes from the estimate. Pass Infinity once the whole tree is deleted.
   */
  noteCollected(tree: TreeId, sizeBytes: number): void {
    const leftBytes = this.#trees.get(tree);
    if (leftBytes === undefined) return;
    this.#treeBytes -= Math.min(leftBytes, sizeBytes);
    if (sizeBytes < leftBytes) this.#trees.set(tree, leftBytes - sizeBytes);
    else this.#trees.delete(tree);
  }

  /** Returns the slot's size without dropped trees and trimmed pages. Records that FLUSHDB has abandoned still count. */
  #recordBytes({ sizeBytes, unseenPages, frozen }: Counts): number {
    const unseenCount = unseenPages.count + (frozen === undefined || frozen.isAbandoned ? 0 : frozen.unseenPages.count);
    return sizeBytes - this.#treeBytes - unseenCount * FULL_PAGE_BYTES;
  }
}
