/**
 * A Transaction that only reads, over the database at one moment: for the digest of a slot, which commands' own code
 * makes. Nothing is cached and nothing misses.
 */

import { OperatingError } from "../base/errors.ts";
import { type HashKey, hash32 } from "../base/hash.ts";
import { type Generation, pageKey, recordKey } from "../engine/key-codec.ts";
import { ReadOnlyTransaction } from "../engine/read-only-transaction.ts";
import type { StoreSnapshot } from "../engine/store.ts";
import type { PageNumber, TreeId, View } from "../engine/transaction.ts";

export interface SnapshotPlace {
  readonly snapshot: StoreSnapshot;
  readonly generation: Generation;
  readonly hashKey: HashKey;
  readonly nowMs: number;
}

export class SnapshotTransaction extends ReadOnlyTransaction {
  readonly #place: SnapshotPlace;

  constructor(place: SnapshotPlace) {
    super(place.nowMs, place.hashKey);
    this.#place = place;
  }

  readRecord(buf: Buffer, start: number, end: number, out: View): boolean {
    const { snapshot, generation } = this.#place;
    const value = snapshot.getSync(recordKey(generation, hash32(this.hashKey, buf, start, end), { buf, start, end }));
    return this.show(value, out);
  }

  readPage(tree: TreeId, page: PageNumber, out: View): void {
    const { snapshot, generation } = this.#place;
    const value = snapshot.getSync(pageKey(generation, tree, page));
    if (value === undefined) throw new OperatingError("StoreCorrupt", `page ${page} of tree ${tree} is missing`);
    this.show(value, out);
  }
}
