/**
 * Copies of a slot as a whole, over the engine: snapshots to send and to take in, and the digest by which replicas
 * are compared.
 *
 * Invariants
 * 1. A snapshot is the state at the applied index that the slot record read in it says; writes go on meanwhile.
 * 2. What is taken in lies under a generation of its own until `commit`, which the log knows of before the database.
 *    A commit that the log refuses has not happened; one that the database refuses behind the log ends the node.
 */

import { createHash } from "node:crypto";
import { Argv } from "../base/argv.ts";
import { assert } from "../base/assert.ts";
import { writeU64 } from "../base/bytes.ts";
import { nextTurn } from "../base/clock.ts";
import { OperatingError } from "../base/errors.ts";
import type { Command, DataCommand } from "../commands/command.ts";
import type { Engine } from "../engine/engine.ts";
import { generationRange, recordKeyOffset, recordRange, slotKey } from "../engine/key-codec.ts";
import { isRecordExpired, recordExpireAtMs } from "../engine/record-format.ts";
import { decodeSlotRecord, type SlotRecord } from "../engine/slot-record.ts";
import type { SlotSpace } from "../engine/slot-space.ts";
import type { Store, StoreSnapshot } from "../engine/store.ts";
import { FAILOVER_LEVEL } from "../meta/protocol-version.ts";
import { ReplyWriter } from "../resp/reply.ts";
import type { DiskRoom } from "./disk-room.ts";
import { IncomingCopy } from "./incoming-copy.ts";
import { OutgoingCopy } from "./outgoing-copy.ts";
import type {
  RangeComparison,
  SnapshotEntry,
  SnapshotRange,
  SnapshotSink,
  SnapshotSource,
  SnapshotState,
} from "./replica-log.ts";
import type { ShardNode } from "./shard-node.ts";
import type { Shards } from "./shards.ts";
import type { SlotCopies } from "./slot-replica.ts";
import type { SlotShard } from "./slot-shard.ts";
import { SnapshotTransaction } from "./snapshot-transaction.ts";

const DIGEST_BYTES = 32;
/** Records digested between two turns of the event loop. */
const DIGEST_SLICE = 256;

export interface SlotCopiesDeps {
  readonly engine: Engine;
  readonly store: Store;
  readonly node: ShardNode;
  readonly shards: Shards;
  readonly room: DiskRoom;
}

export class EngineSlotCopies implements SlotCopies {
  readonly #deps: SlotCopiesDeps;

  constructor(deps: SlotCopiesDeps) {
    this.#deps = deps;
  }

  refuse(sizeBytes: number): string | undefined {
    return this.#deps.room.refuseCopy(sizeBytes);
  }

  /** @throws OperatingError StoreFull, when what is dirty cannot be flushed. */
  async open(shard: SlotShard): Promise<SnapshotSource> {
    const { snapshot, record } = await this.#freeze(shard);
    const iterator = record && this.#deps.store.iterate(generationRange(record.generation), snapshot);
    await snapshot.close();
    return new OutgoingCopy(iterator, record);
  }

  async install(shard: SlotShard, state: SnapshotState, signal?: AbortSignal): Promise<SnapshotSink> {
    const { engine, store } = this.#deps;
    const isResumable = this.#canResume();
    const kept = engine.incoming.take(shard);
    const generation = kept ?? (await engine.incoming.create(isResumable ? shard : undefined));
    const write = engine.flusher.write.bind(engine.flusher);
    const copy = new IncomingCopy(generation, kept !== undefined, { store, write, signal });
    return new EngineSnapshotSink(this.#deps, { shard, state, copy, isResumable });
  }

  hasPartial(shard: SlotShard): boolean {
    return this.#canResume() && this.#deps.engine.incoming.has(shard);
  }

  dropPartial(shard: SlotShard): void {
    // What the database refuses now is discarded before the next copy.
    this.#deps.engine.incoming.discardKept(shard).catch(() => undefined);
  }

  /** Below this level a source may not know how. */
  #canResume(): boolean {
    return this.#deps.node.deps.level() >= FAILOVER_LEVEL;
  }

  /**
   * The exclusive or of a SHA-256 of each record: database, key, expiry, and what DUMP says of it, which does not depend on the
   * layout. Of records that have not expired by the slot's own time.
   */
  async digest(shard: SlotShard): Promise<string> {
    const { store, engine } = this.#deps;
    const { snapshot, record } = await this.#freeze(shard);
    const sum = Buffer.alloc(DIGEST_BYTES);
    const space = spaceOf(engine, shard);
    for (const [database, { keyspace }] of (record?.databases?.states ?? [{ keyspace: 0 }]).entries()) {
      if (record === undefined) break;
      const { generation, nowMs } = record;
      const tx = new SnapshotTransaction({ snapshot, generation, keyspace, nowMs, hashKey: space.hashKey });
      tx.database = database;
      const dump = this.#dumpCommand();
      const iterator = store.iterate(recordRange({ generation, keyspace }, 0), snapshot);
      for (;;) {
        const entries = await iterator.next(DIGEST_SLICE);
        if (entries.length === 0) break;
        for (const { key, value } of entries) {
          if (!isRecordExpired(value, 0, nowMs)) addToDigest(sum, { key, value, dump, tx });
        }
      }
      await iterator.close();
    }
    await snapshot.close();
    return sum.toString("hex");
  }

