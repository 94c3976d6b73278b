/**
 * Compares a slot's ordered index with its records while these are hashed. The two lie in different orders, so each record adds
 * a 32-bit hash of what its entry should say, and each entry takes its own away. The result is no part of the slot's hash,
 * because replicas may be at different stages of a build.
 */

import { OperatingError } from "../../base/errors.ts";
import { hash32 } from "../../base/hash.ts";
import { INDEX_KEY_OFFSET, indexKeyspace, recordKeyOffset, recordKeyspace } from "../../engine/key-codec.ts";
import { indexValueEndMs } from "../../engine/ordered/index-format.ts";
import { recordEndMs, recordType } from "../../engine/record-format.ts";
import type { StoreEntry } from "../../engine/store.ts";
import type { Keyspace } from "../../meta/databases.ts";
import type { Throttle } from "./hash-writer.ts";
import type { StoredIndex, StoredSlot } from "./stored-slot.ts";

/** Few, because the store limits a read by the bytes of its values alone. */
const READ_ENTRIES = 256;
const TWO_32 = 2 ** 32;

interface Indexed {
  readonly keyspace: Keyspace;
  readonly type: number;
  readonly endMs: number;
}

export class IndexCheck {
  readonly #slot: StoredSlot;
  readonly #index: StoredIndex;
  #sum = 0;

  constructor(slot: StoredSlot, index: StoredIndex) {
    this.#slot = slot;
    this.#index = index;
  }

  addRecord({ key, value }: StoreEntry): void {
    const indexed = { keyspace: recordKeyspace(key), type: recordType(value, 0), endMs: recordEndMs(value, 0) };
    this.#sum = (this.#sum + this.#hashOf(key, recordKeyOffset(key), indexed)) | 0;
  }

  /** After the last record. @throws OperatingError `IndexWrong` if the index differs, which is then built again. */
  async finish(throttle: Throttle): Promise<void> {
    const { entries, discard } = this.#index;
    for (let slice = await entries.next(READ_ENTRIES); slice.length > 0; slice = await entries.next(READ_ENTRIES)) {
      for (const { key, value } of slice) {
        const pause = throttle.pause();
        if (pause !== undefined) await pause;
        const indexed = {
          keyspace: indexKeyspace(key),
          type: value[0] ?? 0,
          endMs: indexValueEndMs(value, 0, value.length),
        };
        this.#sum = (this.#sum - this.#hashOf(key, INDEX_KEY_OFFSET, indexed)) | 0;
      }
    }
    if (this.#sum === 0) return;
    discard();
    throw new OperatingError(
      "IndexWrong",
      "its ordered index did not match its records and is being built again: verify again later",
    );
  }

  /** 0 for a key that no client sees. */
  #hashOf(key: Buffer, start: number, { keyspace, type, endMs }: Indexed): number {
    const { hashKey, nowMs } = this.#slot;
    if ((endMs !== 0 && endMs <= nowMs) || !this.#index.keyspaces.includes(keyspace)) return 0;
    const k1 = hashKey.k1 ^ Math.imul(keyspace, 0x9e3779b1) ^ (Math.floor(endMs / TWO_32) << 4) ^ type;
    return hash32({ k0: hashKey.k0 ^ (endMs % TWO_32), k1 }, key, start, key.length);
  }
}
