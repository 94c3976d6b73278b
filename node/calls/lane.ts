/**
 * The calls of one caller, in order. Each client connection has a lane. A leader also has a lane for each remote client
 * whose forwarded calls wait there. A waiting call delays only its own lane.
 *
 * Invariants
 * 1. Calls begin in order, and no call begins while another is `working` on this node. The exception is a peer's reads, which
 *    may wait for the disk concurrently. In one client's lane their slots must differ. In a shared lane they need not.
 * 2. While forwarded calls are in flight, another call begins only if their slots still have the leader and term that they
 *    were sent to. A new epoch that changes other slots stops nothing.
 * 3. Once a forwarded call has come back unexecuted, no call begins until all forwarded calls are answered. The returned calls
 *    then begin again in order. A returned call fails instead if it was overtaken by a call that it must precede.
 */

import type { ReplyWriter } from "../resp/reply.ts";
import { GIVE_UP_MS } from "./abandoned-calls.ts";
import { BlockingCall } from "./blocking/blocking-call.ts";
import type { CallOrigin } from "./call-origin.ts";
import type { CallWorld } from "./call-world.ts";
import type { RouteTable } from "./core/route.ts";
import { WriteThrottle } from "./core/write-throttle.ts";
import { SendWindow } from "./forwarding/send-window.ts";
import type { Pace } from "./local-slots.ts";
import { type CallLane, type CallState, type FirstAttempt, OpenCall } from "./open-call.ts";
import { dependencyOf, NO_DEPENDENCY } from "./replies/dependencies.ts";
import { OVERTAKEN } from "./replies/refusals.ts";
import { READ_AHEAD_KEYS } from "./scheduling/read-ahead.ts";
import { isBlocking, LARGE_BYTES, needsFollowers, type SlotCall } from "./slot-call.ts";

/** The write epoch of a lane that has not written. It is greater than every real epoch. */
const NO_WRITE = Number.POSITIVE_INFINITY;
/** The most reads of one lane that may wait for the disk concurrently. */
const MAX_WORKING = 64;
/** `mayWriteTo` inspects at most this many calls, so that a deep pipeline does not take quadratic time. */
const MAX_INSPECTED = 128;

/** The owner of a lane, which receives the replies of its calls. */
export interface Caller {
  /**
   * Whether the caller has room for a reply. `next` is the next reply due, `behind` would queue behind other replies, and `long`
   * is built in steps. After returning false, the caller must call the lane's `goOn` once it has room.
   */
  hasRoomFor(reply: "next" | "behind" | "long"): boolean;
  /** Whether CLIENT PAUSE holds the call. After returning true, the caller must call the lane's `goOn` once the pause ends. */
  isPaused?(call: SlotCall): boolean;
  /** See `Pace`. */
  readonly outputLimitBytes?: number;
  /** Calls that had to wait have begun, or ended. */
  onProgress?(): void;
}

