/**
 * The state that all slots of a node share while commands execute: the log, the turn's time, the command context, and the stamp
 * for transactions and entries. Only one command runs at a time, so these objects are reused.
 */

import { Activity } from "../base/activity.ts";
import { Argv } from "../base/argv.ts";
import type { Clock } from "../base/clock.ts";
import { OperatingError } from "../base/errors.ts";
import type { Prng } from "../base/prng.ts";
import { TimeAccount } from "../base/time/time-account.ts";
import type { Binlog } from "../binlog/binlog.ts";
import { EntryHeader } from "../binlog/entry.ts";
import type { Receipt } from "../binlog/receipts/receipt.ts";
import type { ScanCursors } from "../commands/keys/scan-cursors.ts";
import { ReplyPart, WHOLE_REPLY } from "../commands/steps/reply-part.ts";
import { EmptyPolls } from "../commands/stream/empty-polls.ts";
import type { Command, DataContext, ScriptHost } from "../commands/table/command.ts";
import { lookups } from "../datatypes/record.ts";
import type { Transaction } from "../engine/transaction.ts";
import type { TableId } from "../meta/ids.ts";
import type { StandbyState } from "../meta/tables/standby.ts";
import { ReplyWriter } from "../resp/reply.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import { UNMEASURED_MEMORY } from "../resp/working-memory.ts";
import type { Announcer } from "./changes/announcer.ts";
import { KeyChanges } from "./changes/key-changes.ts";
import { KeyspaceEvents } from "./changes/keyspace-events.ts";
import { KeyspaceCounts } from "./keyspace-counts.ts";
import { Stages } from "./long-runs/stages.ts";
import { NodeLoads } from "./misses/call-loads.ts";
import { NamedQueues } from "./named-queues.ts";
import { Leaderships } from "./replica/leaderships.ts";
import { Lease } from "./replica/lease.ts";
import { KeySampler } from "./sampling/key-sampler.ts";
import type { SlotQuota } from "./slot-quota.ts";
import { NodeTime } from "./time/node-time.ts";
import type { RunSlot } from "./transactions/run-slot.ts";

/** A DataContext that is filled again for each command. */
export interface MutableContext extends DataContext {
  argv: Argv;
  reply: ReplyWriter;
  tx: Transaction;
  /** The table that `tx` belongs to. It is set for clients' commands, but not for replays. */
  table: TableId;
}

/** The time, seed, feature level and cache-miss mode for a transaction and its log entry. */
export interface MutableStamp {
  nowMs: number;
  seed: number;
  level: number;
  mayMiss: boolean;
}

/** A long script or EXEC (see LastingRun) whose commands have all been executed. The next multi-slot transaction commits it. */
export interface FinishedRun {
  readonly replies: Buffer;
  /** Commits the run. @throws `CommandRefused` before it changes any slot. */
  commit(receipt: Receipt | undefined): void;
}

export interface ShardNodeDeps {
  readonly memory: WorkingMemory;
  readonly log: Binlog;
  readonly engine: NodeLoads["deps"]["engine"] & { blockedReadMsOf?(table: TableId): number };
  readonly clock: Clock;
  /** The node's time source. The default is a NodeTime that no other machine corrects. */
  readonly time?: NodeTime;
  /** The node's time account. If it is absent, ShardNode creates its own. */
  readonly account?: TimeAccount;
  /** Publishes which command is running to the liveness probe's thread. The default is an `Activity` that no other thread reads. */
  readonly activity?: Activity | undefined;
  /** Generates the seeds of random commands, such as SPOP. A write's seed is stored in its log entry. */
  readonly seeds: Prng;
  /** Returns the command for an argument list, or the error text for an unknown name or a wrong number of arguments. */
  readonly resolve: (argv: Argv) => Command<never> | string;
  /** Returns the error text for commands that need disk space, or undefined if there is room. */
  readonly refuseForRoom: () => string | undefined;
  /** The feature level that new entries are made at. */
  readonly level: () => number;
  /** Returns how many records and pages were read from the database since the node started. */
  readonly diskReadCount?: () => number;
  /** Called when a command throws an unexpected error. Its client gets an error reply, and nothing was changed. */
  readonly onCommandFailed: (error: unknown) => void;
  /** Ends the process: the database or the log cannot be read any more. */
  readonly fatal: (error: unknown) => void;
}

