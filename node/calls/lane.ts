/**
 * The calls of one caller, in their order. A client's connection has a lane, and a leader has one for each client of a
 * peer whose calls wait there. Whatever a call waits for, it holds up its own lane and no other.
 *
 * Invariants
 * 1. Calls begin in their order, and none beside a call that is at work here. Only the reads of a peer wait for the disk
 *    side by side: those of one client if their slots differ, those of a shared lane in any case.
 * 2. Calls begin beside those that were sent only while each of those slots has the leader and term that it was sent
 *    to. A new epoch that changes other slots stops nothing.
 * 3. Once a call has come back, nothing begins until all that were sent are answered. Then those that came back begin
 *    again in their order, unless one was overtaken by a call that it must precede.
 */

import type { ReplyWriter } from "../resp/reply.ts";
import { GIVE_UP_MS } from "./abandoned-calls.ts";
import type { CallOrigin } from "./call-origin.ts";
import type { RouteTable } from "./core/route.ts";
import { WriteThrottle } from "./core/write-throttle.ts";
import { SendWindow } from "./forwarding/send-window.ts";
import type { Pace } from "./local-slots.ts";
import { type CallLane, type CallState, type CallWorld, OpenCall } from "./open-call.ts";
import { dependencyOf, NO_DEPENDENCY } from "./replies/dependencies.ts";
import { OVERTAKEN } from "./replies/refusals.ts";
import { READ_AHEAD_KEYS } from "./scheduling/read-ahead.ts";
import { LARGE_BYTES, needsFollowers, type SlotCall } from "./slot-call.ts";

/** Above every epoch. */
const NO_WRITE = Number.POSITIVE_INFINITY;
/** Reads of one lane that wait for the disk at once. */
const MAX_WORKING = 64;
/** `mayWriteTo` inspects at most this many calls, so that a deep pipeline does not take quadratic time. */
const MAX_INSPECTED = 128;

/** Whose calls a lane has. */
export interface Caller {
  /**
   * Whether it can take a reply: the `next` one, one that would wait `behind` others, or a `long` one. After false it
   * calls the lane's `goOn` when that has changed.
   */
  hasRoomFor(reply: "next" | "behind" | "long"): boolean;
  /** Whether CLIENT PAUSE holds the call. After true it calls the lane's `goOn` when that has changed. */
  isPaused?(call: SlotCall): boolean;
  /** See `Pace`. */
  readonly outputLimitBytes?: number;
  /** Calls that had to wait have begun, or ended. */
  onProgress?(): void;
}

/** `client`: of this node. `peer`: one client of a peer. `shared`: many clients of a peer. `part`: of another call. */
export type LaneKind = "client" | "peer" | "shared" | "part";

const PATIENT_CALLER: Caller = { hasRoomFor: () => true };

export class Lane implements CallLane, Pace {
  readonly world: CallWorld;
  readonly window = new SendWindow();
  readonly mayForward: boolean;
  readonly takesTurns: boolean;
  readonly throttle: WriteThrottle | undefined;
  caller = PATIENT_CALLER;
  origin: CallOrigin | undefined;
  hasInputEnded = false;
  /** The dependency of the last call that was executed within `call`. A peer's lane keeps none. */
  dependency = NO_DEPENDENCY;
  /** In a peer's lane: the epoch by which its last call was sent. */
  askedEpoch = 0;
  /** The output limit where the caller does not know it: that of a peer's client, or of the call that this is a part of. */
  askedLimitBytes = Number.POSITIVE_INFINITY;
  /** The oldest epoch by which a write was executed since the last WAIT, and the one that this WAIT went by. */
  #writeEpoch = NO_WRITE;
  #waitedEpoch = NO_WRITE;
  /** The weight of all open calls. */
  heldBytes = 0;
  /** When calls that no leader takes are given up, monotonic ms; 0 while none has waited. */
  waitDeadlineMs = 0;
  /** Says the deadline instead, where the lane is one of several that wait together. */
  sharedDeadline: Pick<CallLane, "waitEndMs"> | undefined;
  /** The oldest call that is waiting, working or sent. Calls behind it stay in the list when they are done. */
  #head: OpenCall | undefined;
  #tail: OpenCall | undefined;
  /** Calls that wait for data or followers. They have had their turn, and later calls do not wait for them. */
  #parked: Set<OpenCall> | undefined;
  #waitingCount = 0;
  #workingCount = 0;
  /** The writes that are not done yet. */
  #writeCount = 0;
  /** The call that is at work lets no other begin. */
  #isTaken = false;
  /** Only a lane of the kind `peer` keeps these. */
  #workingSlots: Set<number> | undefined;
  readonly #kind: LaneKind;
  /** The routes by which all calls on their way are with the right leaders. */
  #sentBy: RouteTable | undefined;
  #mustDrain = false;
  #wireNumber = 0;
  #isSuspended = false;
  #isScheduled = false;
  /** Set while a running task waits for the end of CLIENT PAUSE. */
  #pauseEnd: PromiseWithResolvers<void> | undefined;