/**
 * Whose calls a lane carries.
 * - `client`: a client of this node.
 * - `peer`: one client of a peer.
 * - `shared`: many clients of a peer.
 * - `part`: another call, which makes calls of its own.
 */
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
  /** The reply dependency of the last call that `call()` executed synchronously. Not set in a peer's lane. */
  dependency = NO_DEPENDENCY;
  /** In a peer's lane, the topology epoch with which the peer sent the latest call. */
  askedEpoch = 0;
  /** The output limit to use if `caller` has none. It comes from the peer's client, or from the parent call of a `part` lane. */
  askedLimitBytes = Number.POSITIVE_INFINITY;
  /**
   * `#writeEpoch` is the oldest topology epoch of any write since the last WAIT.
   * `#waitedEpoch` is the value that the last WAIT used.
   */
  #writeEpoch = NO_WRITE;
  #waitedEpoch = NO_WRITE;
  /** The weight of all open calls. */
  heldBytes = 0;
  /** The deadline for calls that wait for a leader, in monotonic ms. 0 while no call has waited. */
  waitDeadlineMs = 0;
  /** Supplies the deadline in place of `waitDeadlineMs`, if several lanes wait for leaders together. */
  sharedDeadline: Pick<CallLane, "waitEndMs"> | undefined;
  /** The oldest call that is waiting, working or sent. Calls behind it stay in the list when they are done. */
  #head: OpenCall | undefined;
  #tail: OpenCall | undefined;
  /** Calls that wait for data or followers. They have had their turn, and later calls do not wait for them. */
  #parked: Set<OpenCall> | undefined;
  #waitingCount = 0;
  #workingCount = 0;
  /** The number of unfinished writes. */
  #writeCount = 0;
  /** Whether a `working` call has the lane to itself, so that no other call may begin. */
  #isTaken = false;
  /** The slots of the reads that are `working`. Tracked only in a lane of the kind `peer`. */
  #workingSlots: Set<number> | undefined;
  readonly #kind: LaneKind;
  /** The route table against which the leaders of the calls in flight were last checked (invariant 2). */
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

  /** Whether a new call would have to wait behind the lane's earlier calls. */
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
   * Runs a call. Returns undefined if the call has finished, and its reply is then in `reply`.
   * No reply is written for a peer's call to a slot that this node does not lead.
   * Otherwise returns the open call. The caller must call its `begin` at once, to name the receiver of the reply.
   */
  call(call: SlotCall, reply: ReplyWriter): OpenCall | undefined {
    if (this.#head !== undefined && (this.#waitingCount > 0 || !this.#mayBegin(call))) return this.enqueue(call);
    if (needsFollowers(call)) return this.#append(createOpenCall(call, this, "due"));
    const attempt = this.world.local.attempt(call, this, reply);
    if (attempt === "done") {
      if (this.mayForward) this.dependency = dependencyOf(call);
      if (call.isWrite) this.noteWrite(this.world.routes.epoch);
      return undefined;
    }
    if (attempt === "elsewhere" && !this.mayForward && !this.holds(call)) return undefined;
    return this.#append(createOpenCall(call, this, attempt));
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

  /**
   * Returns, for WAIT, the oldest epoch of the writes since the previous WAIT.
   * If there were no such writes, returns the same epoch as last time.
   */
  takeWriteEpoch(): number {
    if (this.#writeEpoch !== NO_WRITE) this.#waitedEpoch = this.#writeEpoch;
    this.#writeEpoch = NO_WRITE;
    return this.#waitedEpoch;
  }

  /** Like `call`, but only queues the call. It begins when the earlier calls allow it and the caller has room for the reply. */
  enqueue(call: SlotCall): OpenCall {
    // Read ahead for the pipeline of a peer's client, which queues in this lane.
    // A local client's pipeline queues in its decoder instead (clients/dispatch/pipeline-peek.ts).
    if (this.#workingCount > 0 && this.#waitingCount < READ_AHEAD_KEYS) this.world.local.readAhead.startFor(call);
    const open = this.#append(createOpenCall(call, this, undefined));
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

  /**
   * Notes that the client has stopped sending, `silentMs` after its last command.
   * If the client had waited at least `GIVE_UP_MS` for its only call, that call counts as abandoned.
   */
  noteInputEnd(silentMs: number): void {
    const open = this.#head;
    if (silentMs >= GIVE_UP_MS && open !== undefined && open === this.#tail) this.world.abandoned.add(open);
  }

  /**
   * Notes that the client has stopped sending. From now on, its reads may share an execution with identical reads of other
   * clients.
   */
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

  /** Lets waiting calls begin. They begin in a microtask, because another command may be half done right now. */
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
    const numbers = origin === undefined || origin.peer !== undefined ? this.world.forwardingClient : origin;
    if (this.window.count === 0) this.#wireNumber = numbers.newLaneNumber();
    return this.#wireNumber;
  }

  waitEndMs(nowMs: number): number {
    if (this.sharedDeadline !== undefined) return this.sharedDeadline.waitEndMs(nowMs);
    // Calls that arrive together share one deadline. A new deadline is set once the old one is `waitMs` in the past, so that a
    // client that never stops sending can wait again.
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
    // The call left the list when it was parked, so append it again. The order is kept, because a client's blocking command is
    // alone in its lane.
    else if (before === "parked") this.#link(open);
    if (open === this.#head) this.#advanceHead();
    if (this.#waitingCount > 0) this.goOn();
  }

  #advanceHead(): void {
    for (let head = this.#head; head?.state === "done" || head?.state === "parked"; head = this.#head) {
      this.#head = head.next;
      // Unlink the call. A blocked call lives long, and must not keep all later calls from being garbage collected.
      head.next = undefined;
    }
    if (this.#head === undefined) this.#tail = undefined;
  }

  /** Returns the call after `open` in the list, even if `open` has just been removed from the list's head. */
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

/**
 * Adds the member (`change` is 1) or removes it, and returns the set.
 * The set is created lazily, because most lanes never need it.
 */
function changed<T>(set: Set<T> | undefined, member: T, change: number): Set<T> | undefined {
  if (change > 0) return (set ?? new Set<T>()).add(member);
  set?.delete(member);
  return set;
}

/** Wraps a call that outlives the current read from its socket, and keeps its arguments valid. */
function createOpenCall(call: SlotCall, lane: CallLane, firstAttempt: FirstAttempt): OpenCall {
  if (call.kind !== "command") return new OpenCall(call, lane, firstAttempt);
  const mayBlock = isBlocking(call);
  // A blocked command may wait for hours, and must not keep the whole buffer that it came in.
  call.argv = mayBlock ? call.argv.own() : call.argv.shared();
  return mayBlock ? new BlockingCall(call, lane, firstAttempt) : new OpenCall(call, lane, firstAttempt);
}
