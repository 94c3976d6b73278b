/**
 * All slots that have a replica on this node, and the turn that they share.
 * Invariant: after `endTurn`, either all effects of the turn are in the log's file, or all are rolled back.
 */

import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import type { WorkKind } from "../base/time/work-kinds.ts";
import type { SlotLog } from "../binlog/log-index.ts";
import type { TableReach } from "../commands/table/key-slots.ts";
import type { TableId } from "../meta/ids.ts";
import type { StandbyState } from "../meta/tables/standby.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { Announcer } from "./changes/announcer.ts";
import type { BatchStep, Executors } from "./executor.ts";
import { type FollowerOutcome, type FollowerRead, readOnFollower } from "./follower-read.ts";
import type { KeyspaceCounts } from "./keyspace-counts.ts";
import type { CallLoads } from "./misses/call-loads.ts";
import type { ShardNode } from "./shard-node.ts";
import type { SlotQuota } from "./slot-quota.ts";
import type { SlotShard } from "./slot-shard.ts";
import { HeldTables } from "./transactions/held-tables.ts";

/** A follower counts as used by clients for this long after its last read. */
const FOLLOWER_READ_MS = 60_000;

export class Shards implements Executors {
  readonly scriptRuns: HeldTables;
  readonly #node: ShardNode;
  /** This node's replicas, by table id and then by slot number. */
  readonly #tables = new Map<TableId, (SlotShard | undefined)[]>();
  /** The number of `onWritten` listeners, over all slots. */
  #listenerCount = 0;
  /** Turns that could not be logged. */
  failedTurnCount = 0;
  /** Called with the system error code when the log could not be written. */
  onLogFailed: (errorCode: string) => void = () => undefined;
  #isEndRequested = false;
  #scheduleEnd: (() => void) | undefined;

  constructor(node: ShardNode) {
    this.#node = node;
    this.scriptRuns = new HeldTables(node, (table) => this.leading(table));
    node.findSlot = (table, slot) => this.find(table, slot);
    node.requestEnd = () => this.requestEnd();
    node.leaderships.reserveNoops = (count) => this.#reserveNoops(count);
  }

  /** The node's counts of keyspace hits and misses. */
  get keyspace(): ShardNode["keyspace"] {
    return this.#node.keyspace;
  }

  get lease(): ShardNode["lease"] {
    return this.#node.lease;
  }

  get leaderships(): ShardNode["leaderships"] {
    return this.#node.leaderships;
  }

  get memory(): WorkingMemory {
    return this.#node.deps.memory;
  }

  get account(): ShardNode["account"] {
    return this.#node.account;
  }

  get changes(): ShardNode["changes"] {
    return this.#node.changes;
  }

  get sampler(): ShardNode["sampler"] {
    return this.#node.sampler;
  }

  get activity(): ShardNode["activity"] {
    return this.#node.activity;
  }

  /** The number of data commands that this node has executed since it started, not counting replays. */
  get executedCount(): number {
    return this.#node.executedCount;
  }

  blockedReadMsOf(table: TableId): number {
    return this.#node.deps.engine.blockedReadMsOf?.(table) ?? 0;
  }

  get diskReadCount(): number {
    return this.#node.deps.diskReadCount?.() ?? 0;
  }

  get isDiskRemote(): boolean {
    return this.#node.loads.isDiskRemote;
  }

  onServing(listener: () => void): () => void {
    this.#node.servingListeners.add(listener);
    return () => this.#node.servingListeners.delete(listener);
  }

  useAnnouncer(announcer: Announcer): void {
    this.#node.announcer = announcer;
  }

  keyspaceOf(table: TableId): KeyspaceCounts {
    return this.#node.keyspaceOf(table);
  }

