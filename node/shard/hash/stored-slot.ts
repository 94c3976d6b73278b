/** A read-only snapshot of a slot's records and pages at one log position. It may stay open for a long time, and must be closed. */

import type { HashKey } from "../../base/bytes/hash.ts";
import type { Engine } from "../../engine/engine.ts";
import { indexRunRange, indexStateKey, pageKey, recordRange, treeRange } from "../../engine/format/key-codec.ts";
import type { AppliedPosition, SlotRecord } from "../../engine/format/slot-record.ts";
import { decodeIndexState } from "../../engine/ordered/index-format.ts";
import type { Store, StoreIterator, StorePin, StoreRange, StoreSnapshot } from "../../engine/store/store.ts";
import type { PageNumber, TreeId } from "../../engine/transaction.ts";
import { DATABASE_COUNT, type Keyspace } from "../../meta/tables/databases.ts";
import { STEP_BYTES, type Throttle } from "./hash-writer.ts";

const START: AppliedPosition = { term: 0, index: 0, crc: 0 };
/** The most pages that one step of `scanPages` reads. */
const SCAN_PAGES = 64;

/** A complete ordered index. */
export interface StoredIndex {
  /** One iterator over the blocks of each sorted run of the index, oldest run first. */
  readonly runs: readonly StoreIterator[];
  /** The key spaces of the clients' databases. */
  readonly keyspaces: readonly Keyspace[];
  /** Discards the index, so that the replica rebuilds it. */
  readonly discard: () => void;
}

export interface StoredSlotSource {
  readonly engine: Pick<Engine, "iterateWhole" | "awaitRange">;
  /** The snapshot from which `record` was read. The caller closes it. */
  readonly snapshot: StoreSnapshot;
  readonly record: SlotRecord | undefined;
  readonly hashKey: HashKey;
  /**
   * Discards the slot's ordered index if it proves wrong.
   * `StoredSlot` opens the index only if this is set and the index is complete.
   */
  readonly discardIndex?: (() => void) | undefined;
}

export class StoredSlot {
  readonly position: AppliedPosition;
  /** The slot's time at that position, in milliseconds since 1970. */
  readonly nowMs: number;
  readonly hashKey: HashKey;
  /** The records of each database, by its number. */
  readonly databases: StoreIterator[] = [];
  index: StoredIndex | undefined;
  readonly #generation: number;
  #pin: StorePin | undefined;
  #iterate: ((range: StoreRange) => StoreIterator) | undefined;

  /** @param record undefined where the slot has never had data. */
  constructor(record: SlotRecord | undefined, hashKey: HashKey) {
    this.position = record?.applied ?? START;
    this.nowMs = record?.nowMs ?? 0;
    this.#generation = record?.generation ?? 0;
    this.hashKey = hashKey;
  }

  static async open(store: Store, source: StoredSlotSource): Promise<StoredSlot> {
    const { engine, snapshot, record, hashKey, discardIndex } = source;
    const slot = new StoredSlot(record, hashKey);
    if (record === undefined) return slot;
    try {
      const pin = store.pin(snapshot);
      slot.#pin = { getMany: (keys) => engine.awaitRange("verify", pin.getMany(keys)), close: () => pin.close() };
      slot.#iterate = (range) => {
        const iterator = store.iterate(range);
        return {
          next: (count, maxBytes) => engine.awaitRange("verify", iterator.next(count, maxBytes)),
          close: () => iterator.close(),
        };
      };
      const keyspaces = record.databases?.states.map(({ keyspace }) => keyspace) ?? [0];
      for (const keyspace of keyspaces) {
        slot.databases.push(
          engine.iterateWhole(recordRange({ generation: record.generation, keyspace }, 0), snapshot, "verify"),
        );
      }
      if (discardIndex === undefined) return slot;
      const { generation } = record;
      const [value] = await slot.#pin.getMany([indexStateKey(generation)]);
      const state = value && decodeIndexState(value, record);
      if (!state?.isMaintained || state.buildFrom !== undefined) return slot;
      const runs = state.runs.list.map(({ id }) => store.iterate(indexRunRange({ generation, run: id }), snapshot));
      slot.index = { runs, keyspaces: keyspaces.slice(0, DATABASE_COUNT), discard: discardIndex };
      return slot;
    } catch (error) {
      await slot.close();
      throw error;
    }
  }

  async readPages(tree: TreeId, pages: readonly PageNumber[]): Promise<readonly (Buffer | undefined)[]> {
    return (await this.#pin?.getMany(pages.map((page) => pageKey(this.#generation, tree, page)))) ?? [];
  }

  /**
   * Reads a tree's pages in stored order, only to bring them into the OS page cache.
   * It reads the tree's current pages, because the snapshot is closed by now. Those that have not changed are the snapshot's too.
   */
  async scanPages(tree: TreeId, throttle: Throttle): Promise<void> {
    const pages = this.#iterate?.({ ...treeRange(this.#generation, tree), valueBytes: 1 });
    if (pages === undefined) return;
    try {
      while ((await pages.next(SCAN_PAGES, STEP_BYTES)).length > 0) await throttle.pause();
    } finally {
      await pages.close();
    }
  }

  async close(): Promise<void> {
    await Promise.allSettled(
      [this.#pin, ...(this.index?.runs ?? []), ...this.databases].map((handle) => handle?.close()),
    );
  }
}
