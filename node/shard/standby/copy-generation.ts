/**
 * Stores an incoming copy of the source table's slot on a standby's leader. The copy gets a new generation, so the slot's current
 * data stays intact. A restart discards the copy, unless the slot was switched to it. Calls must not overlap.
 */

import { present } from "../../base/assert.ts";
import { EntryView, sizeOfEntry } from "../../base/bytes/entry-view.ts";
import { hash32 } from "../../base/bytes/hash.ts";
import { Pace } from "../../base/time/pace.ts";
import { DatabaseMap } from "../../engine/format/database-map.ts";
import { isDataKey, isIndexKind, KIND_EXPIRY, recordKey } from "../../engine/format/key-codec.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import type { SlotRecord } from "../../engine/format/slot-record.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import { estimateCompressedShare } from "../copies/compressed-share.ts";
import { IncomingCopy, WRITE_BYTES } from "../copies/incoming-copy.ts";
import { type SlotCopiesDeps, spaceOf } from "../copies/slot-switch.ts";
import type { SnapshotEntry, SnapshotState } from "../replica/replica-log.ts";
import type { SlotShard } from "../slot-shard.ts";
import { APPROXIMATE_MARK, KIND_MARK } from "./copy-marks.ts";
import { refusal } from "./refusal.ts";

/** The size of a copy's write batches. The database stalls while it syncs a batch, so larger batches give more throughput. */
const BATCH_BYTES = 2 * WRITE_BYTES;

/** The fields of a `SlotRecord` that describe the stored data, as opposed to the replica and its log. */
export type GenerationContents = Omit<SlotRecord, "replica" | "applied" | "termEnds">;

export class CopyGeneration {
  readonly #shard: SlotShard;
  readonly #state: SnapshotState;
  readonly #deps: SlotCopiesDeps;
  #copy: IncomingCopy | undefined;
  #gathered: SnapshotEntry[] = [];
  /** The bytes received since the disk was last checked for room. */
  #uncheckedBytes = 0;

  constructor(shard: SlotShard, state: SnapshotState, deps: SlotCopiesDeps) {
    this.#shard = shard;
    this.#state = state;
    this.#deps = deps;
  }

