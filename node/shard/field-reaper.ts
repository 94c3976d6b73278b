/**
 * Removes expired fields from hashes that still have live fields. Unlike the removal of an expired record, this changes pages, so
 * it is logged: the leader executes an HDEL, and the other replicas replay it.
 * That HDEL triggers keyspace events, WATCH and tracking like any other command.
 *
 * A hash is skipped while a long command works on it, because a commit would restart that command.
 * A standby removes no fields itself, but replays the HDEL of its source.
 */

import { Argv } from "../base/argv.ts";
import { assert } from "../base/assert.ts";
import { readU48 } from "../base/bytes/bytes.ts";
import { readVarint } from "../base/bytes/varint.ts";
import { FIELD_EXPIRY_SEED } from "../binlog/entry.ts";
import { Hash } from "../datatypes/collections/hash.ts";
import type { ExpiredFields, FieldRefusal } from "../engine/cleanup/expirer.ts";
import { DirtyAllowance } from "../engine/flush/dirty-allowance.ts";
import { isRecordTree, recordPayloadStart } from "../engine/format/record-format.ts";
import type { SlotSpace } from "../engine/slot-space.ts";
import { MISS } from "../engine/transaction.ts";
import type { TableId } from "../meta/ids.ts";
import type { DatabaseKey } from "../meta/tables/databases.ts";
import { ReplyWriter } from "../resp/reply.ts";
import type { PreparedWrite } from "./long-runs/long-run.ts";
import type { CallLoads } from "./misses/call-loads.ts";
import type { ShardNode } from "./shard-node.ts";
import type { Shards } from "./shards.ts";
import type { Miss } from "./slot-data.ts";
import type { SlotShard } from "./slot-shard.ts";

/**
 * The limits for one HDEL, which then takes about half a millisecond.
 * An HDEL has at least one field, even if that exceeds `sizeBytes`.
 */
const BATCH = { count: 128, sizeBytes: 64 * 1024 } as const;
/** The byte offset, in a tree's descriptor, of the low 48 bits of its element count (docs/formats/keys.md). */
const DESCRIPTOR_COUNT_OFFSET = 18;

export class FieldReaper implements ExpiredFields {
  readonly #node: ShardNode;
  readonly #shards: Shards;
  readonly #hash = new Hash();
  readonly #reply: ReplyWriter;
  readonly #allowance = new DirtyAllowance();

  constructor(node: ShardNode, shards: Shards) {
    this.#node = node;
    this.#shards = shards;
    this.#reply = new ReplyWriter(node.deps.memory, { isLimited: false });
  }

  async removeSome(space: SlotSpace, key: DatabaseKey): Promise<number | FieldRefusal> {
    const table = space.table as TableId;
    const loads = this.#shards.openMissLoads(table, "expiry");
    try {
      for (;;) {
        const shard = this.#shards.find(table, space.slot);
        if (shard?.role !== "leader" || shard.standby !== undefined) return "follows";
        if (!this.#mayWrite(shard, key)) return "blocked";
        const relief = this.#allowance.renew(shard.data);
        if (relief !== undefined) {
          await relief;
          continue;
        }
        const outcome = loads.attempt(() => this.#tryRemove(shard, key, loads));
        if (typeof outcome !== "object") return outcome;
        await Promise.all([outcome.loaded, loads.noteMiss()]);
      }
    } finally {
      loads.close();
    }
  }

  #tryRemove(shard: SlotShard, key: DatabaseKey, loads: CallLoads): number | Miss | "blocked" {
    const argv = this.#readBatch(shard, key, loads);
    if ("loaded" in argv) return argv;
    return argv.count === 2 ? 0 : this.#execute(shard, argv, loads);
  }

  noteEmptied({ table, slot }: SlotSpace, key: DatabaseKey): void {
    const shard = this.#shards.find(table as TableId, slot);
    if (shard?.role !== "leader") return;
    this.#node.changes.noteExpired(shard.table, key.key);
    this.#node.events.noteEmptied(shard.table, key);
  }

  countStored(buf: Buffer, start: number): number {
    const at = recordPayloadStart(buf, start);
    return isRecordTree(buf, start) ? readU48(buf, at + DESCRIPTOR_COUNT_OFFSET) : readVarint(buf, at);
  }

  #mayWrite(shard: SlotShard, { database, key }: DatabaseKey): boolean {
    const node = this.#node;
    return (
      shard.isServing &&
      !node.heldTables.has(shard.table) &&
      node.deps.refuseForRoom() === undefined &&
      !node.draftQueues.has(`${shard.table}/${shard.slot}/${database}/${key.toString("latin1")}`)
    );
  }

  /** Returns an HDEL for the next batch of expired fields, oldest first. It may have no fields. */
  #readBatch({ data, state }: SlotShard, { database, key }: DatabaseKey, loads: CallLoads): Argv | Miss {
    const parts = [Buffer.from("HDEL"), key];
    data.begin({ nowMs: state.nowMs, seed: 0, level: this.#node.deps.level(), mayMiss: true }, loads.carried);
    try {
      data.tx.database = database;
      if (this.#hash.open(data.tx, Argv.join(parts), 1)) parts.push(...this.#hash.listExpired(BATCH));
    } catch (thrown) {
      if (thrown === MISS) return { loaded: data.rollbackMiss() };
      data.rollback();
      throw thrown;
    }
    data.rollback();
    const argv = Argv.join(parts);
    argv.database = database;
    return argv;
  }

  /**
   * Executes and logs the HDEL, and returns the number of removed fields.
   * Returns "blocked" if the HDEL cannot run now, for example because the key is locked.
   */
  #execute(shard: SlotShard, argv: Argv, loads: CallLoads): number | Miss | "blocked" {
    const node = this.#node;
    const command = node.deps.resolve(argv);
    assert(typeof command !== "string" && command.scope === "data", "HDEL is a command over data");
    if (node.changes.locks.findBlocking(shard.table, [{ command, argv }]) !== undefined) return "blocked";
    const write: PreparedWrite = {
      command,
      loads,
      execute: (context) => {
        context.tx.database = argv.database;
        node.events.run(shard.table, command, { argv, ...context });
      },
      append: () => {
        node.stamp.seed = FIELD_EXPIRY_SEED;
        const { index } = shard.log;
        node.log.writer.append(shard.log, node.stamp, argv);
        shard.housekeeping.count("fieldExpiries", index);
      },
    };
    this.#reply.rewind(0);
    const { space } = shard.data;
    const { dirtyBytes } = space;
    const outcome = shard.executePrepared(write, this.#reply);
    if (outcome === "refused") return "blocked";
    if (outcome !== "done") {
      shard.uncountMiss();
      return outcome;
    }
    this.#allowance.spend(Math.max(0, space.dirtyBytes - dirtyBytes));
    node.events.announceLast();
    this.#shards.requestEnd();
    return argv.count - 2;
  }
}
