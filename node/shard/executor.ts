/**
 * The port between those who have commands (dispatcher, peer links, expiry) and the slots' data on this node.
 * Everything behind it runs on one thread, one command at a time. shards.ts implements it.
 *
 * Flow of a write in an asynchronous table: execute in an overlay → commit to the cache → append the log entry to
 * the turn's buffer → (end of turn) the log writes the turn with one call → replies go out.
 */

import type { Activity } from "../base/activity.ts";
import type { Argv } from "../base/argv.ts";
import type { TimeAccount } from "../base/time/time-account.ts";
import type { DataCommand } from "../commands/table/command.ts";
import type { TableReach } from "../commands/table/key-slots.ts";
import type { TableId } from "../meta/ids.ts";
import type { DatabaseKey } from "../meta/tables/databases.ts";
import type { StandbyState } from "../meta/tables/standby.ts";
import type { MarkedKeys, WatchMark } from "../meta/watch-mark.ts";
import type { RefusalReply } from "../resp/memory-shortage.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import type { Announcer } from "./changes/announcer.ts";
import type { KeyChanges } from "./changes/key-changes.ts";
import type { FollowerOutcome, FollowerRead } from "./follower-read.ts";
import type { Leadership, Leaderships } from "./replica/leaderships.ts";
import type { ScriptRuns } from "./transactions/script-runs.ts";

/**
 * `done`: the reply is written. `block`: a blocking command found nothing, no reply was written.
 * `miss`: nothing happened; wait for `loaded()` of the slot, then run again.
 * `refused`: this replica may not serve it; no reply was written, `refusal` says why.
 * `long`: nothing happened, because the command is too much work for one turn; run it with `beginLong`. Finding that
 * out is cheap. Blocking commands are never long.
 */
export type Outcome = "done" | "block" | "miss" | "refused" | "long";

/**
 * `more`: step again, in a later turn. `miss`: what was appended stands; wait for `loaded()` of the run, then step on.
 * `done`: the reply is complete. `refused`: nothing was changed, the executor's `refusal` says why, and the caller
 * drops all parts of the reply.
 */
export type StepOutcome = "more" | "miss" | "done" | "refused";

/**
 * A command that runs in steps, with other commands in between. Its reply and its effect are those of one moment.
 * A run never waits for a run that has not begun.
 */
export interface LongRun {
  /** Works for a millisecond or two and appends the next part of the reply. The caller empties `reply` between steps. */
  step(reply: ReplyWriter): StepOutcome;
  /** Resolves when the run can go on after a `miss`. */
  loaded(): Promise<void>;
  /** What has kept its last step from working: the locks of other runs, before it takes memory, or a script that holds the table. */
  readonly blocker?: "lock" | "script" | undefined;
  /** Ends the run without a trace and lets go of what it holds. Does nothing once the run has ended. */
  cancel(): void;
  /** Once it is done, of a command over several slots: those that it has changed. */
  readonly writtenSlots?: readonly number[];
}

export interface BatchStep {
  readonly command: DataCommand;
  readonly argv: Argv;
}

export type Refusal =
  | { readonly reason: "notLeader" }
  | { readonly reason: "fenced" }
  | { readonly reason: "recovering" }
  /** A limit, or a fault of the command itself: the text of the error reply, `OOM …` or `ERR …`. */
  | ({ readonly reason: "limit" } & RefusalReply);

