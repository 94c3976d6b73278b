/**
 * The interface through which the dispatcher, peer links and expiry run commands on this node's slots.
 * Everything behind it runs on one thread, one command at a time. shards.ts implements it.
 *
 * Flow of a write in an asynchronous table: execute in an overlay → commit to the cache → append the log entry to the turn's
 * buffer → (end of turn) the log writes the turn with one call → replies go out.
 */

import type { Activity } from "../base/activity.ts";
import type { Argv } from "../base/argv.ts";
import type { TimeAccount } from "../base/time/time-account.ts";
import type { WorkKind } from "../base/time/work-kinds.ts";
import type { DataCommand } from "../commands/table/command.ts";
import type { TableReach } from "../commands/table/key-slots.ts";
import type { RecordNeed } from "../engine/transaction.ts";
import type { KeySnapshot } from "../engine/transactions/key-snapshot.ts";
import type { TableId } from "../meta/ids.ts";
import type { DatabaseKey } from "../meta/tables/databases.ts";
import type { StandbyState } from "../meta/tables/standby.ts";
import type { Ticket, TicketId } from "../meta/ticket.ts";
import type { MarkedKeys, WatchMark } from "../meta/watch-mark.ts";
import type { RefusalReply } from "../resp/memory-shortage.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { Announcer } from "./changes/announcer.ts";
import type { KeyChanges } from "./changes/key-changes.ts";
import type { FollowerOutcome, FollowerRead } from "./follower-read.ts";
import type { CallLoads } from "./misses/call-loads.ts";
import type { FoundReceipts } from "./receipts/find-receipts.ts";
import type { Leadership, Leaderships } from "./replica/leaderships.ts";
import type { Miss } from "./slot-data.ts";
import type { ScriptRuns } from "./transactions/script-runs.ts";

/**
 * `done`: the reply is written. `block`: a blocking command found nothing, no reply was written.
 * `refused`: this replica may not serve it; no reply was written, `refusal` says why.
 * `long`: nothing happened, because the command is too much work for one turn; run it with `beginLong`. Finding that
 * out is cheap. Blocking commands are never long.
 */
export type Outcome = "done" | "block" | "refused" | "long" | Miss;

/**
 * The result of one step of a long run.
 * - `more`: step again in a later turn.
 * - `miss`: wait for the run's `loaded()`, then step again. The reply parts so far stay valid.
 * - `done`: the reply is complete.
 * - `refused`: nothing was changed, and the executor's `refusal` says why. The caller drops all parts of the reply.
 */
export type StepOutcome = "more" | "miss" | "done" | "refused";

/**
 * A command that runs in steps, with other commands in between. Its reply and effect are as if it had run at a single moment.
 * A run never waits for a run that has not begun.
 */
export interface LongRun {
  /** Works for a millisecond or two and appends the next part of the reply. The caller empties `reply` between steps. */
  step(reply: ReplyWriter): StepOutcome;
  /** Resolves when the run can go on after a `miss`. */
  loaded(): Promise<void>;
  /**
   * Why the last step made no progress. `lock`: the run waits for other runs' key locks, and has taken no memory yet.
   * `script`: a script holds the table.
   */
  readonly blocker?: "lock" | "script" | undefined;
  /** Ends the run without a trace and lets go of what it holds. Does nothing once the run has ended. */
  cancel(): void;
}

export interface BatchStep {
  readonly command: DataCommand;
  readonly argv: Argv;
}

interface Request {
  /** Set for a forwarded write whose reply is logged with it. The write is refused in a later term than the ticket's. */
  readonly ticket?: Ticket | undefined;
  /** The loads of a caller whose attempts keep missing. They pin what this attempt misses, and decide whether it may miss. */
  readonly loads?: CallLoads | undefined;
}

export interface CommandRequest extends BatchStep, Request {}

export interface AcrossRequest extends CommandRequest {
  readonly table: TableReach;
}

export interface BatchRequest extends Request {
  readonly steps: readonly BatchStep[];
  readonly table: TableReach;
}

export interface LongRequest extends Pick<Request, "ticket"> {
  /** Pass it if `executeAcross` returned `long`. */
  readonly reach?: TableReach | undefined;
}