  constructor(world: CallWorld, kind: LaneKind) {
    this.world = world;
    this.#kind = kind;
    this.mayForward = kind === "client" || kind === "part";
    this.takesTurns = kind !== "part";
    this.throttle = kind === "client" || kind === "peer" ? new WriteThrottle() : undefined;
  }

  get isIdle(): boolean {
    return this.#head === undefined && !this.#parked?.size;
  }

  /** Whether a further call would only wait. */
  get isHeldUp(): boolean {
    return this.#waitingCount > 0 || this.#mustDrain || this.#isTaken;
  }

  /** Whether a call waits for the disk, or runs in steps. */
  get isWorking(): boolean {
    return this.#workingCount > 0;
  }

  get outputLimitBytes(): number {
    return this.caller.outputLimitBytes ?? this.askedLimitBytes;
  }

  get hasLongRoom(): boolean {
    return this.caller.hasRoomFor("long");
  }

  /**
   * Makes a call. Undefined: it is over, and its reply is in `reply`; for a peer's call that this node does not lead
   * nothing is written. Else the caller must `begin` the open call at once, saying who takes its reply.
   */
  call(call: SlotCall, reply: ReplyWriter): OpenCall | undefined {
    if (this.#head !== undefined && (this.#waitingCount > 0 || !this.#mayBegin(call))) return this.enqueue(call);
    if (needsFollowers(call)) return this.#append(new OpenCall(call, this, "due"));
    const attempt = this.world.local.attempt(call, this, reply);
    if (attempt === "done") {
      if (this.mayForward) this.dependency = dependencyOf(call);
      if (call.isWrite) this.noteWrite(this.world.routes.epoch);
      return undefined;
    }
    if (attempt === "elsewhere" && !this.mayForward && !this.holds(call)) return undefined;
    return this.#append(new OpenCall(call, this, attempt));
  }

  /** Whether an unfinished call may still write to the slot. A read that bypasses the lane would overtake that write. */
  mayWriteTo(slot: number): boolean {
    let leftCount = this.#writeCount;
    for (let open = this.#head, count = 0; open !== undefined && leftCount > 0; open = open.next) {
      const { call, state } = open;
      if (++count > MAX_INSPECTED) return true;
      if (!call.isWrite || state === "done") continue;
      if (call.kind !== "command" || call.isAcross || call.slot === slot) return true;
      leftCount--;
    }
    return false;
  }

  holds(call: SlotCall): boolean {
    return this.#kind === "peer" && this.world.routes.holds(call, this.askedEpoch);
  }

  noteWrite(epoch: number): void {
    if (epoch < this.#writeEpoch) this.#writeEpoch = epoch;
  }

  /** For WAIT: the oldest epoch of the writes since the last WAIT. Without any, it is the same as that one had. */
  takeWriteEpoch(): number {
    if (this.#writeEpoch !== NO_WRITE) this.#waitedEpoch = this.#writeEpoch;
    this.#writeEpoch = NO_WRITE;
    return this.#waitedEpoch;
  }

  /** As `call`, without an attempt: it begins when its turn has come and the caller has room. */
  enqueue(call: SlotCall): OpenCall {
    // The pipeline of a peer's client waits here. That of an own client waits in its decoder (clients/dispatch/pipeline-peek.ts).
    if (this.#workingCount > 0 && this.#waitingCount < READ_AHEAD_KEYS) this.world.local.readAhead.startFor(call);
    const open = this.#append(new OpenCall(call, this, undefined));
    this.goOn();
    return open;
  }

  callBeside(call: SlotCall): void {
    void new Lane(this.world, "part").enqueue(call).whole();
  }

  /** Hands back the calls that are not executed yet: all, or those that are chosen. */
  cancel(isChosen: (open: OpenCall) => boolean = () => true): void {
    for (let open = this.#head; open !== undefined; open = this.#behind(open)) if (isChosen(open)) open.cancel();
    for (const open of [...(this.#parked ?? [])]) if (isChosen(open)) open.cancel();
  }

  /** Its client has stopped sending, `silentMs` after its last command. One that waited for just one reply has given that up. */
  noteInputEnd(silentMs: number): void {
    const open = this.#head;
    if (silentMs >= GIVE_UP_MS && open !== undefined && open === this.#tail) this.world.abandoned.add(open);
  }

  /** Its client has stopped sending. From now on its reads may share an execution with those of others. */
  abandonReads(): void {
    this.hasInputEnded = true;
    this.onlyCall?.shareRead();
  }

  get isOfClient(): boolean {
    return this.#kind === "client";
  }

  get onlyCall(): OpenCall | undefined {
    const parked = this.#parked;
    if (!parked?.size) return this.#head === this.#tail ? this.#head : undefined;
    return parked.size === 1 && this.#head === undefined ? parked.values().next().value : undefined;
  }

  findPause(call: SlotCall): Promise<void> | undefined {
    if (!this.caller.isPaused?.(call)) return undefined;
    this.#pauseEnd ??= Promise.withResolvers<void>();
    return this.#pauseEnd.promise;
  }

  /** Lets waiting calls begin. Never within this call: another command may be half done. */
  goOn(): void {
    if (this.#pauseEnd !== undefined) {
      this.#pauseEnd.resolve();
      this.#pauseEnd = undefined;
    }
    if (this.#isScheduled || this.#isSuspended || this.#waitingCount === 0) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      this.#beginWaiting();
    });
  }

  suspend(): () => void {
    this.#isSuspended = true;
    return () => {
      this.#isSuspended = false;
      this.#beginWaiting();
    };
  }

  isOldest(open: OpenCall): boolean {
    return open === this.#head;
  }

  wireNumber(): number {
    const { origin } = this;
    const numbers = origin === undefined || origin.peer !== undefined ? this.world.asker : origin;
    if (this.window.count === 0) this.#wireNumber = numbers.newLaneNumber();
    return this.#wireNumber;
  }

  waitEndMs(nowMs: number): number {
    if (this.sharedDeadline !== undefined) return this.sharedDeadline.waitEndMs(nowMs);
    // Calls that came together wait together. A client that never stops sending gets a new wait long after the last.
    const { waitMs } = this.world.routes;
    if (this.waitDeadlineMs === 0 || nowMs > this.waitDeadlineMs + waitMs) this.waitDeadlineMs = nowMs + waitMs;
    return this.waitDeadlineMs;
  }

  onState(open: OpenCall, before: CallState): void {
    const { state, call } = open;
    this.#count(open, before, -1);
    this.#count(open, state, 1);
    if (state === "sent") {
      this.#sentBy = this.world.routes.table;
      this.#mustDrain = call.weightBytes > LARGE_BYTES;
    } else if (before === "sent") this.#mustDrain = this.window.count > 0 && (this.#mustDrain || state === "waiting");
    if (state === "done" && call.isWrite) this.#writeCount--;
    if (state === "done") this.heldBytes -= call.weightBytes;
    // A blocking command of a client is alone in its lane, and left the list when it was parked.
    else if (before === "parked") this.#link(open);
    if (open === this.#head) this.#advanceHead();
    if (this.#waitingCount > 0) this.goOn();
  }

  #advanceHead(): void {
    for (let head = this.#head; head?.state === "done" || head?.state === "parked"; head = this.#head) {
      this.#head = head.next;
      // A blocked call lives long, and must not keep all later ones alive.
      head.next = undefined;
    }
    if (this.#head === undefined) this.#tail = undefined;
  }

  /** The next call of the list behind one that may just have left it. */
  #behind(open: OpenCall): OpenCall | undefined {
    return open === this.#tail ? undefined : (open.next ?? this.#head);
  }

  #count(open: OpenCall, state: CallState, change: number): void {
    if (state === "waiting") this.#waitingCount += change;
    else if (state === "sent") this.window.add(change, open.call.weightBytes);
    else if (state === "working") {
      this.#workingCount += change;
      if (open.call.isWrite || this.mayForward) this.#isTaken = change > 0;
      else if (this.#kind === "peer") this.#workingSlots = changed(this.#workingSlots, open.call.slot, change);
    } else if (state === "parked") this.#parked = changed(this.#parked, open, change);
  }

  #link(open: OpenCall): void {
    if (this.#tail === undefined) this.#head = open;
    else this.#tail.next = open;
    this.#tail = open;
  }

  #append(open: OpenCall): OpenCall {
    this.#link(open);
    this.#waitingCount++;
    if (open.call.isWrite) this.#writeCount++;
    this.heldBytes += open.call.weightBytes;
    return open;
  }

  #beginWaiting(): void {
    const { clock, backlog } = this.world;
    const table = this.#head?.call.table;
    const fromMs = clock.monotonicMs();
    this.#attemptWaiting();
    if (table !== undefined) backlog.shares.chargeCommands(backlog.shares.of(table.id), fromMs, clock.monotonicMs());
    this.caller.onProgress?.();
  }

  #attemptWaiting(): void {
    for (
      let open = this.#head;
      open !== undefined && this.#waitingCount > 0 && !this.#isSuspended;
      open = this.#behind(open)
    ) {
      if (open.state !== "waiting") continue;
      if (!this.#mayBegin(open.call) || !this.caller.hasRoomFor(open === this.#head ? "next" : "behind")) break;
      if (this.caller.isPaused?.(open.call)) break;
      if (open.hasComeBack && open.isOvertaken) open.fail(OVERTAKEN);
      else open.attempt();
      if (open.state === "waiting") break;
    }
  }

  #mayBegin(call: SlotCall): boolean {
    const working = this.#workingCount;
    if (working > 0 && (call.isWrite || this.#isTaken || working >= MAX_WORKING)) return false;
    if (working > 0 && this.#workingSlots?.has(call.slot)) return false;
    if (this.window.count > 0 && this.#sentBy !== this.world.routes.table) this.#compareLeaders();
    return !this.#mustDrain;
  }

  #compareLeaders(): void {
    const before = this.#sentBy;
    const now = this.world.routes.table;
    this.#sentBy = now;
    for (let open = this.#head; open !== undefined; open = open.next) {
      const { table, slot } = open.call;
      if (open.state === "sent" && before?.leadershipOf(table.id, slot) !== now?.leadershipOf(table.id, slot)) {
        this.#mustDrain = true;
      }
    }
  }
}

/** The set with the member added (`change` is 1) or taken out. Most lanes never need one, so it is made here. */
function changed<T>(set: Set<T> | undefined, member: T, change: number): Set<T> | undefined {
  if (change > 0) return (set ?? new Set<T>()).add(member);
  set?.delete(member);
  return set;
}
