/**
 * What all slots of a node share while commands execute: the log, the time of the turn, the one context that commands
 * are given, the one stamp that transactions and entries are made with. Only one command runs at a time.
 */

import { Activity } from "../base/activity.ts";
import { Argv } from "../base/argv.ts";
import type { Clock } from "../base/clock.ts";
import { OperatingError } from "../base/errors.ts";
import type { Prng } from "../base/prng.ts";
import { TimeAccount } from "../base/time/time-account.ts";
import type { Binlog } from "../binlog/binlog.ts";
import { EntryHeader } from "../binlog/entry.ts";
import type { ScanCursors } from "../commands/keys/scan-cursors.ts";
import { ReplyPart, WHOLE_REPLY } from "../commands/steps/reply-part.ts";
import { EmptyPolls } from "../commands/stream/empty-polls.ts";
import type { Command, DataContext, ScriptHost } from "../commands/table/command.ts";
import { lookups } from "../datatypes/record.ts";
import type { Transaction } from "../engine/transaction.ts";
import type { TableId } from "../meta/ids.ts";
import type { StandbyState } from "../meta/tables/standby.ts";
import { ReplyWriter } from "../resp/reply.ts";
import type { Announcer } from "./changes/announcer.ts";
import { KeyChanges } from "./changes/key-changes.ts";
import { KeyspaceEvents } from "./changes/keyspace-events.ts";
import { KeyspaceCounts } from "./keyspace-counts.ts";
import { Stages } from "./long-runs/stages.ts";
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
  /** The table of `tx`. Only commands of clients set it. */
  table: TableId;
}

/** What an entry and its transaction are made with. */
export interface MutableStamp {
  nowMs: number;
  seed: number;
  level: number;
  mayMiss: boolean;
}

/** A lasting run whose commands have all been executed. The next transaction over slots commits it. */
export interface FinishedRun {
  readonly replies: Buffer;
  /** Answers the slots that were changed. @throws `CommandRefused` before it changes any. */
  commit(): readonly number[];
}

export interface ShardNodeDeps {
  readonly log: Binlog;
  readonly clock: Clock;
  /** Absent: one that no other machine corrects. */
  readonly time?: NodeTime;
  /** The node's. Absent: one of its own. */
  readonly account?: TimeAccount;
  /** If it is absent, no other thread reads which command runs. */
  readonly activity?: Activity | undefined;
  /** Seeds of entries that draw random numbers. */
  readonly seeds: Prng;
  /** The command of an argument list, or the error text of its name or number of arguments. */
  readonly resolve: (argv: Argv) => Command<never> | string;
  /** The error text for commands that need room while there is none; undefined: there is. */
  readonly refuseForRoom: () => string | undefined;
  /** The feature level that new entries are made at. */
  readonly level: () => number;
  /** See `Executors.diskReadCount`. */
  readonly diskReadCount?: () => number;
  /** A command threw what it must not; its client is notified, nothing was changed. */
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
  /** See `Executors.onServing`. */
  readonly servingListeners = new Set<() => void>();
  /** Undefined until the node has a client server. */
  announcer: Announcer | undefined;
  readonly events = new KeyspaceEvents(this);
  readonly sampler = new KeySampler((table, slot) => this.findSlot(table, slot)?.data);
  readonly stamp: MutableStamp = { nowMs: 0, seed: 0, level: 1, mayMiss: true };
  readonly emptyPolls = new EmptyPolls();
  /** `tx` is set before each use. */
  readonly context: MutableContext = {
    argv: new Argv(),
    reply: new ReplyWriter(),
    tx: undefined as never,
    table: 0 as TableId,
    emptyPolls: this.emptyPolls,
    forgetPolls: (database, key) => this.emptyPolls.forgetKeys({ table: this.context.table, database }, key),
    part: WHOLE_REPLY,
    stamp: this.stamp,
    frequencyOf: (position) => this.sampler.frequencyOf(this.context.table, this.context.argv, position),
    logCountsOf: (slot) => this.findSlot(this.context.table, slot)?.housekeeping.read(),
    checkCeiling: (wouldGrow) => this.checkCeiling(this.context.table, wouldGrow),
  };
  /** The context of a command that runs alone, and so may turn out to be long. */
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
    checkCeiling: (wouldGrow) => this.checkCeiling(this.shortContext.table, wouldGrow),
  };
  /** The quotas of the tables that have one. `Shards` sets them. */
  readonly quotas = new Map<TableId, SlotQuota>();
  /** The tables that refuse the writes of clients. `Shards` sets them. */
  readonly readOnlyTables = new Set<TableId>();
  /** The standby tables, which are also read-only. `Shards` sets them. */
  readonly standbyTables = new Map<TableId, StandbyState>();
  /** The replica of a slot on this node. Set by who keeps them. */
  findSlot: (table: TableId, slot: number) => RunSlot | undefined = () => undefined;
  /** See `Shards.requestEnd`. Set by it. */
  requestEnd: () => void = () => undefined;
  /** See `Executors.serveBlockedBy`. */
  serveBlocked: () => void = () => undefined;
  /** These four are set through ScriptRuns. */
  scripts: ScriptHost | undefined;
  cursors: ScanCursors | undefined;
  readonly heldTables = new Set<TableId>();
  finished: FinishedRun | undefined;
  /** Long writes wait here by their key, and the replays of long writes under one name. */
  readonly draftQueues = new NamedQueues();
  /** Replays that read ahead now (replay/read-ahead.ts). */
  readingAheadCount = 0;
  readonly stages: Stages = new Stages(this);
  /** The replay's header, arguments, and replies that nobody reads. */
  readonly header = new EntryHeader();
  readonly replayArgv = new Argv();
  readonly replayReply = new ReplyWriter({ isLimited: false });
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
    this.activity = deps.activity ?? new Activity();
    this.#nodeTime = deps.time ?? new NodeTime();
    this.lease = new Lease(deps.clock);
    this.lease.onRegained(() => this.notifyServing());
    this.account = deps.account ?? new TimeAccount(deps.clock);
  }

  /** The same object for as long as the node runs, also after the table's replicas have moved away. */
  keyspaceOf(table: TableId): KeyspaceCounts {
    const counts = this.#tableKeyspaces.getOrInsertComputed(table, () => new KeyspaceCounts());
    return counts;
  }

  /** See `DataContext.checkCeiling`. */
  checkCeiling(table: TableId, wouldGrow?: () => boolean): void {
    const quota = this.quotas.get(table);
    if (quota === undefined || wouldGrow?.() === false) return;
    const error = quota.refuseAboveCeiling();
    if (error !== undefined) throw new OperatingError("CommandRefused", error);
  }

  /** Counts the lookups of a command that has just succeeded. One that missed the cache runs again. */
  countLookups(ofTable: KeyspaceCounts): void {
    ofTable.hits += lookups.found;
    ofTable.misses += lookups.absent;
    this.keyspace.hits += lookups.found;
    this.keyspace.misses += lookups.absent;
  }

  /** The node's time (node-time.ts) at the first question of this round of the event loop. */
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

  /** The turn is over: the next question reads the clocks again. */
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
    // Also where nobody ends the turn (a question of a timer): time must not stand still until the next one.
    setImmediate(this.#forgetTime);
  }
}