export type Refusal =
  | { readonly reason: "notLeader" }
  | { readonly reason: "fenced" }
  | { readonly reason: "recovering" }
  /** The command hit a limit, or failed. This variant carries the error reply, such as `OOM …` or `ERR …`. */
  | ({ readonly reason: "limit" } & RefusalReply);

export interface KeyAhead {
  /** The default is `value`. */
  readonly need?: RecordNeed;
  /** The kind of work for which the read is counted. The default is `command`. */
  readonly kind?: WorkKind;
  /** Whether this node may answer the command from its follower. */
  readonly isFreshFollower?: boolean | undefined;
}

/** One slot's replica, as seen by the code that runs commands. */
export interface SlotExecutor {
  readonly table: TableId;
  readonly slot: number;
  /** Whether this replica leads its slot and may serve reads and take writes now. */
  readonly isServing: boolean;
  /**
   * Whether the slot belongs to a consistent table, whose replicas elect their leader.
   * The node's lease does not apply to such a slot.
   */
  readonly isConsistent?: boolean;
  /** Set while this replica leads its slot in a consistent or synchronous table. */
  readonly leadership?: Leadership | undefined;
  /** `index` is the last applied log entry, even if that entry is from the current turn and not written yet. */
  readonly state: { readonly index: number };
  /** `leadTerm` is the term in which this replica leads, and `term` that of its last entry. */
  readonly log: { readonly leadTerm: number; readonly term: number };
  /** Incremented when the replica's role changes or a turn is rolled back. The versions of watched keys are lost then. */
  readonly interruptionCount: number;
  /**
   * The total time that potentially expensive commands have run in this slot. Callers measure and add it.
   * Small commands are not timed.
   */
  timedMs: number;
  /** Why the last call answered `refused`. */
  readonly refusal: Refusal | undefined;
  /** Runs one command and, if it changed data, makes its log entry. */
  execute(request: CommandRequest, reply: ReplyWriter): Outcome;
  /**
   * Runs the commands of an EXEC atomically. Their replies are appended in order, after the array header that the caller wrote.
   * A command that would block replies as if it had timed out, so the outcome is never `block`.
   * The outcome is `long` if the commands are too much work for one turn.
   * In a `Together` table, the keys may be in any slots. The call is refused while one of those slots is not served here.
   */
  executeAll(request: BatchRequest, reply: ReplyWriter): Outcome;
  /** Like `executeAll`, but for a single script, or a single command with keys in several slots. It may also return `block`. */
  executeAcross(request: AcrossRequest, reply: ReplyWriter): Outcome;
  /**
   * Begins a command for which `execute` returned `long`. It may be called at any later time, even if the key has changed.
   * `argv` must stay valid and unchanged until the run ends.
   */
  beginLong(command: DataCommand, argv: Argv, how?: LongRequest): LongRun;
  /** Searches the log for the receipts of forwarded writes (receipts/find-receipts.ts). */
  findReceipts(tickets: readonly TicketId[]): Promise<FoundReceipts>;
  /** Begins to read the record of a key into the cache. False if that is not needed, or this replica does not serve. */
  readAhead(argv: Argv, position: number, how?: KeyAhead): boolean;
  /** Takes the last cache miss out of the slot's count towards MAX_MISSES, because the caller counts its own (`openLoads`). */
  uncountMiss(): void;
  /**
   * Returns a key's version for WATCH. The version grows whenever the record changes or expires, and is tracked until
   * `releaseVersion`. Returns NaN, which equals no version, if the version cannot be determined now.
   */
  watchVersion(key: DatabaseKey): number;
  /** Starts to load what `watchVersion` and `markWatch` would read from disk. Returns undefined if nothing is left to load. */
  loadForWatch(key: DatabaseKey): Promise<void> | undefined;
  /** Whether the key still has a version that `watchVersion` has returned. */
  hasVersion(key: DatabaseKey, version: number): boolean;
  releaseVersion(key: DatabaseKey, version: number): void;
  /**
   * Returns a mark with which a later leader can check whether the keys have changed since now.
   * Returns undefined if they cannot be read now.
   * @param earlier a mark of other keys. The result covers those too, and keeps its position.
   */
  markWatch(keys: readonly DatabaseKey[], earlier?: WatchMark): WatchMark | undefined;
  /**
   * Whether the log proves that no watched key has changed since its WATCH. Returns false if the check would exceed one turn.
   * Returns a promise while old log is loaded. The next call with the same array continues the check.
   */
  areUnchanged(watched: readonly MarkedKeys[]): boolean | Promise<void>;
  /**
   * Calls `changed` once, after the next commit that touches the key. Returns a function that unregisters it.
   * Used for WATCH and blocked clients.
   */
  onTouched(key: DatabaseKey, changed: () => void): () => void;
  /** Reports the slot's changes to `snapshot` until the result is called. That marks it lost unless the slot was served throughout. */
  cover(snapshot: KeySnapshot): () => void;
  /** The number of records, including expired records that have not been removed yet. */
  readonly recordCount: number;
}

