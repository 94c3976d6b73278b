/**
 * Prefetches the data of the entries that a replay will reach next, so that the disk reads overlap. Otherwise a replay would wait
 * for the disk once per entry, and fall behind a leader whose clients read in parallel. It only fills the cache.
 *
 * Records are prefetched by key. But only the command knows which pages of a collection it needs.
 * So such an entry is executed on the current data and rolled back, once its record has had time to load.
 */

import { Argv } from "../../base/argv.ts";
import { ENTRY_HEADER_BYTES, EntryHeader, KIND_COMMANDS, readCommand, readHeader } from "../../binlog/entry.ts";
import type { EntryBytes } from "../../binlog/reader.ts";
import { needOf } from "../../commands/table/command.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import type { ShardNode } from "../shard-node.ts";
import type { SlotData } from "../slot-data.ts";
import { tryOutEntry } from "./entry-replay.ts";

/**
 * How many entries all replays of a node look ahead in total.
 * It is limited because clients' disk reads queue behind the prefetches.
 */
const NODE_DISTANCE = 1024;
const LEAST_DISTANCE = 16;
/** The most keys that one call of `start` prefetches, so that the call stays short. */
const MAX_KEYS = 2048;
/**
 * Entries above this size are not executed ahead of time to prefetch their pages.
 * Their commands have many elements, and already read their pages in batches.
 */
const MAX_TRIED_BYTES = 4096;

/** If a replay advances fewer entries than this between two cache misses, prefetching has gained little. */
const LEAST_GAIN = 8;

/** A callback for each log entry ahead of the replay. It returns false to stop the iteration. */
type Visitor = (data: SlotData, entry: EntryBytes) => boolean;

/** Visits the replay's next `distance` entries, except those that an earlier call has visited. It may stop where the log is not in memory. */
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
  /** The number of consecutive misses before which the replay advanced fewer than LEAST_GAIN entries. */
  #slowCount = 0;

  /** The caller must call `close` when the replay ends. */
  constructor(node: ShardNode, makeLookahead: () => Lookahead) {
    this.#node = node;
    this.#makeLookahead = makeLookahead;
    this.#keys = makeLookahead();
    this.#pages = makeLookahead();
    node.readingAheadCount++;
  }

  /** Starts prefetching. Call it after each cache miss of the replay. */
  start(): void {
    const distance = Math.max(LEAST_DISTANCE, Math.floor(NODE_DISTANCE / this.#node.readingAheadCount));
    const hadCollections = this.#hasCollections;
    this.#keysLeft = MAX_KEYS;
    this.#visitedCount = 0;
    this.#keys(distance, this.#readKeys);
    this.#slowCount = this.#visitedCount < LEAST_GAIN ? this.#slowCount + 1 : 0;
    if (!hadCollections) return;
    // Executing an entry ahead of time prefetches only one level of its B+tree.
    // So while the replay stays slow, execute the same entries again to load deeper levels, with exponential backoff.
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

  /**
   * Prefetches the entry's records into `data`, if that is given.
   * Returns whether any of the entry's commands works on a collection.
   */
  #visitKeys(entry: EntryBytes, data?: SlotData): boolean {
    readHeader(entry.view, entry.start, header);
    if (header.kind !== KIND_COMMANDS) return false;
    let hasCollection = false;
    for (let left = header.count, at = entry.start + ENTRY_HEADER_BYTES; left > 0; left--) {
      at = readCommand(entry, { at, end: entry.end }, argv);
      const command = at < 0 ? undefined : this.#node.deps.resolve(argv);
      // Skip an entry with an unknown or damaged command. The replay reports it when it gets there.
      if (typeof command !== "object" || command.scope !== "data") return false;
      hasCollection ||= command.group !== "string" && command.group !== "generic";
      if (data === undefined) continue;
      for (const position of findKeyPositions(command.keys, argv) ?? []) {
        if (this.#keysLeft-- <= 0) return hasCollection;
        const key = { buf: argv.buf, start: argv.start(position), end: argv.end(position) };
        data.readAhead({ database: argv.database, key, need: needOf(command, argv) }, "replay");
      }
    }
    return hasCollection;
  }
}
