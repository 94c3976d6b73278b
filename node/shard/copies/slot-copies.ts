/**
 * Snapshots of a whole slot in the engine. They are sent, received, and hashed to compare replicas.
 *
 * Invariants
 * 1. A snapshot is the slot's state at the applied index in the snapshot's own slot record. Writes continue while it is open.
 * 2. An incoming snapshot is stored in a generation of its own until `commit` switches the slot to it (slot-switch.ts).
 */

import { assert } from "../../base/assert.ts";
import { Pace } from "../../base/time/pace.ts";
import { COMPACT_FROM_BYTES } from "../../engine/cleanup/garbage.ts";
import { generationDataRange, generationRange, slotKey } from "../../engine/format/key-codec.ts";
import { decodeSlotRecord, type SlotRecord } from "../../engine/format/slot-record.ts";
import type { StoreSnapshot } from "../../engine/store/store.ts";
import { StoredSlot } from "../hash/stored-slot.ts";
import type {
  NodeLogUse,
  RangeComparison,
  SnapshotEntry,
  SnapshotRange,
  SnapshotSink,
  SnapshotSource,
  SnapshotState,
} from "../replica/replica-log.ts";
import type { SlotCopies } from "../replica/slot-replica.ts";
import type { SlotShard } from "../slot-shard.ts";
import { CopyAtLeader, type CopyTarget } from "../standby/copy-at-leader.ts";
import { IncomingCopy } from "./incoming-copy.ts";
import { readKeyEntries } from "./key-entries.ts";
import { OutgoingCopy } from "./outgoing-copy.ts";
import { type SlotCopiesDeps, spaceOf, switchSlot } from "./slot-switch.ts";

export class EngineSlotCopies implements SlotCopies {
  readonly #deps: SlotCopiesDeps;
  readonly #copyLogBytes: () => number;

  constructor(deps: SlotCopiesDeps, copyLogBytes: () => number) {
    this.#copyLogBytes = copyLogBytes;
    this.#deps = deps;
  }

  refuse(sizeBytes: number): string | undefined {
    return this.#deps.room.refuseCopy(sizeBytes);
  }

