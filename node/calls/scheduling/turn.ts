/**
 * Collects the replies of one turn, which covers everything executed since the last log append. The replies go into one shared
 * buffer, and none leaves the node before the turn's append. The append happens once, after the turn's sockets have been read.
 * Invariants: a participant is notified exactly once of the end of each turn that it joined.
 * A command that is executed while a turn is ending belongs to the next turn.
 */

import type { TableId } from "../../meta/ids.ts";
import { ReplyWriter } from "../../resp/reply.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { Leadership } from "../../shard/replica/leaderships.ts";
import { type Blockers, type Dependency, NO_DEPENDENCY, TurnDependencies } from "../replies/dependencies.ts";

/** A callback that is called once for a reply: with undefined if the reply may be sent, or with the error to send instead. */
export type Settle = (error: string | undefined) => void;

/** Holds replies back while the lease has expired, or while they show uncommitted data (reply-gate.ts). */
export interface TurnGate extends Blockers {
  /**
   * Called at the end of each turn. Returns true if all of the turn's replies may be sent now.
   * After false, each reply must be checked with `findBlocker`.
   */
  endTurn(): boolean;
  /** Calls `settle` when a reply with this dependency may be sent or has failed. The call is immediate if it has no blocker. */
  hold(dependency: Dependency, settle: Settle): void;
  /**
   * Calls `settle` once all writes executed so far in a table, or in one group of its slots, are committed.
   * For an asynchronous table, calls it at once.
   */
  holdForCommit(scope: TableId | Leadership, settle: Settle): void;
}

/**
 * Passed to `onTurnEnd` when some of the turn's replies may be unsafe to send yet, for example because the lease has expired.
 * `dependencies` gives the slot behind each reply, and `gate` decides whether that slot's replies must wait.
 */
export interface Lapse {
  readonly dependencies: TurnDependencies;
  readonly gate: TurnGate;
}

/** An object that is notified when the turn ends, usually because it has replies in the turn's buffer. */
export interface TurnParticipant {
  /**
   * Called when the turn ends. If `error` is undefined, the turn's writes are in the binlog. Otherwise they were undone, and the
   * participant must replace the reply of every command that read or wrote data with `error`.
   */
  onTurnEnd(reply: ReplyWriter, error: string | undefined, lapse: Lapse | undefined): void;
}

/** Limits the turn's shared reply buffer. Once the replies reach this size, further commands wait for the next turn. */
const FULL_BYTES = 8 * 1024 * 1024;
/**
 * Caps the bytes that clients may write in one turn while replication data is queued on a peer link. A link sends at most 256 KiB
 * per turn, so followers would never catch up if every turn logged more.
 * The cap does not limit throughput by itself: the node just runs more, shorter turns.
 */
const SHORT_WRITE_BYTES = 160 * 1024;
const SHORT_TURNS = 256;

export class Turn {
  /** The shared buffer to which all participants append the turn's replies. */
  reply: ReplyWriter;
  dependencies = new TurnDependencies();
  /** Counts the turns that have ended. */
  number = 0;
  /** Counts the turns that had replies. */
  answeredCount = 0;
  /** Whether logs or snapshots wait for room on a link. */
  isLinkBehind: () => boolean = () => false;
  #spare: ReplyWriter;
  #spareClaims = new TurnDependencies();
  readonly #gate: TurnGate | undefined;
  /** The callbacks from `atEnd`. They run after the turn's log write and the participants' `onTurnEnd`. */
  #after: (() => void)[] = [];
  readonly #append: () => string | undefined;
  readonly #fail: (error: unknown) => void;
  #participants: TurnParticipant[] = [];
  #isScheduled = false;
  #isEnding = false;
  #fullBytes = FULL_BYTES;
  #besideBytes = 0;
  #writeBytes = 0;
  /** The number of the first turn to which `SHORT_WRITE_BYTES` no longer applies. */
  #shortUntil = 0;
  /** The source range that `copyAhead` has copied. `at` is the copy's offset in the turn's buffer. */
  #ahead: { readonly buf: Buffer; readonly start: number; readonly end: number; readonly at: number } | undefined;

  /**
   * @param append writes the turn's entries to the log.
   * @param fail receives an exception from the end of a turn. The node must then stop.
   */
  constructor(
    append: () => string | undefined,
    fail: (error: unknown) => void,
    { memory, gate }: { readonly memory: WorkingMemory; readonly gate?: TurnGate },
  ) {
    this.reply = new ReplyWriter(memory);
    this.#spare = new ReplyWriter(memory);
    this.#gate = gate;
    this.#append = append;
    this.#fail = fail;
  }

  /** Set by a participant while it writes its replies into the shared buffer. */
  isWriting = false;

  /**
   * Whether code must wait before it appends replies to the shared buffer for some other connection.
   * True while a participant is writing its own replies.
   * Also true while the turn is ending, because participants may still have unsent replies in the previous buffer.
   */
  get isBusy(): boolean {
    return this.isWriting || this.#isEnding;
  }

