/**
 * Starts the disk reads of entries that a replay will come to, so that they overlap. Otherwise a replay would wait for the disk
 * once for each entry, and fall behind a leader whose clients wait side by side. It only fills the cache.
 *
 * Records are read by their keys. Only the command knows which pages of a collection it needs. So such an entry is tried out
 * on today's data and rolled back, once its record has had time to arrive.
 */

import { Argv } from "../../base/argv.ts";
import { ENTRY_HEADER_BYTES, EntryHeader, KIND_COMMANDS, readCommand, readHeader } from "../../binlog/entry.ts";
import type { EntryBytes } from "../../binlog/reader.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import type { ShardNode } from "../shard-node.ts";
import type { SlotData } from "../slot-data.ts";
import { tryOutEntry } from "./entry-replay.ts";

/** Entries that all replays of a node look ahead together. Clients' reads queue behind theirs. */
const NODE_DISTANCE = 1024;
const LEAST_DISTANCE = 16;
/** Keys that one look at the log may name, so that it stays short. */
const MAX_KEYS = 2048;
/** A larger entry has many elements, and reads their pages together by itself. */
const MAX_TRIED_BYTES = 4096;

/** A replay that gets through fewer entries between two misses has gained little from what was read ahead. */
const LEAST_GAIN = 8;

/** Returns false to stop behind the entry. */
type Visitor = (data: SlotData, entry: EntryBytes) => boolean;

/** Visits those of the replay's next `distance` entries that it has not visited yet. It may leave out large ones. */
export type Lookahead = (distance: number, visit: Visitor) => void;

const header = new EntryHeader();
const argv = new Argv();

export class ReplayReadAhead {
  readonly #node: ShardNode;
  readonly #makeLookahead: () => Lookahead;
  readonly #keys: Lookahead;
  #pages: Lookahead;
  #keysLeft = 0;
  #visitedCount = 0;
  #hasCollections = false;
  /** Misses in a row with less than LEAST_GAIN before each. */
  #slowCount = 0;

  /** It must be closed. */
  constructor(node: ShardNode, makeLookahead: () => Lookahead) {
    this.#node = node;
    this.#makeLookahead = makeLookahead;
    this.#keys = makeLookahead();
    this.#pages = makeLookahead();
    node.readingAheadCount++;
  }

  /** Call it after each miss of the replay. It replaces the promise of `SlotData.loaded`. */
  start(): void {
    const distance = Math.max(LEAST_DISTANCE, Math.floor(NODE_DISTANCE / this.#node.readingAheadCount));
    const hadCollections = this.#hasCollections;
    this.#keysLeft = MAX_KEYS;
    this.#visitedCount = 0;
    this.#keys(distance, this.#readKeys);
    this.#slowCount = this.#visitedCount < LEAST_GAIN ? this.#slowCount + 1 : 0;
    if (!hadCollections) return;
    // A trial reads one level of a tree. So the entries are tried again, less and less often while that does not help.
    if (this.#slowCount > 1 && Number.isInteger(Math.log2(this.#slowCount))) this.#pages = this.#makeLookahead();
    this.#pages(distance >> 1, this.#readPages);
  }

  close(): void {
    this.#node.readingAheadCount--;
  }

  readonly #readKeys: Visitor = (data, entry) => {
    this.#visitedCount++;
    if (this.#visitKeys(entry, data)) this.#hasCollections = true;
    return this.#keysLeft > 0;
  };

  readonly #readPages: Visitor = (data, entry) => {
    if (entry.end - entry.start <= MAX_TRIED_BYTES && this.#visitKeys(entry)) tryOutEntry(this.#node, data, entry);
    return true;
  };

  /** Has `data` read the entry's records. Answers whether one of its commands works on a collection. */
  #visitKeys(entry: EntryBytes, data?: SlotData): boolean {
    readHeader(entry.view, entry.start, header);
    if (header.kind !== KIND_COMMANDS) return false;
    let hasCollection = false;
    for (let left = header.count, at = entry.start + ENTRY_HEADER_BYTES; left > 0; left--) {
      at = readCommand(entry, { at, end: entry.end }, argv);
      const command = at < 0 ? undefined : this.#node.deps.resolve(argv);
      // The replay refuses such an entry when it comes to it.
      if (typeof command !== "object" || command.scope !== "data") return false;
      hasCollection ||= command.group !== "string" && command.group !== "generic";
      if (data === undefined) continue;
      for (const position of findKeyPositions(command.keys, argv) ?? []) {
        if (this.#keysLeft-- <= 0) return hasCollection;
        data.readAhead?.(argv.database, { buf: argv.buf, start: argv.start(position), end: argv.end(position) });
      }
    }
    return hasCollection;
  }
}