  resetKeyspace(): void {
    Object.assign(this.#node.keyspace, { hits: 0, misses: 0 });
  }

  find(table: TableId, slot: number): SlotShard | undefined {
    return this.#tables.get(table)?.[slot];
  }

  openLoads(layout: TableReach & { readonly id: TableId }, steps: readonly BatchStep[]): CallLoads {
    const table = layout.id;
    return this.#node.loads.open({ table, kind: "command", steps, layout, dataOf: this.#node.ledDataOf(table) });
  }

  /** Like `openLoads`, for the node's own commands. It pins only what their attempts miss. */
  openMissLoads(table: TableId, kind: WorkKind): CallLoads {
    return this.#node.loads.open({ table, kind, steps: [], dataOf: () => undefined });
  }

  readAsFollower(table: TableId, slot: number, read: FollowerRead): FollowerOutcome {
    const shard = this.find(table, slot);
    // Data that is ahead of the log or the commit index is being rolled back, and must not be read.
    if (shard?.role !== "follower" || shard.state.index > Math.min(shard.log.index, shard.commitIndex))
      return "refused";
    if (read.command.traits.includes("leaderOnly")) return "refused";
    shard.quota?.noteFollowerUse(slot, read.command, read.argv);
    this.activity.enter(table, read.command.activityCode);
    const outcome = readOnFollower(this.#node, shard, read);
    this.activity.leave();
    shard.followerReadMs = this.#node.stamp.nowMs;
    if (outcome === "done") this.#node.executedCount++;
    if (outcome === "done" && --this.sampler.countdown <= 0) this.sampler.sample(shard, read);
    return outcome;
  }

  /** Whether clients use the slot on this node: its replica leads, or has lately answered a read as a follower. */
  isServed(table: TableId, slot: number): boolean {
    const shard = this.find(table, slot);
    return shard !== undefined && (shard.role === "leader" || shard.nowMs() - shard.followerReadMs < FOLLOWER_READ_MS);
  }

  /** Whether the slot's writes must read the records that they replace, because it leads and publishes events about them. */
  needsOldValues(table: TableId, slot: number): boolean {
    return this.#node.events.needsOldValues(table) && this.find(table, slot)?.role === "leader";
  }

  *leading(table: TableId): Iterable<SlotShard> {
    for (const shard of this.#tables.get(table) ?? []) if (shard?.role === "leader") yield shard;
  }

  *all(): Iterable<SlotShard> {
    for (const slots of this.#tables.values()) for (const shard of slots) if (shard) yield shard;
  }

  add(shard: SlotShard): void {
    const slots = this.#tables.getOrInsert(shard.table, []);
    while (slots.length <= shard.slot) slots.push(undefined);
    slots[shard.slot] = shard;
    shard.quota = this.#node.quotas.get(shard.table);
    shard.isReadOnly = this.#node.readOnlyTables.has(shard.table);
    shard.setStandby(this.#node.standbyTables.get(shard.table));
  }

  setStandby(table: TableId, standby: StandbyState | undefined): void {
    const { standbyTables } = this.#node;
    if (standbyTables.get(table) === standby) return;
    if (standby === undefined) standbyTables.delete(table);
    else standbyTables.set(table, standby);
    for (const shard of this.ofTable(table)) {
      shard.setStandby(standby);
      if (shard.isLeading) this.#node.stages.adopt(shard);
    }
  }

  setReadOnly(table: TableId, isReadOnly: boolean): void {
    const { readOnlyTables } = this.#node;
    if (readOnlyTables.has(table) === isReadOnly) return;
    if (isReadOnly) readOnlyTables.add(table);
    else readOnlyTables.delete(table);
    for (const shard of this.ofTable(table)) shard.isReadOnly = isReadOnly;
  }

  /** Sets the quota of the table's current and future replicas. Pass undefined to remove it. */
  setQuota(table: TableId, quota: SlotQuota | undefined): void {
    if (quota === undefined) this.#node.quotas.delete(table);
    else this.#node.quotas.set(table, quota);
    for (const shard of this.ofTable(table)) shard.quota = quota;
  }

  *ofTable(table: TableId): Iterable<SlotShard> {
    for (const shard of this.#tables.get(table) ?? []) if (shard) yield shard;
  }

  remove(shard: SlotShard): void {
    this.#listenerCount -= shard.writtenListeners.length;
    shard.writtenListeners = [];
    const slots = this.#tables.get(shard.table);
    if (slots?.[shard.slot] !== shard) return;
    slots[shard.slot] = undefined;
    while (slots.length > 0 && slots.at(-1) === undefined) slots.pop();
    if (slots.length === 0) this.sampler.forget(shard.table);
  }

  /** Calls `listener` after each turn that put entries of the slot into the log, or failed to. */
  onWritten(shard: SlotShard, listener: () => void): () => void {
    shard.writtenListeners = [...shard.writtenListeners, listener];
    this.#listenerCount++;
    return () => {
      const at = shard.writtenListeners.indexOf(listener);
      if (at < 0) return;
      shard.writtenListeners = shard.writtenListeners.toSpliced(at, 1);
      this.#listenerCount--;
    };
  }

  /** Nothing is executed or replayed any more once this resolves. */
  async close(): Promise<void> {
    for (const shard of this.all()) shard.close();
    this.#node.stages.stop();
    for (const shard of this.all()) await shard.idle();
  }

  serveBlockedBy(serve: () => void): void {
    this.#node.serveBlocked = serve;
  }

  endTurnsBy(schedule: () => void): void {
    this.#scheduleEnd = schedule;
  }

  /**
   * Schedules the end of the turn, which writes the log.
   * Call it after appending an entry outside a client's command. On an idle node, nothing else would end the turn.
   */
  requestEnd(): void {
    if (this.#scheduleEnd !== undefined) this.#scheduleEnd();
    else if (!this.#isEndRequested) {
      this.#isEndRequested = true;
      setImmediate(() => {
        this.#isEndRequested = false;
        this.endTurn();
      });
    }
  }

  endTurn(): string | undefined {
    const { log, leaderships } = this.#node;
    try {
      if (leaderships.isInUse) leaderships.logExpiries();
      const written = log.writer.endTurn();
      // This starts the sync, which then runs while the listeners ship the entries.
      leaderships.endTurn(true);
      if (this.#listenerCount > 0) this.#notify(written);
      this.#node.endTurnTime();
      return undefined;
    } catch (thrown) {
      if (!(thrown instanceof OperatingError)) throw thrown;
      this.failedTurnCount++;
      this.#node.endTurnTime();
      this.onLogFailed(codeOf(thrown.cause) ?? thrown.code);
      const undone = [...log.writer.touched];
      for (const { table, slot } of undone) this.find(table, slot)?.undoTurn();
      for (const { table } of undone) this.changes.listener?.onLost(table);
      log.writer.forgetTurn();
      if (this.#listenerCount > 0) this.#notify(undone);
      leaderships.endTurn(false);
      return misconfText(thrown.cause ?? thrown);
    }
  }

  #reserveNoops(count: number): void {
    try {
      this.#node.log.writer.reserveNoops(count);
    } catch (cause) {
      const errorCode = codeOf(cause);
      if (errorCode === undefined) throw cause;
      this.onLogFailed(errorCode);
      throw new OperatingError("CommandRefused", misconfText(cause), { cause });
    }
  }

  #notify(touched: readonly SlotLog[]): void {
    for (const { table, slot } of touched) {
      for (const listener of this.find(table, slot)?.writtenListeners ?? []) listener();
    }
  }
}

function misconfText(cause: unknown): string {
  return `MISCONF Errors writing to the log: ${messageOf(cause)}`;
}