  /**
   * Opens a snapshot to send.
   * @throws OperatingError SourceDiskShort (source-room.ts), and the errors of `Flusher.flush`.
   */
  async open(shard: SlotShard, receiverIndex: number, skipsIndex: boolean): Promise<SnapshotSource> {
    const { engine, room } = this.#deps;
    const space = spaceOf(engine, shard);
    // A flush waits for the commit, which may in turn be waiting for this very snapshot's receiver.
    const mayWait = shard.isConsistent || shard.flushableIndex < shard.state.index;
    if (!mayWait || engine.durableIndex(space) <= receiverIndex) await engine.flusher.flush(space);
    const rangeOf = skipsIndex ? generationDataRange : generationRange;
    return await this.#freeze(shard, (snapshot, record) => {
      const iterator = record && room.sources.guard(() => engine.iterateWhole(rangeOf(record.generation), snapshot));
      return new OutgoingCopy(iterator, record, this.#paceOf(shard));
    });
  }

  async install(shard: SlotShard, state: SnapshotState, signal?: AbortSignal): Promise<SnapshotSink> {
    const { engine, store } = this.#deps;
    const kept = engine.incoming.take(shard);
    const generation = kept ?? (await engine.incoming.create(shard));
    await separateFiles(shard, this.#deps);
    const { write } = engine.lock;
    const copy = new IncomingCopy(generation, kept !== undefined, {
      store,
      write,
      pace: this.#paceOf(shard),
      signal,
    });
    return new EngineSnapshotSink(this.#deps, { shard, state, copy });
  }

  beginAtLeader(target: CopyTarget, state: SnapshotState): CopyAtLeader {
    return new CopyAtLeader(target, state, this.#deps);
  }

  hasPartial(shard: SlotShard): boolean {
    return this.#deps.engine.incoming.has(shard);
  }

  hasObsolete(shard: SlotShard): boolean {
    const { engine } = this.#deps;
    const space = engine.slot(shard.table, shard.slot);
    return space !== undefined && engine.garbage.hasObsolete(space);
  }

  get nodeLogUse(): NodeLogUse {
    return { writtenBytes: this.#deps.node.log.writer.writtenBytes, copyLogBytes: this.#copyLogBytes() };
  }

  dropPartial(shard: SlotShard): void {
    // A failure can be ignored, because the partial copy is then discarded before the next copy begins.
    this.#deps.engine.incoming.discardKept(shard).catch(() => undefined);
  }

  /** Flushes the slot, and opens a read-only snapshot of it. @throws the errors of `Flusher.flush`. */
  async openStored(shard: SlotShard): Promise<StoredSlot> {
    const { engine, store } = this.#deps;
    const space = spaceOf(engine, shard);
    const { hashKey } = space;
    await engine.flusher.flush(space);
    const discardIndex = space.hasKeyIndex ? () => engine.indexes.discard(space) : undefined;
    return await this.#freeze(shard, (snapshot, record) =>
      StoredSlot.open(store, { engine, snapshot, record, hashKey, discardIndex }),
    );
  }

  async *readKeys(shard: SlotShard): AsyncIterable<Buffer> {
    const { engine, store } = this.#deps;
    const { generation } = spaceOf(engine, shard);
    const source = {
      table: shard.table,
      slot: shard.slot,
      generation,
      store,
      memory: engine.memory,
      pace: this.#paceOf(shard),
    };
    yield* readKeyEntries(await this.openStored(shard), source);
  }

  #paceOf({ table }: SlotShard): Pace {
    return new Pace(this.#deps.engine.account, "copy", table);
  }

  /**
   * Calls `open` with a database snapshot and the slot's record in it, and then closes the snapshot.
   * The record is undefined if the slot has never had data.
   */
  async #freeze<T>(
    shard: SlotShard,
    open: (snapshot: StoreSnapshot, record: SlotRecord | undefined) => T | Promise<T>,
  ): Promise<T> {
    const { store } = this.#deps;
    const snapshot = store.snapshot();
    try {
      const pin = store.pin(snapshot);
      const [value] = await pin.getMany([slotKey(shard.table, shard.slot)]).finally(() => pin.close());
      return await open(snapshot, value && decodeSlotRecord(value));
    } finally {
      await snapshot.close();
    }
  }
}

/**
 * Flushes the memtable, so that a copy's data shares no SST file with the copy's marker or the slot's record. The key range of
 * such a file would cover the slot's old data. A compaction would then rewrite both generations, and double their disk use.
 */
async function separateFiles({ table, slot }: SlotShard, { engine, store }: SlotCopiesDeps): Promise<void> {
  if ((engine.slot(table, slot)?.sizeBytes ?? 0) < COMPACT_FROM_BYTES) return;
  // A failed flush can be ignored here, because RocksDB remembers the error and fails the next write with it.
  await store.flushMemtable().catch(() => undefined);
}

class EngineSnapshotSink implements SnapshotSink {
  readonly #deps: SlotCopiesDeps;
  readonly #shard: SlotShard;
  readonly #state: SnapshotState;
  readonly #copy: IncomingCopy;
  #isEnded = false;

  constructor(
    deps: SlotCopiesDeps,
    target: { readonly shard: SlotShard; readonly state: SnapshotState; readonly copy: IncomingCopy },
  ) {
    this.#deps = deps;
    this.#shard = target.shard;
    this.#state = target.state;
    this.#copy = target.copy;
  }

  compare(ranges: readonly SnapshotRange[]): Promise<RangeComparison> {
    return this.#copy.compare(ranges);
  }

  async write(entries: Iterable<SnapshotEntry>): Promise<void> {
    assert(!this.#isEnded, "a snapshot that has ended takes no more");
    await this.#copy.write(entries);
  }

  async commit(): Promise<void> {
    assert(!this.#isEnded, "a snapshot is committed once");
    await this.#copy.finish();
    await separateFiles(this.#shard, this.#deps);
    this.#isEnded = true;
    const shard = this.#shard;
    const { position, nowMs, keyCount, expiringCount, sizeBytes, termEnds, databases } = this.#state;
    const record = {
      replica: shard.log.replica,
      generation: this.#copy.generation,
      applied: position,
      nowMs,
      keyCount,
      expiringCount,
      nextTreeId: this.#copy.nextTreeId,
      sizeBytes,
      termEnds,
      databases,
    };
    let isLogged = false;
    const onLogged = (): void => {
      isLogged = true;
    };
    try {
      await switchSlot(shard, { record, onLogged }, this.#deps);
    } catch (error) {
      if (!isLogged) await this.#discard();
      throw error;
    }
  }

  async abort(): Promise<void> {
    if (this.#isEnded) return;
    this.#isEnded = true;
    await this.#copy.close();
    await this.#discard();
  }

  async suspend(): Promise<void> {
    if (this.#isEnded) return;
    this.#isEnded = true;
    const { incoming } = this.#deps.engine;
    if (await this.#copy.close()) await incoming.keep(this.#shard, this.#copy.generation);
    else await this.#discard();
  }

  async #discard(): Promise<void> {
    const { engine } = this.#deps;
    const { generation } = this.#copy;
    await engine.incoming.discard(generation);
    const space = engine.slot(this.#shard.table, this.#shard.slot);
    if (space !== undefined) engine.garbage.noteObsolete(space, { generation, sizeBytes: this.#state.sizeBytes });
  }
}
