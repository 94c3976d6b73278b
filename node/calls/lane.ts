/**
 * A lane runs the calls of one caller in order. Each client connection has a lane.
 * A leader also has a lane for each remote client whose forwarded calls wait there. A waiting call delays only its own lane.
 *
 * Invariants
 * 1. Calls begin in order. No call begins while another is `working`, that is, waiting for the disk or running in steps.
 *    As an exception, reads forwarded by a peer may wait for the disk concurrently. They must be for different slots.
 *    A read that may use other slots than its own, such as an EXEC, is never among them.
 * 2. If the leader or term of a slot changes while the lane has a forwarded call in flight for it, no further call begins
 *    until all forwarded calls are answered. Changes to other slots do not stop the lane. But a call that may use any slot,
 *    such as an EXEC in a `Together` table, stops the lane whenever a hand-over gives that table more than one leader.
 * 3. The lane also stops in this way when a forwarded call comes back unexecuted, or is in doubt. The returned calls are then
 *    retried in order.
 *    A returned call fails instead if a later call may already have run, and the client could notice the wrong order.
 */

import { assert } from "../base/assert.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import { GIVE_UP_MS } from "./abandoned-calls.ts";
import { BlockingCall } from "./blocking/blocking-call.ts";
import type { CallOrigin } from "./call-origin.ts";
import type { CallWorld } from "./call-world.ts";
import type { RouteTable } from "./core/route.ts";
import { WriteThrottle } from "./core/write-throttle.ts";
import { SendWindow } from "./forwarding/send-window.ts";
import type { Attempt, Pace } from "./local-slots.ts";
import { type CallLane, type CallState, type FirstAttempt, OpenCall } from "./open-call.ts";
import type { Sender } from "./receipts/senders.ts";
import { dependencyOf, NO_DEPENDENCY } from "./replies/dependencies.ts";
import { OVERTAKEN } from "./replies/refusals.ts";
import { READ_AHEAD_KEYS } from "./scheduling/read-ahead.ts";
import { isBlocking, LARGE_BYTES, mayLeaveSlot, type SlotCall } from "./slot-call.ts";

/**
 * The value of `#writeEpoch` while the lane has not written. That field keeps the lowest epoch of any write, so any real epoch
 * replaces this value.
 */
const NO_WRITE = Number.POSITIVE_INFINITY;
/** The most reads of one lane that may wait for the disk concurrently. */
const MAX_WORKING = 64;
/** `mayWriteTo` inspects at most this many calls, so that a deep pipeline does not take quadratic time. */
const MAX_INSPECTED = 128;

/** The owner of a lane, which receives the replies of its calls. */
export interface Caller {
  /**
   * Whether the caller can accept another reply of this kind:
   * - `next`: the reply that is due next.
   * - `behind`: a reply that must be buffered until earlier replies are ready.
   * - `long`: a large reply that is built in steps.
   * After returning false, the caller must call the lane's `goOn` once it has room.
   */
  hasRoomFor(reply: "next" | "behind" | "long"): boolean;
  /** Whether CLIENT PAUSE holds the call. After returning true, the caller must call the lane's `goOn` once the pause ends. */
  isPaused?(call: SlotCall): boolean;
  /** The client's hard output limit. A reply is not built beyond this size. */
  readonly outputLimitBytes?: number;
  /** Called after the lane has retried its waiting calls, some of which may have started or finished. */
  onProgress?(): void;
}

/**
 * The source of a lane's calls.
 * - `client`: a client that is connected to this node.
 * - `peer`: one client of a peer, which forwards the calls.
 * - `part`: a command that makes sub-calls, such as an MGET over several slots.
 */
