/**
 * Lets a standby's leader use the slot's log and internal database while it handles one request of the replicator.
 * The leader appends an entry first and then replays it, as a follower does.
 * That reuses the replay's handling of large entries, cache misses and pacing.
 *
 * Invariants
 * 1. An instance is valid only while this node leads the slot without interruption. After that, every method fails.
 * 2. Between method calls, the slot's whole log is applied. While a method runs, reads may see data that lags behind the log.
 * 3. The entries that `write` creates have the slot's current time.
 */

import { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { Pace } from "../../base/time/pace.ts";
import {
  commandSizeBytes,
  ENTRY_HEADER_BYTES,
  EntryHeader,
  readHeader,
  viewOf,
  writeCommand,
  writeHeader,
} from "../../binlog/entry.ts";
import { type PreparedCommands, STEP_BYTES } from "../../binlog/prepared-commands.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { copyFromString, stringSize } from "../../datatypes/string/string.ts";
import { MISS } from "../../engine/transaction.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import type { CallLoads } from "../misses/call-loads.ts";
import type { ShardNode } from "../shard-node.ts";
import type { Shards } from "../shards.ts";
import type { Miss, SlotData } from "../slot-data.ts";
import type { SlotShard } from "../slot-shard.ts";
import { refusal } from "./refusal.ts";
import type { InternalString } from "./standby-keys.ts";

/** The most bytes that `OwnEntries.read` returns at a time. Staged entries are therefore applied in batches of about this size. */
export const READ_BYTES = 256 * 1024;

export interface StandbyReplica {
  readonly shard: SlotShard;
  readonly term: number;
  applyAll(): Promise<void>;
}

export interface OwnEntriesDeps {
  readonly node: ShardNode;
  readonly shards: Shards;
}

interface OwnWrite {
  readonly set: readonly InternalString[];
  readonly remove?: readonly Buffer[];
  readonly commands?: readonly Argv[];
}

const record = new LiveRecord();
const header = new EntryHeader();

export class OwnEntries {
  readonly pace: Pace;
  readonly #replica: StandbyReplica;
  readonly #shard: SlotShard;
  readonly #deps: OwnEntriesDeps;
  readonly #interruptionCount: number;

  constructor(replica: StandbyReplica, deps: OwnEntriesDeps) {
    this.#replica = replica;
    this.#shard = replica.shard;
    this.#deps = deps;
    this.#interruptionCount = replica.shard.interruptionCount;
    this.pace = new Pace(deps.node.account, "replay", replica.shard.table);
  }

  /**
   * Checks that the table is still a standby, and that this leader serves it and has not been interrupted.
   * @throws OperatingError NotStandby or NotLeading
   */
  check(): void {
    const shard = this.#shard;
    this.#checkStandby();
    if (!shard.isServing || shard.interruptionCount !== this.#interruptionCount) throw this.#notLeading();
  }

  /** Up to READ_BYTES of a string of the internal database, from `offset` on. Undefined if the key is absent. */
  read(key: Buffer, offset = 0): Promise<Buffer | undefined> {
    return this.inspect(({ tx }) => {
      tx.database = INTERNAL_DATABASE;
      if (!record.find(tx, key, 0, key.length)) return undefined;
      const bytes = Buffer.allocUnsafe(Math.min(READ_BYTES, stringSize(record) - offset));
      copyFromString(tx, { record, offset }, bytes);
      return bytes;
    });
  }

  /** Runs `read` in a transaction at the slot's time, and retries it after each cache miss. `read` must not change any data. */
  async inspect<Result>(read: (data: SlotData) => Result): Promise<Result> {
    const { table } = this.#shard;
    const loads = this.#deps.shards.openMissLoads(table, "replay");
    try {
      for (;;) {
        this.check();
        const found = loads.attempt(() => this.#tryRead(read, loads));
        if ("result" in found) return found.result;
        await Promise.all([found.loaded, loads.noteMiss()]);
      }
    } finally {
      loads.close();
    }
  }

  #tryRead<Result>(read: (data: SlotData) => Result, loads: CallLoads): { readonly result: Result } | Miss {
    const { data, state } = this.#shard;
    data.begin(
      { nowMs: state.nowMs, seed: 0, level: this.#deps.node.deps.level(), mayMiss: loads.mayMiss },
      loads.carried,
    );
    try {
      const result = read(data);
      data.rollback();
      return { result };
    } catch (thrown) {
      if (thrown !== MISS) {
        data.rollback();
        throw thrown;
      }
      return { loaded: data.rollbackMiss() };
    }
  }

  /**
   * Logs and executes one entry. It runs `commands`, each in its own database,
   * and then applies `set` and `remove` to the internal database.
   */
  write({ set, remove = [], commands: first = [] }: OwnWrite): Promise<void> {
    const own = set.map(({ key, value }) => Argv.of("SET", key, value));
    if (remove.length > 0) own.push(Argv.of("DEL", ...remove));
    for (const argv of own) argv.database = INTERNAL_DATABASE;
    const commands = [...first, ...own];
    const buf = Buffer.allocUnsafe(commands.reduce((sum, argv) => sum + commandSizeBytes(argv), ENTRY_HEADER_BYTES));
    const view = viewOf(buf);
    const stamp = { nowMs: this.#shard.state.nowMs, level: this.#deps.node.deps.level(), count: commands.length };
    let at = writeHeader(view, 0, Object.assign(new EntryHeader(), stamp));
    for (const argv of commands) at = writeCommand({ buf, view }, at, argv);
    return this.append([buf]);
  }

  /**
   * Appends the entries with this slot's term and next indexes, and executes them.
   * The log keeps the buffers, so they must not be reused.
   */
  async append(bodies: readonly Buffer[]): Promise<void> {
    const { node, shards } = this.#deps;
    const { log, state, table } = this.#shard;
    const prepared = bodies.map((body) => (body.length > STEP_BYTES ? node.log.writer.prepare(body) : undefined));
    try {
      for (const one of prepared) while (one?.step() === false) await this.#pause();
      // Wait while a long script holds the table, because a change would make the script restart.
      while (node.heldTables.has(table)) await this.#pause(true);
      this.check();
      assert(state.index === log.index, "a standby's leader appends when it has executed its whole log");
      for (const [i, body] of bodies.entries()) this.#appendOne(body, prepared[i]);
    } finally {
      for (const one of prepared) one?.discard();
    }
    shards.requestEnd();
    await this.#execute();
  }

  #appendOne(body: Buffer, prepared: PreparedCommands | undefined): void {
    const { log, table, slot } = this.#shard;
    const view = viewOf(body);
    const flags = view.getUint8(1);
    readHeader(view, 0, header);
    Object.assign(header, { table, slot, term: log.leadTerm, index: log.index + 1, previousCrc: log.crc });
    writeHeader(view, 0, header);
    view.setUint8(1, flags);
    this.#deps.node.log.writer.appendBody(log, body, prepared);
  }

  async #execute(): Promise<void> {
    const shard = this.#shard;
    const { term } = this.#replica;
    try {
      await this.#replica.applyAll();
    } catch (error) {
      this.#deps.node.deps.fatal(error);
      throw error;
    }
    if (shard.role !== "leader" || this.#replica.term !== term) throw this.#notLeading();
    // Start serving if the replay has now caught up. If a fence was lifted or the table was promoted during the replay, the slot
    // could not start serving at that moment.
    if (!shard.isLeading && shard.state.index === shard.log.index) shard.becomeReady();
    if (shard.interruptionCount === this.#interruptionCount) return;
    this.#checkStandby();
    throw refusal("NoRoom", `cannot write to the binlog for slot ${shard.slot}: check the node's disk`);
  }

  async #pause(isForced = false): Promise<void> {
    if (isForced || this.pace.isOver()) await this.pace.nextSlice();
    this.check();
  }

  #checkStandby(): void {
    const { standby, table } = this.#shard;
    if (standby === undefined) throw refusal("NotStandby", `table ${table} is not a standby on this node`);
  }

  #notLeading(): Error {
    const { slot, table } = this.#shard;
    return refusal("NotLeading", `this node does not serve slot ${slot} of table ${table} now`);
  }
}