  /**
   * Adds entries to the copy. The first entries are buffered, to estimate how well the copy compresses.
   * Entries of an ordered index are dropped, because the replica builds its own.
   * An approximate slot also drops those of the expiry index, because nothing would ever remove them.
   * @throws OperatingError BadEntries, EntryTooNew, NoRoom, and the errors of the database.
   */
  async write(entries: readonly SnapshotEntry[]): Promise<void> {
    const isApproximate = spaceOf(this.#deps.engine, this.#shard).approximation !== undefined;
    for (const entry of entries) {
      const sizeBytes = sizeOfEntry(entry);
      const isView = entry instanceof EntryView;
      const keyBytes = isView ? entry.keyEnd - entry.keyStart : entry.key.length;
      const kind = (isView ? entry.buf[entry.keyStart] : entry.key[0]) ?? 0;
      if (kind === KIND_MARK) this.#checkLevel(entry.value[0] ?? 0);
      if (kind === KIND_EXPIRY && isApproximate) continue;
      if (kind === KIND_MARK && !isApproximate) this.#refuseApproximate(entry);
      if (isDataKey(kind, keyBytes)) {
        this.#gathered.push(entry);
        this.#uncheckedBytes += sizeBytes;
      } else if (!isIndexKind(kind) && kind !== KIND_MARK) {
        const problem = `the copy of slot ${this.#shard.slot} has a key of kind ${kind} with ${keyBytes} bytes`;
        throw refusal("BadEntries", `${problem}; upgrade this cluster, or check the archive with pika backup verify`);
      }
    }
    if (this.#uncheckedBytes >= WRITE_BYTES) await this.#writeGathered();
    else await this.#copy?.append(this.#gathered.splice(0), BATCH_BYTES);
  }

  /** Writes the copy's remaining entries, and resolves when all its entries are durable. */
  async finish(): Promise<void> {
    await (await this.#writeGathered()).finish();
  }

  /** The generation and next tree id of the finished copy. */
  get numbers(): Pick<SlotRecord, "generation" | "nextTreeId"> {
    const { generation, nextTreeId } = present(this.#copy, "the generation of a finished copy");
    return { generation, nextTreeId };
  }

  /** Adds small strings to the internal database of the finished copy, durably. It may be called again with the same keys. */
  async addStrings(strings: readonly SnapshotEntry[]): Promise<GenerationContents> {
    const { engine, store } = this.#deps;
    const { generation, nextTreeId } = this.numbers;
    const { nowMs, keyCount, expiringCount, databases } = this.#state;
    const { hashKey } = spaceOf(engine, this.#shard);
    const map = databases ? new DatabaseMap(databases) : DatabaseMap.first(this.#state);
    const place = { generation, keyspace: map.keyspaces[INTERNAL_DATABASE] as number };
    const batch = store.newBatch();
    let { sizeBytes } = this.#state;
    for (const { key, value } of strings) {
      const storeKey = recordKey(place, hash32(hashKey, key, 0, key.length), { buf: key, start: 0, end: key.length });
      const record = Buffer.concat([Buffer.of(RECORD_STRING), value]);
      batch.put(storeKey, record);
      sizeBytes += key.length + record.length;
    }
    await engine.lock.write(batch, { sync: true });
    map.count(place.keyspace, strings.length, 0);
    const counts = { keyCount: keyCount + strings.length, expiringCount, sizeBytes, databases: map.toRecord() };
    return { generation, nextTreeId, nowMs, ...counts };
  }

  /** Abandons the copy. Its data is deleted in the background. */
  async discard(): Promise<void> {
    const copy = this.#copy;
    this.#copy = undefined;
    this.#gathered = [];
    if (copy === undefined) return;
    await copy.close();
    await this.#deps.engine.incoming.discard(copy.generation);
  }

  async #writeGathered(): Promise<IncomingCopy> {
    const entries = this.#gathered;
    this.#checkRoom(this.#uncheckedBytes);
    this.#gathered = [];
    this.#uncheckedBytes = 0;
    this.#copy ??= await this.#create(entries);
    if (entries.length > 0) await this.#copy.append(entries, BATCH_BYTES);
    return this.#copy;
  }

  /**
   * Checks that the copy fits on the disk, and creates its generation. The sender announces only the uncompressed size.
   * If that does not fit, the compressed size is estimated from `first`, the copy's first entries.
   */
  async #create(first: readonly SnapshotEntry[]): Promise<IncomingCopy> {
    const { engine, store, room } = this.#deps;
    const { sizeBytes } = this.#state;
    if (room.refuseCopy(sizeBytes) !== undefined) this.#checkRoom(estimateCompressedShare(first) * sizeBytes);
    const { write } = engine.lock;
    const pace = new Pace(engine.account, "copy", this.#shard.table);
    return new IncomingCopy(await engine.incoming.create(undefined), false, {
      store,
      write,
      pace,
      signal: undefined,
    });
  }

  /**
   * Throws EntryTooNew if the cluster is below `neededLevel`.
   * Such a cluster may have, or roll back to, nodes that cannot read the entry.
   */
  #checkLevel(neededLevel: number): void {
    const level = this.#deps.node.deps.level();
    if (level >= neededLevel) return;
    const problem = `the copy of slot ${this.#shard.slot} needs feature level ${neededLevel}`;
    throw refusal(
      "EntryTooNew",
      `${problem}, and this cluster has ${level}: upgrade it to the source's release, and raise its feature level`,
    );
  }

  /** An exact slot would keep the wrong counts of an approximate slot's copy, and would never remove its expired keys. */
  #refuseApproximate(mark: SnapshotEntry): void {
    if (!APPROXIMATE_MARK.value.equals(mark.value)) return;
    const remedy = "delete this table, and create it again with keyCount: Approximate";
    throw refusal("BadEntries", `the source has keyCount Approximate, and this standby has Exact: ${remedy}`);
  }

  #checkRoom(sizeBytes: number): void {
    const reason = this.#deps.room.refuseCopy(sizeBytes);
    if (reason !== undefined) throw refusal("NoRoom", reason);
  }
}