export type LaneKind = "client" | "peer" | "part";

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
  popSender: Sender | undefined;
  waitedAtInputEndMs: number | undefined;
  /** The reply dependency of the last call that `call()` executed synchronously. Not set in a peer's lane. */
  dependency = NO_DEPENDENCY;
  /** In a peer's lane, the topology epoch with which the peer sent the latest call. */
  askedEpoch = 0;
  /**
   * The limit on a reply's size if `caller` sets none. A lane of forwarded calls gets it from the remote client.
   * A `part` lane inherits it from the parent command.
   */
  askedLimitBytes = Number.POSITIVE_INFINITY;
  /**
   * `#writeEpoch` is the oldest topology epoch of any write since the last WAIT.
   * `#waitedEpoch` is the value that the last WAIT used.
   */
  #writeEpoch = NO_WRITE;
  #waitedEpoch = NO_WRITE;
  /** The sum of `weightBytes` over the lane's unfinished calls. It estimates their memory. */
  heldBytes = 0;
  /** The deadline for calls that wait for a leader, in monotonic ms. 0 while no call has waited. */
  waitDeadlineMs = 0;
  /**
   * Set if several lanes must share one deadline for finding a leader.
   * The lane then gets its deadline from this object, and not from `waitDeadlineMs`.
   */
  sharedDeadline: Pick<CallLane, "waitEndMs"> | undefined;
  /** The oldest call that is waiting, working or sent. Calls behind it stay in the list when they are done. */
  #head: OpenCall | undefined;
  #tail: OpenCall | undefined;
  /**
   * The calls in the state `parked`: blocked commands, and running tasks such as WAIT.
   * They do not hold up the lane's later calls.
   */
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
  /**
   * The route table as of the last check that the calls in flight still have the same leaders.
   * A newer table requires a new check (invariant 2).
   */
  #sentBy: RouteTable | undefined;
  #mustDrain = false;
  /** Whether `enqueue` has skipped the prefetch for a call, because too many calls were waiting before it. */
  #owesReadAhead = false;
  #wireNumber = 0;
  #isSuspended = false;
  #isScheduled = false;
  /** The last call that `close` must leave running, if it is a write. See `keepWrites`. */
  #lastKept: OpenCall | undefined;
  /** Set while a running task waits for the end of CLIENT PAUSE. */
  #pauseEnd: PromiseWithResolvers<void> | undefined;

  constructor(world: CallWorld, kind: LaneKind) {
    this.world = world;
    this.#kind = kind;
    this.mayForward = kind === "client" || kind === "part";
    this.takesTurns = kind !== "part";
    this.throttle = kind === "part" ? undefined : new WriteThrottle();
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
   * Runs a call. There are three outcomes:
   * - The call finishes at once. Its reply is written to `reply`, and undefined is returned.
   * - The call came from a peer, and this node does not lead its slot. Nothing is written, and undefined is returned.
   * - The call must wait. An OpenCall is returned. Call its `begin` at once, with the receiver of the reply.
   */
  call(call: SlotCall, reply: ReplyWriter): OpenCall | undefined {
    if (this.#head !== undefined && (this.#waitingCount > 0 || !this.#mayBegin(call))) return this.enqueue(call);
    const attempt = this.attemptLocally(call, reply);
    if (attempt === "done") {
      if (this.mayForward) this.dependency = dependencyOf(call);
      if (call.isWrite) this.noteWrite(this.world.routes.epoch);
      return undefined;
    }
    if (attempt === "elsewhere" && !this.mayForward && !this.holds(call)) return undefined;
    return this.#append(createOpenCall(call, this, attempt));
  }

  attemptLocally(call: SlotCall, reply: ReplyWriter): Attempt {
    const { local, routes } = this.world;
    // A replica can begin to serve before the route table shows it. A call that ran on it then would overtake the calls that
    // are still on their way to the former leader, and invariant 2 would not notice. So the call follows them.
    if (this.window.count > 0 && call.kind !== "task" && !routes.isLocal(call.table.id, call.slot)) return "elsewhere";
    return local.attempt(call, this, reply);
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
    const { local, routes } = this.world;
    return this.#kind === "peer" && local.findLaterTerm(call) === undefined && routes.holds(call, this.askedEpoch);
  }

  drain(): void {
    assert(this.window.count > 0, "a lane waits only for calls that it has forwarded");
    this.#mustDrain = true;
  }

  noteWrite(epoch: number): void {
    if (epoch < this.#writeEpoch) this.#writeEpoch = epoch;
  }

  /**
   * Returns the topology epoch of the oldest write since the previous WAIT. WAIT uses it to detect a later failover, which may
   * have lost that write. If there were no new writes, returns the same epoch as last time.
   */
  takeWriteEpoch(): number {
    if (this.#writeEpoch !== NO_WRITE) this.#waitedEpoch = this.#writeEpoch;
    this.#writeEpoch = NO_WRITE;
    return this.#waitedEpoch;
  }

  /** Like `call`, but only queues the call. It begins when the earlier calls allow it and the caller has room for the reply. */
  enqueue(call: SlotCall): OpenCall {
    // An earlier call is busy, usually waiting for the disk, so prefetch this call's keys meanwhile. This serves forwarded
    // pipelines. A local client's pipeline waits in its decoder instead, and clients/dispatch/pipeline-peek.ts prefetches for it.
    if (this.#workingCount > 0 && this.#waitingCount < READ_AHEAD_KEYS) this.world.local.readAhead.startFor(call);
    else if (this.#workingCount > 0) this.#owesReadAhead = true;
    const open = this.#append(createOpenCall(call, this, undefined));
    this.goOn();
    return open;
  }

  callBeside(call: SlotCall): void {
    void new Lane(this.world, "part").enqueue(call).whole();
  }

  /** Cancels the lane's unfinished calls that match `isChosen`, by default all of them (`OpenCall.cancel`). */
  cancel(isChosen: (open: OpenCall) => boolean = () => true): void {
    for (let open = this.#head; open !== undefined; open = this.#behind(open)) if (isChosen(open)) open.cancel();
    for (const open of [...(this.#parked ?? [])]) if (isChosen(open)) open.cancel();
  }

  /**
   * Makes the lane's present writes survive `close`. The last of them are the parts of one command, such as an MSET, which must
   * not stay half done because its client has left. The earlier writes are kept too, so that those parts cannot overtake them.
   */
  keepWrites(): void {
    this.#lastKept = this.#tail;
  }

  /** Cancels the calls of a client that has gone, except for the writes that `keepWrites` has marked. */
  close(): void {
    let isAmongKept = this.#lastKept !== undefined;
    const kept = new Set<OpenCall>();
    for (let open = this.#head; open !== undefined && isAmongKept; open = open.next) {
      if (open.call.isWrite) kept.add(open);
      isAmongKept = open !== this.#lastKept;
    }
    this.cancel((open) => !kept.has(open));
    if (kept.size === 0) return;
    this.caller = PATIENT_CALLER;
    this.goOn();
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
   * Called when the client has closed its sending side, which usually means that it has given up.
   * To save work, its slow reads may now share one execution with identical reads of other clients (abandoned-reads.ts).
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
    // The lane's calls share one deadline, so that a pipeline does not wait `waitMs` for each command. After the deadline, calls
    // fail at once for another `waitMs`. Then a new deadline is set, so that a client that keeps sending gets to wait again.
    const { waitMs } = this.world.routes;
    if (this.waitDeadlineMs === 0 || nowMs > this.waitDeadlineMs + waitMs) this.waitDeadlineMs = nowMs + waitMs;
    return this.waitDeadlineMs;
  }

  onState(open: OpenCall, before: CallState): void {
    const { state, call } = open;
    this.#count(open, before, -1);
    if (state === "working" && this.#workingCount > 0)
      assert(!this.#isTaken && !worksAlone(call), "only forwarded reads work beside each other");
    this.#count(open, state, 1);
    if (state === "sent") {
      assert(!this.#mustDrain, "no call is forwarded while the lane waits for its forwarded calls");
      this.#sentBy = this.world.routes.table;
      this.#mustDrain = (call.weightBytes > LARGE_BYTES && !this.window.isWide) || this.#spansLeaders(call);
    } else if (before === "sent") this.#mustDrain = this.window.count > 0 && (this.#mustDrain || state === "waiting");
    if (state === "done" && call.isWrite) this.#writeCount--;
    if (state === "done") this.heldBytes -= call.weightBytes;
    // A blocked (`parked`) call is not in the lane's list, so append it again now that it must be retried.
    // This reorders nothing, because a client's blocking command is the only call in its lane.
    else if (before === "parked") this.#link(open);
    if (open === this.#head) this.#advanceHead();
    if (this.#waitingCount > 0) this.goOn();
  }

  #advanceHead(): void {
    for (let head = this.#head; head?.state === "done" || head?.state === "parked"; head = this.#head) {
      this.#head = head.next;
      // Unlink the call. A blocked call lives long, and must not keep all later calls from being garbage collected.
      head.next = undefined;
      if (head === this.#lastKept) this.#lastKept = undefined;
    }
    if (this.#head !== undefined) return;
    this.#tail = undefined;
    assert(
      !this.isHeldUp && this.#workingCount === 0 && this.window.count === 0,
      "a lane without calls counts none, and holds up no new call",
    );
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
      if (worksAlone(open.call) || this.mayForward) this.#isTaken = change > 0;
      else this.#workingSlots = changed(this.#workingSlots, open.call.slot, change);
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
      if (this.#owesReadAhead && this.#isTaken) this.#readAheadBehind(open);
    }
  }

  /** Prefetches for the next calls. The parts of an MSET over many slots would otherwise wait for the disk one by one. */
  #readAheadBehind(working: OpenCall): void {
    let open = working.next;
    for (let count = 0; open !== undefined && count < READ_AHEAD_KEYS; count++, open = open.next) {
      if (open.state === "waiting") this.world.local.readAhead.startFor(open.call);
    }
    this.#owesReadAhead = open !== undefined;
  }

  #mayBegin(call: SlotCall): boolean {
    const working = this.#workingCount;
    if (working > 0 && (worksAlone(call) || this.#isTaken || working >= MAX_WORKING)) return false;
    if (working > 0 && this.#workingSlots?.has(call.slot)) return false;
    if (this.window.count === 0) return !this.#mustDrain;
    if (this.#sentBy !== this.world.routes.table) this.#compareLeaders();
    return !this.#mustDrain && !this.#spansLeaders(call);
  }

  #compareLeaders(): void {
    const before = this.#sentBy;
    const now = this.world.routes.table;
    this.#sentBy = now;
    for (let open = this.#head; open !== undefined; open = open.next) {
      if (open.state !== "sent") continue;
      const { table, slot } = open.call;
      const hasMoved = before?.leadershipOf(table.id, slot) !== now?.leadershipOf(table.id, slot);
      if (hasMoved || this.#spansLeaders(open.call)) this.#mustDrain = true;
    }
  }

  /** Whether the call may use slots that now have different leaders. It could then change places with a call at another leader. */
  #spansLeaders(call: SlotCall): boolean {
    return mayLeaveSlot(call) && (this.world.routes.table?.leaders(call.table.id).length ?? 0) > 1;
  }
}

/** Whether no other call of its lane may wait for the disk beside this call. */
function worksAlone(call: SlotCall): boolean {
  return call.isWrite || call.kind === "batch" || (call.kind === "command" && call.isAcross);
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

/**
 * Creates the OpenCall for a call that cannot finish at once. It gives the call its own Argv, because the decoder reuses the
 * original for the next command.
 */
function createOpenCall(call: SlotCall, lane: CallLane, firstAttempt: FirstAttempt): OpenCall {
  if (call.kind !== "command") return new OpenCall(call, lane, firstAttempt);
  const mayBlock = isBlocking(call);
  // Copy the arguments of a blocking command. It may wait for hours, and would otherwise keep the whole input buffer in memory.
  call.argv = mayBlock ? call.argv.own() : call.argv.shared();
  return mayBlock ? new BlockingCall(call, lane, firstAttempt) : new OpenCall(call, lane, firstAttempt);
}