export class ShardNode {
  readonly deps: ShardNodeDeps;
  readonly log: Binlog;
  readonly account: TimeAccount;
  readonly lease: Lease;
  readonly activity: Activity;
  /** Data commands executed here since the start, including those inside scripts and EXEC. Replays do not count. */
  executedCount = 0;
  readonly leaderships = new Leaderships(() => this.notifyServing());
  readonly changes = new KeyChanges();
  /** Listeners that are called when a replica may have begun to serve (see `Executors.onServing`). */
  readonly servingListeners = new Set<() => void>();
  /** Undefined until the node has a client server. */
  announcer: Announcer | undefined;
  readonly events = new KeyspaceEvents(this);
  readonly sampler = new KeySampler((table, slot) => this.findSlot(table, slot)?.data);
  readonly stamp: MutableStamp = { nowMs: 0, seed: 0, level: 1, mayMiss: true };
  readonly emptyPolls = new EmptyPolls();
  /** The reusable context for commands. `reply` and `tx` are set before each use. */
  readonly context: MutableContext = {
    argv: new Argv(),
    reply: new ReplyWriter(UNMEASURED_MEMORY),
    tx: undefined as never,
    table: 0 as TableId,
    emptyPolls: this.emptyPolls,
    forgetPolls: (database, key) => this.emptyPolls.forgetKeys({ table: this.context.table, database }, key),
    part: WHOLE_REPLY,
    stamp: this.stamp,
    frequencyOf: (position) => this.sampler.frequencyOf(this.context.table, this.context.argv, position),
    logCountsOf: (slot) => this.findSlot(this.context.table, slot)?.housekeeping.read(),
    logHistoryOf: (slot) => this.findSlot(this.context.table, slot)?.log,
    checkCeiling: (wouldGrow) => this.checkCeiling(this.context.table, wouldGrow),
  };
  /** The context for a single command outside EXEC and scripts. Such a command may throw LONG, and then runs in steps. */
  readonly shortContext: MutableContext = {
    argv: new Argv(),
    reply: this.context.reply,
    tx: undefined as never,
    table: 0 as TableId,
    emptyPolls: this.emptyPolls,
    forgetPolls: (database, key) => this.emptyPolls.forgetKeys({ table: this.shortContext.table, database }, key),
    part: new ReplyPart("short"),
    stamp: this.stamp,
    frequencyOf: (position) => this.sampler.frequencyOf(this.shortContext.table, this.shortContext.argv, position),
    logCountsOf: (slot) => this.findSlot(this.shortContext.table, slot)?.housekeeping.read(),
    logHistoryOf: (slot) => this.findSlot(this.shortContext.table, slot)?.log,
    checkCeiling: (wouldGrow) => this.checkCeiling(this.shortContext.table, wouldGrow),
  };
  /** The quotas of the tables that have one. `Shards` sets them. */
  readonly quotas = new Map<TableId, SlotQuota>();
  /** The tables that refuse the writes of clients. `Shards` sets them. */
  readonly readOnlyTables = new Set<TableId>();
  /** The standby tables, which are also read-only. `Shards` sets them. */
  readonly standbyTables = new Map<TableId, StandbyState>();
  /** Returns this node's replica of a slot. `Shards` sets this function. */
  findSlot: (table: TableId, slot: number) => RunSlot | undefined = () => undefined;
  /** Returns a function that finds the data of the table's slots that this node leads. */
  readonly ledDataOf = (table: TableId) => (number: number) => {
    const slot = this.findSlot(table, number);
    return slot?.isLeading ? slot.data : undefined;
  };
  /** Schedules the end of the turn, which writes the log. `Shards` sets this function. */
  requestEnd: () => void = () => undefined;
  /** Retries blocked calls after a standby's leader has replayed entries. `Executors.serveBlockedBy` sets this function. */
  serveBlocked: () => void = () => undefined;
  /** `scripts`, `cursors`, `heldTables` and `finished` are set through ScriptRuns. */
  scripts: ScriptHost | undefined;
  cursors: ScanCursors | undefined;
  readonly heldTables = new Set<TableId>();
  finished: FinishedRun | undefined;
  /** See `ScriptRuns.committingSlot`. `TableRun` sets it. */
  committingSlot = 0;
  /** Queues that serialize long writes. Clients' writes queue by key, and replayed writes queue under a shared name. */
  readonly draftQueues = new NamedQueues();
  /** The number of slots whose replay is prefetching at the moment (replay/read-ahead.ts). */
  readingAheadCount = 0;
  readonly stages: Stages;
  readonly loads: NodeLoads;
  /** Scratch objects for replays: the entry header, the arguments, and a reply that is discarded. */
  readonly header = new EntryHeader();
  readonly replayArgv = new Argv();
  readonly replayReply: ReplyWriter;
  /** Keys that reading commands found, and did not find, on this node. */
  readonly keyspace = { hits: 0, misses: 0 };
  readonly #tableKeyspaces = new Map<TableId, KeyspaceCounts>();
  readonly #nodeTime: NodeTime;
  #wallMs = 0;
  #monotonicMs = 0;
  #isTurnTimed = false;
  #leaseNowMs = 0;
  readonly #forgetTime = () => {
    this.#isTurnTimed = false;
  };

  constructor(deps: ShardNodeDeps) {
    this.deps = deps;
    this.log = deps.log;
    this.stages = new Stages(this);
    this.replayReply = new ReplyWriter(deps.memory, { isLimited: false });
    this.activity = deps.activity ?? new Activity();
    this.#nodeTime = deps.time ?? new NodeTime();
    this.lease = new Lease(deps.clock);
    this.lease.onRegained(() => this.notifyServing());
    this.account = deps.account ?? new TimeAccount(deps.clock);
    this.loads = new NodeLoads({ clock: deps.clock, account: this.account, engine: deps.engine });
  }

  /**
   * Returns the table's keyspace counters.
   * The object stays the same while the node runs, even after the table's replicas have moved away.
   */
  keyspaceOf(table: TableId): KeyspaceCounts {
    const counts = this.#tableKeyspaces.getOrInsertComputed(table, () => new KeyspaceCounts());
    return counts;
  }

  /**
   * Throws `CommandRefused` if a write would grow a table
   * that is above its quota's hard ceiling (see `DataContext.checkCeiling`).
   */
  checkCeiling(table: TableId, wouldGrow?: () => boolean): void {
    const quota = this.quotas.get(table);
    if (quota === undefined || wouldGrow?.() === false) return;
    const error = quota.refuseAboveCeiling();
    if (error !== undefined) throw new OperatingError("CommandRefused", error);
  }

  /** Adds a command's hits and misses to the counters. Call it only after success, because a command with a cache miss runs again. */
  countLookups(ofTable: KeyspaceCounts): void {
    ofTable.hits += lookups.found;
    ofTable.misses += lookups.absent;
    this.keyspace.hits += lookups.found;
    this.keyspace.misses += lookups.absent;
  }

  /** Returns the node's time (node-time.ts). It is read once per turn, at the first use. */
  turnWallMs(): number {
    if (!this.#isTurnTimed) this.#time();
    return this.#wallMs;
  }

  turnMonotonicMs(): number {
    if (!this.#isTurnTimed) this.#time();
    return this.#monotonicMs;
  }

  /** Whether the lease was held when this turn began. */
  get isLeased(): boolean {
    const { untilMs } = this.lease;
    return untilMs === Number.POSITIVE_INFINITY || this.turnLeaseMs() < untilMs;
  }

  /** `Lease.nowMs` when this turn began. */
  turnLeaseMs(): number {
    if (!this.#isTurnTimed) this.#time();
    return this.#leaseNowMs;
  }

  notifyServing(): void {
    for (const listener of this.servingListeners) listener();
  }

  /** Forgets the turn's cached time, so that the next use reads the clocks again. */
  endTurnTime(): void {
    this.#isTurnTimed = false;
  }

  #time(): void {
    const wallMs = this.deps.clock.wallMs();
    this.#monotonicMs = this.deps.clock.monotonicMs();
    this.#wallMs = this.#nodeTime.advance(wallMs, this.#monotonicMs);
    this.#leaseNowMs = this.lease.nowMs(wallMs, this.#monotonicMs);
    this.#isTurnTimed = true;
    this.sampler.noteTurn(this.#monotonicMs);
    // The end of a turn normally clears the cached time, but a timer may read the time without ending a turn.
    // Schedule the clearing here too, or the time would stand still.
    setImmediate(this.#forgetTime);
  }
}
