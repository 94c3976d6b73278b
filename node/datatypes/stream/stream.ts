/**
 * A stream: a record with a header, a tree of entries and, while it has groups, a tree of groups (docs/formats/keys.md).
 * An object is a handle for one key at a time: `open` it, work, and `save` it. An empty stream keeps its key.
 *
 * Invariants
 * 1. No entry's id is above `lastId`, so entries are only added at the end of their tree.
 * 2. Every change writes the record, even if its bytes stay the same. WATCH and blocked readers rely on that write.
 */

import type { Argv } from "../../base/argv.ts";
import { readU16, readU32, readU48, writeU16, writeU32, writeU48 } from "../../base/bytes/bytes.ts";
import { RECORD_STREAM, STREAM_HEADER_BYTES } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";
import { LiveRecord, TREE_FORM } from "../record.ts";
import { Scratch } from "../scratch.ts";
import { StreamGroup } from "./consumer-group.ts";
import { type NewFields, StreamEntries } from "./entries.ts";
import { streamFacts } from "./facts.ts";
import { GroupTree } from "./group-tree.ts";
import { readId, type StreamId, writeId } from "./id.ts";

/**
 * The size limits of a stream node, a block of entries that approximate trimming (`~`) removes together.
 * They are Redis's defaults.
 * Changing them would change what a trim removes, and so needs a new feature level.
 */
export const NODE_ENTRIES = 100;
const NODE_BYTES = 4096;

const VERSION = 1;
/** The offsets of the fields in the stream's header. */
const NODE_COUNT_AT = 1;
const NODE_BYTES_AT = 2;
const NODE_AT = 4;
const NEXT_NUMBER_AT = 10;
const LAST_ID_AT = 16;
const MAX_DELETED_ID_AT = 32;
const ENTRIES_ADDED_AT = 48;
const ENTRIES_LIMIT_AT = 56;
const GROUPS_LIMIT_AT = 60;

const scratch = new Scratch();

export class Stream {
  readonly record: LiveRecord;
  readonly entries = new StreamEntries();
  lastId: StreamId = 0n;
  /** The largest id that XDEL has removed. Trimming does not count. */
  maxDeletedId: StreamId = 0n;
  /** The number of entries ever added to the stream, as a signed 64-bit integer. */
  entriesAdded = 0n;
  readonly #groups = new GroupTree();
  /** The number of the last node (trimming block), and how many entries and bytes were added to it. */
  #node = 0;
  #nodeCount = 0;
  #nodeBytes = 0;
  #firstId: StreamId | undefined;

  constructor(record = new LiveRecord()) {
    this.record = record;
  }

  /** Whether the key holds a stream. */
  get exists(): boolean {
    return this.record.type === RECORD_STREAM;
  }

  /** Opens the key in argument `index`. Returns false if it has another type. */
  open(tx: Transaction, argv: Argv, index: number): boolean {
    if (!this.record.findArgument(tx, argv, index)) return true;
    if (this.record.type !== RECORD_STREAM) return false;
    this.load(tx);
    return true;
  }

  /** Loads the stream from `record`, which must already be looked up. */
  load(tx: Transaction): void {
    const { buf, payloadStart: at, payloadSize } = this.record;
    const groups = this.#groups;
    this.#nodeCount = buf[at + NODE_COUNT_AT] as number;
    this.#nodeBytes = readU16(buf, at + NODE_BYTES_AT);
    this.#node = readU48(buf, at + NODE_AT);
    this.lastId = readId(buf, at + LAST_ID_AT);
    this.maxDeletedId = readId(buf, at + MAX_DELETED_ID_AT);
    this.entriesAdded = buf.readBigInt64BE(at + ENTRIES_ADDED_AT);
    this.#firstId = undefined;
    this.entries.tree.open(tx, buf, at + STREAM_HEADER_BYTES);
    this.entries.tree.pageLimit = readU32(buf, at + ENTRIES_LIMIT_AT);
    groups.nextNumber = readU48(buf, at + NEXT_NUMBER_AT);
    groups.isEdited = false;
    groups.exists = payloadSize > STREAM_HEADER_BYTES + DESCRIPTOR_BYTES;
    if (!groups.exists) return;
    groups.tree.open(tx, buf, at + STREAM_HEADER_BYTES + DESCRIPTOR_BYTES);
    groups.tree.pageLimit = readU32(buf, at + GROUPS_LIMIT_AT);
  }

  /** Starts an empty stream that replaces the key's value. The caller must call `save`. */
  create(tx: Transaction): void {
    this.record.discardTrees(tx);
    this.entries.tree.create(tx);
    this.lastId = this.maxDeletedId = this.entriesAdded = 0n;
    this.#node = this.#nodeCount = this.#nodeBytes = 0;
    this.#firstId = undefined;
    this.#groups.exists = false;
    this.#groups.nextNumber = 1;
  }