  /** Flushes the slot and takes a snapshot; the record is undefined where the slot has never had data. */
  async #freeze(shard: SlotShard): Promise<{ snapshot: StoreSnapshot; record: SlotRecord | undefined }> {
    const { engine, store } = this.#deps;
    await engine.flusher.flush(spaceOf(engine, shard));
    const snapshot = store.snapshot();
    const value = snapshot.getSync(slotKey(shard.table, shard.slot));
    return { snapshot, record: value && decodeSlotRecord(value) };
  }

  #dumpCommand(): DataCommand {
    const command: Command<never> | string = this.#deps.node.deps.resolve(Argv.of("DUMP", "key"));
    assert(typeof command !== "string" && command.scope === "data", "DUMP is a command over data");
    return command;
  }
}

class EngineSnapshotSink implements SnapshotSink {
  readonly #deps: SlotCopiesDeps;
  readonly #shard: SlotShard;
  readonly #state: SnapshotState;
  readonly #copy: IncomingCopy;
  readonly #isResumable: boolean;
  #isEnded = false;

  constructor(
    deps: SlotCopiesDeps,
    target: {
      readonly shard: SlotShard;
      readonly state: SnapshotState;
      readonly copy: IncomingCopy;
      readonly isResumable: boolean;
    },
  ) {
    this.#deps = deps;
    this.#shard = target.shard;
    this.#state = target.state;
    this.#copy = target.copy;
    this.#isResumable = target.isResumable;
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
    this.#isEnded = true;
    const shard = this.#shard;
    const { position, nowMs, keyCount, expiringCount, sizeBytes, termEnds, databases } = this.#state;
    const { engine, node } = this.#deps;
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
    await shard.whileIdle(async () => {
      let isLogged = false;
      try {
        await engine.adopt(spaceOf(engine, shard), record, async () => {
          await this.#recordPosition();
          isLogged = true;
        });
      } catch (error) {
        // The log is at the snapshot's position, the data are not: a recovery knows what to do with that, nothing else.
        if (isLogged) node.deps.fatal(error);
        // The log stands where it stood: nothing has happened but for the generation.
        else await engine.incoming.discard(record.generation);
        throw error;
      }
      shard.resetState({ ...position, nowMs });
    });
  }

  async abort(): Promise<void> {
    if (this.#isEnded) return;
    this.#isEnded = true;
    await this.#copy.close();
    await this.#deps.engine.incoming.discard(this.#copy.generation);
  }

  async suspend(): Promise<void> {
    if (this.#isEnded || !this.#isResumable) return await this.abort();
    this.#isEnded = true;
    await this.#copy.close();
    await this.#deps.engine.incoming.keep(this.#shard, this.#copy.generation);
  }

  /** The log knows of the switch, durably, before the database. */
  async #recordPosition(): Promise<void> {
    const { engine, node, shards } = this.#deps;
    const { log } = this.#shard;
    const { writer, syncer } = node.log;
    while (writer.hasUnwritten) await endTurn(shards);
    // From here on: a turn of others that failed before says nothing of this one.
    const { failedTurnCount } = shards;
    const replacedCrc = spaceOf(engine, this.#shard).flushed.applied.crc;
    writer.appendPosition(log, log.replica, { ...this.#state.position, replacedCrc });
    while (writer.hasUnwritten) await endTurn(shards);
    if (shards.failedTurnCount !== failedTurnCount) {
      throw new OperatingError("SnapshotRefused", "the log could not take the snapshot's position; it is tried again");
    }
    await syncer.sync();
  }
}

function endTurn(shards: Shards): Promise<void> {
  shards.requestEnd();
  return nextTurn();
}

function spaceOf(engine: Engine, shard: SlotShard): SlotSpace {
  const space = engine.slot(shard.table, shard.slot);
  assert(space !== undefined, "a replica's slot is open");
  return space;
}

const reply = new ReplyWriter();
/** DUMP gives the format of 0.1.0 at this level, so a digest is the same in every release. */
const FIRST_LEVEL = { level: 1 };

function addToDigest(
  sum: Buffer,
  record: {
    readonly key: Buffer;
    readonly value: Buffer;
    readonly dump: DataCommand;
    readonly tx: SnapshotTransaction;
  },
): void {
  const { key, value, dump, tx } = record;
  const userKey = key.subarray(recordKeyOffset(key));
  reply.rewind(0);
  dump.execute({ argv: Argv.of("DUMP", userKey), reply, tx, stamp: FIRST_LEVEL });
  const head = Buffer.alloc(16);
  writeU64(head, 0, userKey.length);
  // No key is long enough to use this byte, so database 0 has the digest that it had before there were others.
  head[0] = tx.database;
  writeU64(head, 8, recordExpireAtMs(value, 0));
  const hash = createHash("sha256").update(head).update(userKey).update(reply.buf.subarray(0, reply.length)).digest();
  for (let at = 0; at < DIGEST_BYTES; at++) sum[at] = (sum[at] as number) ^ (hash[at] as number);
}