export interface Executors {
  readonly memory: WorkingMemory;
  /** The interface for running scripts on the slots. Implementations without scripts omit it. */
  readonly scriptRuns?: ScriptRuns;
  /** The node's lease. Commands run if it was held when their turn began. Their replies may be sent only while it is held. */
  readonly lease: { readonly isHeld: boolean; nowMs(): number };
  /** This node's leaders of consistent and synchronous tables. Implementations without such tables omit it. */
  readonly leaderships?: Readonly<
    Pick<Leaderships, "replicaCount" | "hasSyncSlots" | "exposureCount" | "unsettled" | "isSynchronous">
  >;
  readonly changes: KeyChanges;
  /** The time budget for background work. Implementations without background work omit it. */
  readonly account?: TimeAccount;
  /** Publishes which command is running, for the liveness probe. Implementations without a probe omit it. */
  readonly activity?: Activity;
  /** How many records and pages were read from the database since the start. */
  readonly diskReadCount?: number;
  /** Returns the total time in which the table's commands have read from the database on the command thread. */
  blockedReadMsOf?(table: TableId): number;
  /** Whether reads from the database are too slow for the command thread. */
  readonly isDiskRemote?: boolean;
  /** Calls `listener` when a replica may have begun to serve: it is ready, its fence is lifted, or the lease is back. */
  onServing(listener: () => void): () => void;
  /**
   * Registers the function that retries blocked calls.
   * A standby's leader calls it after a replay that may have changed their keys.
   */
  serveBlockedBy?(serve: () => void): void;
  useAnnouncer?(announcer: Announcer): void;
  /**
   * Once a table is set read-only, no command changes it, not even a command that has begun.
   * This also applies to replicas that are created later.
   */
  setReadOnly?(table: TableId, isReadOnly: boolean): void;
  /**
   * While a table is a standby, only its replicator makes entries in its slots.
   * This also applies to replicas that are created later.
   */
  setStandby?(table: TableId, standby: StandbyState | undefined): void;
  /** The replica of a slot on this node, if there is one. */
  find(table: TableId, slot: number): SlotExecutor | undefined;
  /** Begins to pin and load the data of commands that keep missing the cache on this leader. The result must be closed. */
  openLoads(table: TableReach & { readonly id: TableId }, steps: readonly BatchStep[]): CallLoads;
  /** Runs a read on this node's replica of a slot if it is a follower, however stale its data is. */
  readAsFollower?(table: TableId, slot: number, read: FollowerRead): FollowerOutcome;
  /** The replicas on this node that lead slots of a table, by slot. */
  leading(table: TableId): Iterable<SlotExecutor>;
  /**
   * Ends the turn: writes the entries made since the last call to the log, and applies the fsync policy. Returns undefined on
   * success. On failure, it rolls the turn back, and returns the error text that must replace every reply of the turn.
   */
  endTurn(): string | undefined;
  /**
   * Makes the caller the only one that ends turns. After appending, replication and background work call `schedule` instead of
   * `endTurn`. Each turn then has exactly one log write, so the caller's `endTurn` knows whether the turn's replies may be sent.
   */
  endTurnsBy?(schedule: () => void): void;
}