  save(): void {
    const { tree } = this.entries;
    const groups = this.#groups;
    tree.keepNumbersFree();
    if (groups.exists) groups.tree.keepNumbersFree();
    const sizeBytes = STREAM_HEADER_BYTES + (groups.exists ? 2 : 1) * DESCRIPTOR_BYTES;
    const at = scratch.take(sizeBytes);
    const { buf } = scratch;
    buf[at] = VERSION;
    buf[at + NODE_COUNT_AT] = this.#nodeCount;
    writeU16(buf, at + NODE_BYTES_AT, this.#nodeBytes);
    writeU48(buf, at + NODE_AT, this.#node);
    writeU48(buf, at + NEXT_NUMBER_AT, groups.nextNumber);
    writeId(buf, at + LAST_ID_AT, this.lastId);
    writeId(buf, at + MAX_DELETED_ID_AT, this.maxDeletedId);
    buf.writeBigInt64BE(BigInt.asIntN(64, this.entriesAdded), at + ENTRIES_ADDED_AT);
    writeU32(buf, at + ENTRIES_LIMIT_AT, tree.pageLimit);
    writeU32(buf, at + GROUPS_LIMIT_AT, groups.exists ? groups.tree.pageLimit : 0);
    tree.writeDescriptor(buf, at + STREAM_HEADER_BYTES);
    if (groups.exists) groups.tree.writeDescriptor(buf, at + STREAM_HEADER_BYTES + DESCRIPTOR_BYTES);
    this.record.write(tree.tx, RECORD_STREAM | TREE_FORM, buf, at, at + sizeBytes);
    groups.isEdited = false;
  }

  /** Whether a group has changed since the stream was opened or saved. */
  get hasEditedGroups(): boolean {
    return this.#groups.isEdited;
  }

  /** Saves the stream only if a group has changed, so that a command without an effect makes no log entry. */
  saveGroups(): void {
    if (this.#groups.isEdited) this.save();
  }

  // ---- entries

  get length(): number {
    return this.entries.count();
  }

  /** Returns the id of the first entry, or 0 if the stream is empty. */
  firstId(): StreamId {
    this.#firstId ??= this.entries.idAt(0);
    return this.#firstId;
  }

  /** Returns the number of entries with an id up to and including `id`. If `id` is at least `lastId`, no tree page is read. */
  countUpTo(id: StreamId): number {
    return id >= this.lastId ? this.length : this.entries.countBelow(id + 1n);
  }

  /** Counts the nodes (trimming blocks) from the first entry to the last, including nodes in between that XDEL has emptied. */
  countNodes(): number {
    const { entries, length } = this;
    return length === 0 ? 0 : Math.min(length, entries.nodeAt(length - 1) - entries.nodeAt(0) + 1);
  }

  /** Adds an entry whose id is above all that the stream has. */
  append(id: StreamId, fields: NewFields): void {
    const { source, first } = fields;
    let sizeBytes = 0;
    for (let i = first; i < source.count; i++) sizeBytes += source.lengthOf(i);
    if (this.length === 0 || this.#nodeCount >= NODE_ENTRIES || this.#nodeBytes + sizeBytes >= NODE_BYTES) {
      this.#node++;
      this.#nodeCount = this.#nodeBytes = 0;
    }
    this.#nodeCount++;
    this.#nodeBytes = Math.min(NODE_BYTES, this.#nodeBytes + sizeBytes);
    this.entries.add(id, this.#node, fields);
    this.lastId = id;
    this.entriesAdded++;
    this.#firstId = undefined;
  }

  /** Deletes an entry. Returns false if it does not exist. */
  delete(id: StreamId): boolean {
    if (!this.entries.delete(id)) return false;
    if (id > this.maxDeletedId) this.maxDeletedId = id;
    streamFacts.deletions++;
    this.#firstId = undefined;
    return true;
  }

  /**
   * Removes the oldest `count` entries, and returns how many it removed.
   * With `isByNodes`, as in `XTRIM ~`, it removes only whole stream nodes (blocks of entries), and so may remove fewer.
   */
  trim(count: number, isByNodes: boolean): number {
    const removed = isByNodes ? this.entries.findNodeStart(count) : count;
    if (removed > 0) {
      this.entries.removeFirst(removed);
      streamFacts.trims++;
    }
    this.#firstId = undefined;
    return removed;
  }

  /** Trims the entries at the positions [from, to), which need not be the oldest. */
  trimRange(from: number, to: number): void {
    if (from === 0) this.entries.removeFirst(to);
    else this.entries.tree.removeRange(from, to);
    streamFacts.trims++;
    this.#firstId = undefined;
  }

  // ---- groups

  /** Returns the group, or undefined if the group or the stream does not exist. */
  findGroup(name: Buffer): StreamGroup | undefined {
    return this.exists ? StreamGroup.find(this.#groups, name) : undefined;
  }

  countGroups(): number {
    return StreamGroup.count(this.#groups);
  }

  groups(): Iterable<StreamGroup> {
    return StreamGroup.all(this.#groups);
  }

  /** Returns a new group, which the caller must `store`. The name must be unused. */
  createGroup(name: Buffer): StreamGroup {
    this.#groups.ensure(this.entries.tree.tx);
    return StreamGroup.create(this.#groups, name);
  }
}
