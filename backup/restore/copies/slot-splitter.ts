/**
 * Splits an archived slot's data in two:
 * - The "copy" is sent in bulk. It has the records that the target can store unchanged, with their B+tree pages.
 * - The "rest" is everything else. slot-restorer.ts writes it afterwards, with ordinary commands.
 *
 * Invariants
 * 1. Each key goes to exactly one of the two, with all its pages. This does not apply to a key that the log has overwritten.
 * 2. The copy has no expired key, and no key that replaying the log would read or write.
 */

import { assert } from "../../../node/base/assert.ts";
import { type HashKey, hash32 } from "../../../node/base/bytes/hash.ts";
import type { StoredRecord } from "../../../node/commands/keys/stored-key.ts";
import { INLINE_STRING_MAX_BYTES } from "../../../node/datatypes/string/long-string.ts";
import { isDataKey, isIndexKind, KIND_PAGE, recordKey } from "../../../node/engine/format/key-codec.ts";
import {
  isRecordTree,
  recordDueMs,
  recordEndMs,
  recordPayloadStart,
  recordTreeIds,
} from "../../../node/engine/format/record-format.ts";
import { DATABASE_COUNT, type Keyspace } from "../../../node/meta/tables/databases.ts";
import { PAGE_TAG } from "../../../node/meta/tables/restore-copies.ts";
import type { SnapshotEntry } from "../../../node/shard/replica/replica-log.ts";
import { Overwrites } from "../core/overwrites.ts";
import type { TouchedKeys } from "../core/touched-keys.ts";
import { KIND } from "../slot-restorer.ts";

const GENERATION_BYTES = 8;
const TREE_ID_BYTES = 6;
/**
 * The most B+trees of large values in one slot's copy, which bounds the memory of `#copiedTrees`.
 * Further values are written key by key.
 */
const MAX_TREES = 1_000_000;

export interface SlotSplitterDeps {
  readonly hashKey: HashKey;
  /** The key space of each database. */
  readonly keyspaces: readonly Keyspace[];
  readonly log: Overwrites | TouchedKeys;
  /** Keys that expire at or before this time are not restored. */
  readonly goneUntilMs: () => number;
  /** Whether the key may be sent as part of the slot's copy. Special keys, such as the restore's journal, go to `toRest` instead. */
  readonly isOrdinary: (database: number, record: StoredRecord) => boolean;
  /** Adds an item to the slot's copy. `tag` is the database number of a record, or PAGE_TAG for a page. */
  readonly toCopy: (tag: number, item: SnapshotEntry) => void;
  readonly toRest: (entry: SnapshotEntry) => void;
}

export class SlotSplitter {
  /** The numbers of keys in the copy. `lastingCount` counts the keys without an expiry. */
  readonly counts = { keyCount: 0, lastingCount: 0 };
  readonly #deps: SlotSplitterDeps;
  readonly #copiedTrees = new Set<number>();
  #hasSeenPage = false;

  constructor(deps: SlotSplitterDeps) {
    this.#deps = deps;
  }

  /**
   * Routes one entry of the base copy to `toCopy` or `toRest`, or drops it if it is not needed.
   * Call it in the entries' stored order.
   */
  takeEntry(entry: SnapshotEntry): void {
    const { toCopy, toRest } = this.#deps;
    const { key } = entry;
    const kind = key[0] as number;
    if (kind === KIND.expiry || isIndexKind(kind)) return;
    if (kind === KIND.record || kind === KIND.keyspaceRecord) this.#takeRecord(entry);
    else if (kind === KIND_PAGE && isDataKey(kind, key.length)) {
      this.#hasSeenPage = true;
      if (this.#copiedTrees.has(key.readUIntBE(1, TREE_ID_BYTES))) toCopy(PAGE_TAG, entry);
      else toRest(entry);
    } else toRest(entry);
  }

  /** Routes a key's final string value, as set by the log, to `toCopy` or `toRest`. */
  takeOverwrite(database: number, record: StoredRecord): void {
    const { hashKey, keyspaces, toRest } = this.#deps;
    const { key, value } = record;
    const isInline = value.length - recordPayloadStart(value, 0) <= INLINE_STRING_MAX_BYTES;
    if (isInline && this.#tryCopy(database, record)) return;
    const place = { generation: 0, keyspace: keyspaces[database] as Keyspace };
    const stored = recordKey(place, hash32(hashKey, key, 0, key.length), { buf: key, start: 0, end: key.length });
    toRest({ key: stored.subarray(GENERATION_BYTES), value });
  }

  #takeRecord(entry: SnapshotEntry): void {
    const { keyspaces, log, toRest } = this.#deps;
    const { key, value } = entry;
    const isFirstKeyspace = key[0] === KIND.record;
    const hashAt = isFirstKeyspace ? 1 : 5;
    const database = keyspaces.indexOf(isFirstKeyspace ? 0 : key.readUInt32BE(1));
    const record = { key: key.subarray(hashAt + 4), value };
    if (log instanceof Overwrites && log.has(database, record.key)) return;
    const isReplayed = !(log instanceof Overwrites) && log.has(key.readUInt32BE(hashAt));
    const isTree = isRecordTree(value, 0);
    // A value with B+tree pages can join the copy only if it is in key space 0.
    // In other key spaces, the record sorts after its pages, so those pages have already gone to `toRest`.
    const lacksPages = isTree && (!isFirstKeyspace || this.#copiedTrees.size >= MAX_TREES);
    if (isReplayed || lacksPages || !this.#tryCopy(database, record)) toRest(entry);
    else if (isTree) {
      assert(!this.#hasSeenPage, "a base copy has the records of key space 0 before its pages");
      for (const tree of recordTreeIds(value, 0, value.length)) this.#copiedTrees.add(tree);
    }
  }

  #tryCopy(database: number, record: StoredRecord): boolean {
    const { goneUntilMs, isOrdinary, toCopy } = this.#deps;
    if (database < 0 || database >= DATABASE_COUNT || !isOrdinary(database, record)) return false;
    const dueMs = recordDueMs(record.value, 0);
    if (dueMs !== 0 && dueMs <= goneUntilMs()) return false;
    toCopy(database, record);
    this.counts.keyCount++;
    if (recordEndMs(record.value, 0) === 0) this.counts.lastingCount++;
    return true;
  }
}
