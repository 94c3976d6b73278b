/**
 * A Transaction that only reads, over one key space of the database at one moment: for the digest of a slot, which commands' own code
 * makes. Nothing is cached and nothing misses.
 */

import { OperatingError } from "../base/errors.ts";
import { type HashKey, hash32 } from "../base/hash.ts";
import { pageKey, type RecordPlace, recordKey } from "../engine/key-codec.ts";
import { ReadOnlyTransaction } from "../engine/read-only-transaction.ts";
import type { StoreSnapshot } from "../engine/store.ts";
import type { PageNumber, TreeId, View } from "../engine/transaction.ts";

export interface SnapshotPlace extends RecordPlace {
  readonly snapshot: StoreSnapshot;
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
    const place = this.#place;
    const value = place.snapshot.getSync(recordKey(place, hash32(this.hashKey, buf, start, end), { buf, start, end }));
    return this.show(value, out);
  }

  readPage(tree: TreeId, page: PageNumber, out: View): void {
    const { snapshot, generation } = this.#place;
    const value = snapshot.getSync(pageKey(generation, tree, page));
    if (value === undefined) throw new OperatingError("StoreCorrupt", `page ${page} of tree ${tree} is missing`);
    this.show(value, out);
  }
}