  /** Calls `run` at once, or as soon as the turn is not busy. */
  whenIdle(run: () => void): void {
    if (this.isBusy) queueMicrotask(run);
    else run();
  }

  /** Whether no further command is to run in this turn. */
  get isFull(): boolean {
    return this.reply.length + this.#besideBytes >= this.#fullBytes;
  }

  /** Whether half of the turn's reply space is used. The backlog then stops, and leaves the other half to newly arriving commands. */
  get isHalfFull(): boolean {
    return 2 * (this.reply.length + this.#besideBytes) >= this.#fullBytes;
  }

  /** Lowers the size limit for a turn's replies, for a node with little memory. */
  limitTo(sizeBytes: number): void {
    this.#fullBytes = Math.floor(Math.min(FULL_BYTES, sizeBytes));
  }

  /** Counts a reply that is outside the shared buffer towards this turn's size limit. */
  noteReplyBeside(sizeBytes: number): void {
    this.#besideBytes += sizeBytes;
  }

  /** Counts a write that was executed. */
  noteWrite(weightBytes: number): void {
    this.#writeBytes += weightBytes;
    if (this.#writeBytes >= SHORT_WRITE_BYTES && this.number < this.#shortUntil) {
      this.#besideBytes = this.#fullBytes;
      this.schedule();
    }
  }

  /** Copies a reply into the turn's buffer, unless `copyAhead` already has. Returns its offset in that buffer. */
  place(buf: Buffer, start: number, end: number): number {
    const ahead = this.#ahead;
    if (ahead?.buf === buf && start >= ahead.start && end <= ahead.end) return ahead.at + start - ahead.start;
    const at = this.reply.length;
    this.reply.raw(buf, start, end);
    return at;
  }

  /**
   * Copies a range with many small replies into the turn's buffer in one operation, and then calls `take`.
   * During `take`, `place` returns offsets into that copy, instead of copying each reply separately.
   */
  copyAhead({ buf, start, end }: { buf: Buffer; start: number; end: number }, take: () => void): void {
    if (!this.isBusy) {
      this.#ahead = { buf, start, end, at: this.place(buf, start, end) };
      this.schedule();
    }
    try {
      take();
    } finally {
      this.#ahead = undefined;
    }
  }

  /**
   * Registers the participant, so that its `onTurnEnd` is called when this turn ends.
   * Call this at most once per participant and turn.
   */
  join(participant: TurnParticipant): void {
    this.#participants.push(participant);
    this.schedule();
  }

  /** Calls `settle` when a reply of this turn may be sent or has failed. Used for replies outside the shared buffer. */
  whenSafe(dependency: Dependency, settle: Settle): void {
    this.join({ onTurnEnd: (_, error, lapse) => (lapse ? lapse.gate.hold(dependency, settle) : settle(error)) });
  }

  /**
   * Calls `settle` once this turn is in the log and, unless the table is asynchronous, committed.
   * Used for messages that report the changes of a table, or of one group of its slots.
   */
  whenCommitted(scope: TableId | Leadership, settle: Settle): void {
    this.join({ onTurnEnd: (_, error, lapse) => (lapse ? lapse.gate.holdForCommit(scope, settle) : settle(error)) });
  }

  /**
   * Waits until the results of this turn are safe to send. Its writes must be in the binlog, and this node's leadership of the
   * slot in `dependency` must be certain. Resolves with undefined on success, or with the error that must replace the replies.
   */
  ended(dependency = NO_DEPENDENCY): Promise<string | undefined> {
    return new Promise((resolve) => this.whenSafe(dependency, resolve));
  }

  /**
   * Calls `run` once at the end of this turn, after the log append and the participants' `onTurnEnd`.
   * A callback that is added while a turn is ending still runs in that turn.
   */
  readonly atEnd = (run: () => void): void => {
    this.#after.push(run);
    if (!this.#isEnding) this.schedule();
  };

  /** Makes sure that the turn ends in this round of the event loop. */
  schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(this.#end);
  }

  readonly #end = (): void => {
    this.#isScheduled = false;
    this.number++;
    const { reply, dependencies } = this;
    const participants = this.#participants;
    const gate = this.#gate;
    if (participants.length > 0) this.answeredCount++;
    this.dependencies = this.#spareClaims;
    this.reply = this.#spare;
    this.#besideBytes = 0;
    if (this.#writeBytes >= SHORT_WRITE_BYTES && this.isLinkBehind()) this.#shortUntil = this.number + SHORT_TURNS;
    this.#writeBytes = 0;
    this.#participants = [];
    this.#isEnding = true;
    try {
      const error = this.#append();
      const lapse = gate?.endTurn() === false && error === undefined ? { dependencies, gate } : undefined;
      for (let i = 0; i < participants.length; i++) participants[i]?.onTurnEnd(reply, error, lapse);
      for (let i = 0; i < this.#after.length; i++) this.#after[i]?.();
      this.#after = [];
    } catch (error) {
      this.#fail(error);
    }
    this.#isEnding = false;
    reply.clear();
    this.#spare = reply;
    dependencies.clear();
    this.#spareClaims = dependencies;
  };
}
