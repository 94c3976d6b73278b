/** A slot's records and pages as the database has them at one log position. It may be held for long, and must be closed. */

import type { HashKey } from "../../base/hash.ts";
import { pageKey, recordRange } from "../../engine/key-codec.ts";
import type { AppliedPosition, SlotRecord } from "../../engine/slot-record.ts";
import type { Store, StoreIterator, StorePin, StoreSnapshot } from "../../engine/store.ts";
import type { PageNumber, TreeId } from "../../engine/transaction.ts";

const START: AppliedPosition = { term: 0, index: 0, crc: 0 };

export class StoredSlot {
  readonly position: AppliedPosition;
  /** The slot's time at that position, in milliseconds since 1970. */
  readonly nowMs: number;
  readonly hashKey: HashKey;
  /** The records of each database, by its number. */
  readonly databases: StoreIterator[] = [];
  readonly #generation: number;
  #pin: StorePin | undefined;

  /** @param record undefined where the slot has never had data. */
  constructor(record: SlotRecord | undefined, hashKey: HashKey) {
    this.position = record?.applied ?? START;
    this.nowMs = record?.nowMs ?? 0;
    this.#generation = record?.generation ?? 0;
    this.hashKey = hashKey;
  }

  /** @param snapshot the one that `record` was read in. The caller closes it. */
  static async open(
    store: Store,
    { snapshot, record, hashKey }: { snapshot: StoreSnapshot; record: SlotRecord | undefined; hashKey: HashKey },
  ): Promise<StoredSlot> {
    const slot = new StoredSlot(record, hashKey);
    if (record === undefined) return slot;
    try {
      slot.#pin = store.pin(snapshot);
      for (const { keyspace } of record.databases?.states ?? [{ keyspace: 0 }]) {
        slot.databases.push(store.iterate(recordRange({ generation: record.generation, keyspace }, 0), snapshot));
      }
      return slot;
    } catch (error) {
      await slot.close();
      throw error;
    }
  }

  async readPages(tree: TreeId, pages: readonly PageNumber[]): Promise<readonly (Buffer | undefined)[]> {
    return (await this.#pin?.getMany(pages.map((page) => pageKey(this.#generation, tree, page)))) ?? [];
  }

  async close(): Promise<void> {
    await Promise.allSettled([this.#pin, ...this.databases].map((handle) => handle?.close()));
  }
}