/** One slot's replica, as those who run commands see it. */
export interface SlotExecutor {
  readonly table: TableId;
  readonly slot: number;
  /** Whether this replica leads its slot and may serve reads and take writes now. */
  readonly isServing: boolean;
  /** Whether its replicas elect their leader. The node's lease means nothing to it then. */
  readonly isConsistent?: boolean;
  /** Set while it is the elected leader. */
  readonly leadership?: Leadership | undefined;
  /** The last entry that is executed, this turn's included. */
  readonly state: { readonly index: number };
  /** The term that it leads in. */
  readonly log: { readonly leadTerm: number };
  /** Grows when its role changes or a turn is undone. The versions of watched keys are lost then. */
  readonly interruptionCount: number;
  /** The time of its commands that were timed, in total. Callers add to it. Small commands are only counted. */
  timedMs: number;
  /** Why the last call answered `refused`. */
  readonly refusal: Refusal | undefined;
  /** Runs one command and, if it changed data, makes its log entry. */
  execute(command: DataCommand, argv: Argv, reply: ReplyWriter): Outcome;
  /**
   * Runs the commands of an EXEC as one; replies are written one after the other (the caller opened the array). Commands that
   * would block reply as at a time-out. Never answers `block`, and `long` only for a script. Where the table's slots lead together, their keys may be
   * of any slots, and it is refused while one of those is not served here.
   */
  executeAll(batch: readonly BatchStep[], reply: ReplyWriter, reach: TableReach): Outcome;
  /** As `executeAll`, for one command that calls others or has keys of several slots. It may answer `block`. */
  executeAcross(step: BatchStep, reply: ReplyWriter, reach: TableReach): Outcome;
  /** The slots that the last of these two calls has changed. */
  readonly writtenSlots: readonly number[];
  /**
   * Begins a command for which `execute` answered `long`, at any later time and whatever its key holds by then.
   * `argv` must stay valid and unchanged until the run ends.
   * @param reach given where it was `executeAcross` that answered `long`.
   */
  beginLong(command: DataCommand, argv: Argv, reach?: TableReach): LongRun;
  /** Begins to read the record of a key into the cache. False if that is not needed, or this replica does not serve. */
  readAhead(argv: Argv, position: number, isFreshFollower?: boolean): boolean;
  /** Resolves when what the last `miss` needed has been read. */
  loaded(): Promise<void>;
  /**
   * Number of the last change of a key of this slot, for WATCH; grows whenever the record changes or expires. NaN, which
   * equals no version, where that cannot be known now. It is remembered until `releaseVersion`.
   */
  watchVersion(key: DatabaseKey): number;
  releaseVersion(key: DatabaseKey, version: number): void;
  /** What a later leader needs to tell whether the keys have changed from now on; undefined where they cannot be read now. */
  markWatch(keys: readonly DatabaseKey[]): WatchMark | undefined;
  /** Whether the log shows that no key has changed since its mark. False also where it cannot show that in one turn. */
  areUnchanged(watched: readonly MarkedKeys[]): boolean;
  /** Calls `changed` once, after the next commit that touches the key. Returns how to forget it. For WATCH and blocked clients. */
  onTouched(key: DatabaseKey, changed: () => void): () => void;
  /** Records, expired ones that are not collected yet included. */
  readonly recordCount: number;
}

export interface Executors {
  /** Absent where no scripts run. */
  readonly scriptRuns?: ScriptRuns;
  /** Commands run if it was held when their turn began. Their replies may leave only while it is held. */
  readonly lease: { readonly isHeld: boolean; nowMs(): number };
  /** Absent where no table can be consistent. */
  readonly leaderships?: Pick<Leaderships, "replicaCount" | "unsettled">;
  readonly changes: KeyChanges;
  /** Absent where the replicas do no background work. */
  readonly account?: TimeAccount;
  /** Absent where no liveness probe is answered. */
  readonly activity?: Activity;
  /** How many records and pages were read from the database since the start. */
  readonly diskReadCount?: number;
  /** Calls `listener` when a replica may have begun to serve: it is ready, its fence is lifted, or the lease is back. */
  onServing(listener: () => void): () => void;
  /** `serve` is called when a standby's leader has replayed entries that may have touched keys for which calls wait. */
  serveBlockedBy?(serve: () => void): void;
  useAnnouncer?(announcer: Announcer): void;
  /** From this call on, no command changes a read-only table, not even one that has begun. It also covers later replicas. */
  setReadOnly?(table: TableId, isReadOnly: boolean): void;
  /** While a table is a standby, only its replicator makes entries in its slots. It also covers later replicas. */
  setStandby?(table: TableId, standby: StandbyState | undefined): void;
  /** The replica of a slot on this node, if there is one. */
  find(table: TableId, slot: number): SlotExecutor | undefined;
  /** Runs a read on the replica of a slot if that follows, however old its data are. */
  readAsFollower?(table: TableId, slot: number, read: FollowerRead): FollowerOutcome;
  /** The replicas on this node that lead slots of a table, by slot. */
  leading(table: TableId): Iterable<SlotExecutor>;
  /**
   * Ends the turn: appends what was executed since the last call to the log by the fsync policy.
   * Answers undefined, or the error text that every reply of the turn must become: its effects are undone.
   */
  endTurn(): string | undefined;
  /**
   * From now on, replication and background work call `schedule` when they have appended, and end no turn themselves.
   * So the replies of a turn depend on exactly one write of the log, and learn its result.
   */
  endTurnsBy?(schedule: () => void): void;
}
