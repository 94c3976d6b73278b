/**
 * Finds the keys of a partial restore in one base copy, including the B+tree pages of large values.
 * The copy's entries are sorted (docs/formats/keys.md), so a binary search avoids downloading the parts that cannot contain them.
 */

import { hash32 } from "../../../node/base/bytes/hash.ts";
import { KIND_PAGE } from "../../../node/engine/format/key-codec.ts";
import { recordTreeIds } from "../../../node/engine/format/record-format.ts";
import type { SnapshotEntry } from "../../../node/shard/replica/replica-log.ts";
import type { ArchivedTable, BaseCopy } from "../../archive/objects.ts";
import { hashKeyOf, KIND } from "../slot-restorer.ts";
import type { Selection } from "./selection.ts";

/** How many parts of the base copy are cached. Each takes about 4 MiB. */
const CACHED_PARTS = 6;
const PARTS_AHEAD = 3;
const HASH_BYTES = 4;
const TREE_ID_BYTES = 6;

export class BaseSearch {
  readonly #base: BaseCopy;
  readonly #readPart: (part: number) => Promise<Iterable<SnapshotEntry>>;
  readonly #cache = new Map<number, Promise<SnapshotEntry[]>>();
  /** The last key of each part that the search has read, by part number. */
  readonly #lastKeys = new Map<number, Buffer>();

  constructor(base: BaseCopy, readPart: (part: number) => Promise<Iterable<SnapshotEntry>>) {
    this.#base = base;
    this.#readPart = readPart;
  }

  /** Yields the base copy's records whose keys are selected, and then the B+tree pages of their values. */
  async *find(selection: Selection, table: ArchivedTable): AsyncGenerator<SnapshotEntry[]> {
    const treeIds: number[] = [];
    for await (const entries of this.#scan(this.#listRecordPrefixes(selection, table))) {
      const records = entries.filter(({ key }) => selection.matches(nameOf(key)));
      for (const { value } of records) treeIds.push(...recordTreeIds(value, 0, value.length));
      yield records;
    }
    yield* this.#scan(treeIds.map((id) => Buffer.concat([Buffer.of(KIND_PAGE), toBytes(id, TREE_ID_BYTES)])));
  }

  #listRecordPrefixes({ databases, literals }: Selection, table: ArchivedTable): Buffer[] {
    const keyspaces = this.#base.databases?.states.map(({ keyspace }) => keyspace) ?? [0];
    const hashKey = hashKeyOf(table);
    const hashes = literals?.map((key) => toBytes(hash32(hashKey, key, 0, key.length), HASH_BYTES));
    return databases
      .flatMap((database) => keyspaces[database] ?? [])
      .map((keyspace) =>
        keyspace === 0 ? Buffer.of(KIND.record) : Buffer.of(KIND.keyspaceRecord, ...toBytes(keyspace, 4)),
      )
      .flatMap((head) => hashes?.map((hash) => Buffer.concat([head, hash])) ?? [head]);
  }

  /** Yields the base copy's entries whose keys start with any of the given prefixes, in one batch for each part. */
  async *#scan(unsorted: readonly Buffer[]): AsyncGenerator<SnapshotEntry[]> {
    const prefixes = unsorted.toSorted(Buffer.compare);
    const { partCount } = this.#base;
    for (let next = 0, part = 0; next < prefixes.length; part++) {
      part = await this.#findPart(prefixes[next] as Buffer, part);
      if (part === partCount) return;
      const entries = await this.#read(part);
      const found: SnapshotEntry[] = [];
      for (const entry of entries) {
        while (next < prefixes.length && compareStart(entry.key, prefixes[next] as Buffer) > 0) next++;
        if (next === prefixes.length) break;
        if (compareStart(entry.key, prefixes[next] as Buffer) === 0) found.push(entry);
      }
      // If every entry of this part matched, the next parts probably match too, so prefetch them.
      const aheadCount = found.length === entries.length ? Math.min(PARTS_AHEAD, partCount - part - 1) : 0;
      for (let ahead = 1; ahead <= aheadCount; ahead++) this.#read(part + ahead).catch(() => {});
      yield found;
    }
  }

  /**
   * Returns the first part at or after `from` whose last key is not below the prefix, or `partCount` if there is none.
   * The binary search probes `from` first.
   */
  async #findPart(prefix: Buffer, from: number): Promise<number> {
    let [low, high] = [from, this.#base.partCount];
    for (let part = low; low < high; part = (low + high) >>> 1) {
      const lastKey = this.#lastKeys.get(part) ?? (await this.#read(part)).at(-1)?.key;
      if (lastKey !== undefined) this.#lastKeys.set(part, Buffer.from(lastKey));
      // An empty part has no key to compare, so keep searching the parts before it.
      if (lastKey === undefined || compareStart(lastKey, prefix) >= 0) high = part;
      else low = part + 1;
    }
    return low;
  }

  #read(part: number): Promise<SnapshotEntry[]> {
    const entries = this.#cache.get(part) ?? this.#readPart(part).then((all) => [...all]);
    this.#cache.delete(part);
    this.#cache.set(part, entries);
    const [oldest = part] = this.#cache.keys();
    if (this.#cache.size > CACHED_PARTS) this.#cache.delete(oldest);
    return entries;
  }
}

/** Returns 0 if the key starts with the prefix, a negative number if it sorts before the prefix, and a positive number otherwise. */
function compareStart(key: Buffer, prefix: Buffer): number {
  for (let at = 0; at < prefix.length; at++) {
    const difference = (key[at] ?? -1) - (prefix[at] as number);
    if (difference !== 0) return difference;
  }
  return 0;
}

function nameOf(recordKey: Buffer): Buffer {
  return recordKey.subarray((recordKey[0] === KIND.record ? 1 : 5) + HASH_BYTES);
}

function toBytes(value: number, sizeBytes: number): Buffer {
  const bytes = Buffer.alloc(sizeBytes);
  bytes.writeUIntBE(value, 0, sizeBytes);
  return bytes;
}
