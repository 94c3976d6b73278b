/**
 * One turn of the event loop, as the replies see it: all that was executed since the last log append.
 * Replies are written into one shared buffer; nothing of them leaves the node before the append of the turn,
 * which is done once, after the sockets of the turn were read.
 * Invariants: each participant is notified of the end of each turn that it joined exactly once; what is executed while
 * the turn ends belongs to the next one.
 */

import type { TableId } from "../../meta/ids.ts";
import { ReplyWriter } from "../../resp/reply.ts";
import { type Dependency, NO_DEPENDENCY, TurnDependencies } from "../replies/dependencies.ts";

/** Learns once that a reply may leave (`error` undefined), or which error takes its place. */
export type Settle = (error: string | undefined) => void;

/** Keeps replies from leaving while the lease has lapsed, or what they show is not committed (reply-gate.ts). */
export interface TurnGate {
  /** Whether all replies of the turn may leave at once. */
  endTurn(): boolean;
  holds(dependency: Dependency): boolean;
  /** Settles at once where the dependency is not held. */
  hold(dependency: Dependency, settle: Settle): void;
  /** Settles when all that was executed in the table is committed. At once in an asynchronous table. */
  holdForTable(table: TableId, settle: Settle): void;
}

/** Some replies of a turn may have to be held. The gate says which. */
export interface Lapse {
  readonly dependencies: TurnDependencies;
  readonly gate: TurnGate;
}

/** Someone who has bytes in the turn's buffer. */
export interface TurnParticipant {
  /** The turn is in the log (`error` undefined), or its writes were undone and the replies that used data are that error. */
  onTurnEnd(reply: ReplyWriter, error: string | undefined, lapse: Lapse | undefined): void;
}

/** When a turn's replies take more room than this, connections wait for the next one: bounds the shared buffer. */
const FULL_BYTES = 8 * 1024 * 1024;
/**
 * A link sends one window of 256 KiB in a turn. Followers would fall behind for good if each turn logged more. So once a link
 * has something left over, the next turns take writes only up to this weight. That slows no client by itself: turns get shorter.
 */
const SHORT_WRITE_BYTES = 160 * 1024;
const SHORT_TURNS = 256;

export class Turn {
  /** The replies of the turn, of all participants one behind the other. */
  reply = new ReplyWriter();
  dependencies = new TurnDependencies();
  /** Counts the turns that have ended. */
  number = 0;
  /** Counts the turns that had replies. */
  answeredCount = 0;
  /** Whether logs or snapshots wait for room on a link. */
  isLinkBehind: () => boolean = () => false;
  #spare = new ReplyWriter();
  #spareClaims = new TurnDependencies();
  readonly #gate: TurnGate | undefined;
  /** Run after the participants, when the turn is in the log. */
  #after: (() => void)[] = [];
  readonly #append: () => string | undefined;
  readonly #fail: (error: unknown) => void;
  #participants: TurnParticipant[] = [];
  #isScheduled = false;
  #isEnding = false;
  #fullBytes = FULL_BYTES;
  #besideBytes = 0;
  #writeBytes = 0;
  /** The number of the first turn that takes any amount of writes again. */
  #shortUntil = 0;
  /** What `copyAhead` has copied, and where the copy begins. */
  #ahead: { readonly buf: Buffer; readonly start: number; readonly end: number; readonly at: number } | undefined;

  /** @param append ends the turn in the log; @param fail is given what was thrown: the node must stop. */
  constructor(append: () => string | undefined, fail: (error: unknown) => void, gate?: TurnGate) {
    this.#gate = gate;
    this.#append = append;
    this.#fail = fail;
  }

  /** Set by a participant while it writes its piece. */
  isWriting = false;

  /**
   * Whether nobody may add replies for another participant now. While the turn ends, the other one may still have
   * replies in the old buffer.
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

  /** The backlog stops here, and leaves the rest to the commands that come next. */
  get isHalfFull(): boolean {
    return 2 * (this.reply.length + this.#besideBytes) >= this.#fullBytes;
  }

  /** Lowers what the replies of a turn may take, for a node with little memory. */
  limitTo(sizeBytes: number): void {
    this.#fullBytes = Math.floor(Math.min(FULL_BYTES, sizeBytes));
  }

  /** Counts a reply of this turn that lies in memory of its own. */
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

  /** Puts a reply that lies elsewhere into the turn's buffer, and returns where it begins there. */
  place(buf: Buffer, start: number, end: number): number {
    const ahead = this.#ahead;
    if (ahead?.buf === buf && start >= ahead.start && end <= ahead.end) return ahead.at + start - ahead.start;
    const at = this.reply.length;
    this.reply.raw(buf, start, end);
    return at;
  }

  /** Copies many small replies at once, which costs little more than copying one. `place` finds them while `take` runs. */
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

  /** Takes part in the current turn. To be called once a turn. */
  join(participant: TurnParticipant): void {
    this.#participants.push(participant);
    this.schedule();
  }

  /** Settles a reply of this turn that lies in memory of its own. */
  whenSafe(dependency: Dependency, settle: Settle): void {
    this.join({ onTurnEnd: (_, error, lapse) => (lapse ? lapse.gate.hold(dependency, settle) : settle(error)) });
  }

  /** Settles what reports changes in a table: once this turn is in the log and, in a consistent table, committed. */
  whenCommitted(table: TableId, settle: Settle): void {
    this.join({ onTurnEnd: (_, error, lapse) => (lapse ? lapse.gate.holdForTable(table, settle) : settle(error)) });
  }

  /** Resolves once what was executed so far is in the log and the dependency holds, or with the error that its replies must be. */
  ended(dependency = NO_DEPENDENCY): Promise<string | undefined> {
    return new Promise((resolve) => this.whenSafe(dependency, resolve));
  }

  /**
   * Calls `run` once, at the end of this turn, after its append and what its participants do then. What is asked for
   * while a turn ends still runs at that end.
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
