/**
 * The life cycle of a call that did not finish in its first attempt. blocking/blocking-call.ts extends it for blocking commands.
 *
 *                   ┌─ here ──► working: records are read, or it runs in steps ─┐
 *   waiting ─ route ┤      └──► parked: it waits for data, or its task runs ────┼─► done
 *      ▲            └─ there ─► sent ───────────────────────────────────────────┘
 *      └── records are loaded · the peer refused it · it is a read and its link broke · its slot moved while it was blocked
 *          · it is a write whose reply was lost, and its slot's leader has proved that it has not run (receipts/doubts.ts)
 *
 * Invariants
 * 1. The call's `ReplyTaker` is answered exactly once. A call that was executed here is answered after its turn is in the log.
 * 2. A write is sent again only if a leader has reported that it was not executed. Blocked pops of asynchronous tables are exempt.
 * 3. A call waits for a leader or a link until a deadline, but not across a lasting network cut.
 *    It waits for buffer space without a deadline, as a Redis client does.
 */

import { assert } from "../base/assert.ts";
import type { NodeId } from "../meta/ids.ts";
import { RENEW_MS } from "../meta/lease-rules.ts";
import { OUTPUT_LIMIT_TEXT, type ReplyWriter } from "../resp/reply.ts";
import type { ScriptNeed } from "../scripts/attendance.ts";
import type { CallLoads } from "../shard/misses/call-loads.ts";
import type { Miss } from "../shard/slot-data.ts";
import { UNPINNED_MISSES } from "../shard/slot-data.ts";
import { IN_DOUBT } from "../wire/forwarding/receipts.ts";
import { sizeOfPieces } from "../wire/pieces.ts";
import { REPEATED } from "./abandoned-calls.ts";
import { isShareable, type SharedRead, type StoppedRead } from "./abandoned-reads.ts";
import type { CallWorld } from "./call-world.ts";
import type { AskedCall, ReplyLoss } from "./forwarding/asked-runs.ts";
import type { SendWindow } from "./forwarding/send-window.ts";
import { LANE_WAITS } from "./lane-waits.ts";
import type { Attempt, Pace } from "./local-slots.ts";
import type { DoubtEnd } from "./receipts/doubts.ts";
import type { Sender, SentTicket } from "./receipts/senders.ts";
import { dependencyOf } from "./replies/dependencies.ts";
import {
  errorReply,
  execAbortText,
  failureText,
  NO_MEMORY,
  NO_REPLICAS,
  NOT_SERVED,
  noTableText,
  outcomeUnknownText,
  REPLY_LOST,
  UNCOMMITTED_WRITE,
  UNREACHABLE,
} from "./replies/refusals.ts";
import { HANDED_BACK, joined, type Reply, type ReplyTaker, render, settledForPeer } from "./replies/replies.ts";
import { MemoryWait } from "./scheduling/memory-wait.ts";
import { isWide } from "./scheduling/read-ahead.ts";
import { StallTime } from "./scheduling/stall-time.ts";
import type { Settle } from "./scheduling/turn.ts";
import {
  type CommandCall,
  isDataRead,
  LARGE_BYTES,
  mustPrecede,
  type RunningTask,
  type SlotCall,
} from "./slot-call.ts";

export type CallState = "waiting" | "working" | "parked" | "sent" | "done";

/** The part of `Lane` (lane.ts) that an OpenCall uses. */
export interface CallLane extends Pace {
  readonly world: CallWorld;
  readonly window: SendWindow;
  /**
   * Whether the lane's calls may be forwarded.
   * False in a peer's lane, which hands back calls for slots that this node does not lead.
   */
  readonly mayForward: boolean;
  readonly hasLongRoom: boolean;
  readonly outputLimitBytes: number;
  readonly isOfClient: boolean;
  /** Whether the lane's client has closed or half-closed its connection. */
  readonly hasInputEnded: boolean;
  /** The lane's open call, if there is exactly one. */
  readonly onlyCall: OpenCall | undefined;
  waitDeadlineMs: number;
  /** Numbers the lane's blocking pops. */
  popSender: Sender | undefined;
  enqueue(call: SlotCall): OpenCall;
  /** Tries to execute the call on this node, unless it could overtake the lane's forwarded calls. */
  attemptLocally(call: SlotCall, reply: ReplyWriter): Attempt;
  isOldest(open: OpenCall): boolean;
  /**
   * Whether a forwarded call should wait on this node until its slot can be served.
   * If false, the call is returned to the peer that sent it.
   */
  holds(call: SlotCall): boolean;
  /** Lets no call begin until all forwarded calls have their outcome. */
  drain(): void;
  /** Records for WAIT that a write was executed under this topology epoch. */
  noteWrite(epoch: number): void;
  /** Returns the number that identifies the lane at peers. The lane gets a new number whenever it has no call in flight. */
  wireNumber(): number;
  /** Returns the deadline, in monotonic ms, for a call that starts to wait for a leader now. */
  waitEndMs(nowMs: number): number;
  /** Runs a call outside of this lane's order. Nobody gets its reply. */
  callBeside(call: SlotCall): void;
  /** Suspends the lane, so that none of its calls begins. Returns the function that resumes it. */
  suspend(): () => void;
  onState(open: OpenCall, before: CallState): void;
}

/** The result of the first attempt to execute a call. Undefined if there was none, and the call's lane makes it later. */
export type FirstAttempt = Attempt | undefined;

export class OpenCall implements AskedCall, SharedRead {
  readonly call: SlotCall;
  state: CallState = "waiting";
  /** The lane's next call. */
  next: OpenCall | undefined;
  /** Whether the call has come back without a reply after it was sent or parked, and must be attempted again. */
  hasComeBack = false;
  laneNumber = 0;
  /**
   * Orders the slow reads that can share one execution with identical reads (abandoned-reads.ts).
   * A higher number is a newer read. 0 for all other calls.
   */
  readNumber = 0;
  /** The topology epoch under which the call was last routed. A task keeps the epoch of its creation. */
  epoch: number;
  /** Withdraws the call while it is `working`, `parked` or `sent`. */
  recall: (() => void) | undefined;
  /** Set while a write of a table with receipts is `sent`. That state includes the search for a lost reply. */
  ticket: SentTicket | undefined;
  protected readonly lane: CallLane;
  readonly #firstAttempt: FirstAttempt;
  protected taker: ReplyTaker | undefined;
  protected deadlineMs = 0;
  #stalls: StallTime | undefined;
  #memoryWait: MemoryWait | undefined;
  #missCount = 0;
  /** Pins the call's data once it has missed the cache repeatedly, for as long as it is `waiting` or `working`. */
  #loads: CallLoads | undefined;
  /**
   * The call that does the work while this command runs in steps. Normally that is this call itself.
   * If this call retries a long write that its client abandoned, it is the original call, which keeps running.
   */
  #runner: OpenCall | undefined;
  /** Whether a peer has executed the call, or may have. */
  #mayHaveRun = false;
  /**
   * Whether the lane had no other call in flight when this call was sent.
   * A refusal is then caused by this call's slot, and not by an earlier call.
   */
  #wasSentFirst = false;

  /** The arguments of `call` must stay valid until the call is done. */
  constructor(call: SlotCall, lane: CallLane, firstAttempt: FirstAttempt) {
    this.call = call;
    this.epoch = lane.world.routes.epoch;
    this.lane = lane;
    this.#firstAttempt = firstAttempt;
  }

  /** Whether the call runs in steps on this node, or is queued to do so. Such a call has had no effect yet. */
  get isInSteps(): boolean {
    return this.#runner !== undefined && this.#runner.#runner !== undefined;
  }

  /** Whether this call was overtaken: a call that must run after it is at a peer, or may already have run there. */
  get isOvertaken(): boolean {
    for (let later = this.next; later !== undefined; later = later.next) {
      if ((later.#mayHaveRun || later.state === "sent") && mustPrecede(this.call, later.call)) return true;
    }
    return false;
  }

  /** Starts the call, and names the receiver of its reply. The reply may be delivered before this method returns. */
  begin(taker: ReplyTaker): void {
    this.taker = taker;
    if (this.lane.world.abandoned.isAny && this.#replaceAbandoned()) return;
    if (this.#firstAttempt !== undefined) this.#follow(this.#firstAttempt);
    if (!isShareable(this.call) || !this.lane.isOfClient || this.lane.onlyCall !== this) return;
    this.#numberRead();
    this.shareRead();
  }

  get isAbandoned(): boolean {
    return this.lane.hasInputEnded && this.lane.onlyCall === this;
  }

  /**
   * Lets this read share one execution with identical reads (abandoned-reads.ts). There are two exceptions. A read under CLIENT
   * TRACKING must reach the leader, so that its keys are tracked. A read whose client is not consuming its replies would delay
   * the other reads.
   */
  shareRead(): void {
    const lane = this.lane;
    if (this.readNumber === 0 || (lane.origin !== undefined && this.call.kind !== "task") || !lane.hasLongRoom) return;
    lane.world.abandonedReads.note(this);
  }

  /**
   * Stops this read's execution. A new `OpenCall` takes its place in the lane,
   * so that a late result of the stopped execution is dropped.
   */
  stop(): StoppedRead {
    const taker = this.taker;
    this.taker = undefined;
    this.cancel();
    const next = this.lane.enqueue(this.call);
    next.taker = taker;
    next.become("working");
    return {
      answer: (reply) => {
        if (next.state !== "done") next.answer(reply);
      },
      restart: () => {
        if (next.state === "done") return undefined;
        next.#numberRead();
        next.become("waiting");
        return next;
      },
    };
  }

  #numberRead(): void {
    this.readNumber = this.lane.world.abandonedReads.nextNumber();
  }

  /** Like `begin`, but resolves with the reply as one buffer. The buffer is empty if the call was handed back. */
  whole(): Promise<Buffer> {
    return new Promise((resolve) => {
      this.begin({ answer: (reply) => resolve(joined(reply)) });
    });
  }

  /** Attempts to execute the call. The lane calls this when the call may begin. */
  attempt(): void {
    let attempt = "done" as Attempt;
    const bytes = render(this.lane.world.memory, this.call.protocol, (reply) => {
      attempt =
        this.#loads === undefined ? this.lane.attemptLocally(this.call, reply) : this.#attemptWith(this.#loads, reply);
    });
    if (attempt === "done") this.onExecuted([bytes]);
    else this.#follow(attempt);
  }

  #attemptWith(loads: CallLoads, reply: ReplyWriter): Attempt {
    const { call } = this;
    call.loads = loads;
    const attempt = loads.attempt(() => this.lane.attemptLocally(call, reply));
    call.loads = undefined;
    return attempt;
  }

  /**
   * Cancels an unfinished call, and answers it with the empty reply `HANDED_BACK`.
   * A task that is running on this node is also asked to finish early (`finishNow`).
   * A task that does more than read data, such as a write or a WAIT, then sends its own reply instead.
   */
  cancel(): void {
    const { call } = this;
    if (this.state === "done") return;
    if (this.recall !== undefined) this.recall();
    else if (this.state === "sent" && isShareable(call) && this.lane.onlyCall === this) {
      const { routes, forwardingClient } = this.lane.world;
      const node = routes.table?.peerOf(call.table.id, call.slot);
      if (node !== undefined) forwardingClient.find(node, call.table.isConsistent)?.cancelReads(this.laneNumber);
    }
    if (call.kind !== "task" || this.state !== "parked" || isDataRead(call)) this.answer(HANDED_BACK);
  }

  /** Fails a call that was not executed. After a temporary memory shortage, the call is first retried for a while. */
  fail(text: string, isShortage = false): void {
    if (!isShortage || !this.#awaitMemory()) this.answer([errorReply(text)]);
  }

  /** Completes a call that was executed on this node in this turn. The reply is sent once it is safe and `announced` has resolved. */
  onExecuted(reply: Reply, announced?: Promise<unknown>): void {
    const { call } = this;
    const lane = this.lane;
    const { turn, routes } = lane.world;
    const taker = this.readNumber === 0 ? (this.taker as ReplyTaker) : { answer: (safe: Reply) => this.#deliver(safe) };
    const answer = settlerOf(taker, reply, { isOwn: lane.mayForward, hasTicket: call.ticket !== undefined });
    const settle: Settle = announced === undefined ? answer : (error) => void announced.then(() => answer(error));
    if (call.isWrite) lane.noteWrite(routes.epoch);
    this.noteServed();
    this.become("done");
    this.taker?.onExecuted?.();
    if (reply.length === 1) turn.noteReplyBeside(sizeOfPieces(reply));
    turn.whenSafe(dependencyOf(call), settle);
  }

  /**
   * Called if this node stops serving the slot while the call is `working` or `parked`.
   * The call has had no effect, so it is routed again, or returned to the peer that forwarded it.
   */
  onMoved(): void {
    if (this.state === "working") this.become("waiting");
    else if (this.lane.mayForward) this.comeBack();
    else this.answer(HANDED_BACK);
  }

  get origin(): Pace["origin"] {
    return this.lane.origin;
  }

  get outputLimitBytes(): number {
    return this.lane.outputLimitBytes;
  }

  get hasLongRoom(): boolean {
    return this.lane.hasLongRoom;
  }

  onReply(buf: Buffer, start: number, end: number): void {
    if (this.state !== "sent") return;
    if (end - start === IN_DOUBT.length) {
      this.#doubt(UNCOMMITTED_WRITE, false);
      return;
    }
    this.#noteReply(end - start);
    this.become("done");
    const taker = this.taker as ReplyTaker;
    const isShared = this.readNumber !== 0 && this.lane.world.abandonedReads.isRunner(this);
    if (taker.answerRange !== undefined && !isShared) taker.answerRange(buf, start, end);
    else this.#deliver([Buffer.from(buf.subarray(start, end))]);
  }

  onLongReply(reply: Reply): void {
    if (this.state !== "sent") return;
    // If this node is short of memory, discard the large reply to a read, and repeat the read later.
    // Backpressure is not an option, because this node never stops reading replies from the link.
    if (
      this.call.kind === "command" &&
      !this.call.isWrite &&
      !this.lane.world.memory.tryMakeRoom(LARGE_BYTES) &&
      !this.isOvertaken
    ) {
      this.lane.window.noteReply(sizeOfPieces(reply));
      this.comeBack();
      this.#awaitRoute(NO_MEMORY);
      return;
    }
    this.#noteReply(sizeOfPieces(reply));
    this.answer(reply);
  }

  onRefused(): void {
    if (this.state !== "sent") return;
    if (this.call.kind === "task") this.answer(HANDED_BACK);
    else {
      this.comeBack();
      if (this.#wasSentFirst && this.epoch === this.lane.world.routes.epoch) this.#awaitRoute(NOT_SERVED);
    }
  }

  onLost({ why, isLinkOpen, silentMs }: ReplyLoss): void {
    if (this.state !== "sent") return;
    if (silentMs > 0 && this.ticket !== undefined && this.deadlineMs === 0) this.#countSilence(this.ticket, silentMs);
    if (this.call.isWrite) this.#doubt(outcomeUnknownText(why), isLinkOpen);
    else if (this.checkDeadline()) this.fail(UNREACHABLE);
    else this.comeBack();
  }

  /** Shortens the wait for a leader by the time for which the write has already waited for a silent peer. */
  #countSilence({ sinceMs }: SentTicket, silentMs: number): void {
    const { clock, routes, forwardingClient } = this.lane.world;
    const nowMs = clock.monotonicMs();
    // A ticket has the time of the last heartbeat round before its write was sent.
    const waitedMs = Math.min(silentMs, forwardingClient.roundMs - sinceMs - RENEW_MS);
    this.deadlineMs = Math.min(this.lane.waitEndMs(nowMs), nowMs + routes.waitMs - waitedMs);
  }

  /** Begins to find out whether a write has run. If that is impossible, the write fails with the error `text`. */
  #doubt(text: string, isLinkOpen: boolean): void {
    const { call, ticket, lane } = this;
    this.recall = undefined;
    if (ticket === undefined) {
      this.failInDoubt(text);
      return;
    }
    lane.drain();
    lane.world.doubts.add({
      call,
      ticket,
      leastTerm: isLinkOpen ? ticket.term + 1 : 0,
      isLate: () => this.checkDeadline(),
      end: (fate) => this.#endDoubt(fate, text),
    });
  }

  #endDoubt(fate: DoubtEnd, text: string): void {
    if (fate.kind === "executed") {
      this.#noteReply(fate.reply.length);
      if (fate.reply.length > 0) this.answer([fate.reply]);
      else this.failWithoutReply(REPLY_LOST);
    } else if (fate.kind === "absent") {
      // Unlike a refusal, this answer comes from a leader that serves, so the write need not wait before it is sent again.
      this.#wasSentFirst = false;
      this.onRefused();
    } else this.failInDoubt(text);
  }

  /** Fails a write that a peer may have executed. */
  protected failInDoubt(text: string): void {
    this.#mayHaveRun = true;
    this.lane.world.doubts.counts.unknown++;
    this.failWithoutReply(text);
  }

  /** Fails a write whose true reply cannot be had. */
  protected failWithoutReply(text: string): void {
    this.fail(text);
  }

  /** Returns the sender that numbers this write. */
  protected findSender(): Sender {
    return this.lane.world.senders.ofTable(this.call.table.id);
  }

  /** Parks the call until its keys have data. */
  protected block(): void {
    assert(false, "only a blocking command blocks");
  }

  /** Called just before the call is sent to a peer. */
  protected onSend(_node: NodeId): void {}

  /**
   * Checks whether this call is the retry of a long write whose client timed out, and which is still running
   * (abandoned-calls.ts). If so, returns true, and this call gets that write's reply instead of executing again.
   */
  #replaceAbandoned(): boolean {
    const lane = this.lane;
    const { abandoned } = lane.world;
    const former = lane.mayForward && lane.isOldest(this) ? abandoned.findRepeated(this.call) : undefined;
    if (!(former instanceof OpenCall)) return false;
    abandoned.delete(former);
    const formerTaker = former.taker as ReplyTaker;
    this.become("working");
    this.#runner = former.#runner;
    former.taker = {
      answer: (reply) => {
        const isTaken = this.state === "working" && reply.length > 0;
        formerTaker.answer(isTaken ? [errorReply(REPEATED)] : reply);
        if (isTaken) {
          lane.noteWrite(this.epoch);
          this.answer(reply);
        } else if (this.state === "working") this.become("waiting");
      },
    };
    return true;
  }

  /** Acts on the result of an attempt, for example by forwarding the call, loading its records, or suspending its lane. */
  #follow(attempt: Attempt): void {
    if (needsTime(attempt) && this.#loadKeysFirst()) return;
    if (typeof attempt === "string") this.#followOutcome(attempt);
    else if ("loaded" in attempt) this.#load(attempt);
    else if ("shortage" in attempt) this.fail(refusalTextOf(this.call, attempt.shortage), true);
    else if ("need" in attempt) this.#attendScript(attempt.need);
    else this.#awaitTask(attempt);
  }

  #followOutcome(outcome: Extract<Attempt, string>): void {
    switch (outcome) {
      case "elsewhere":
        this.#route();
        break;
      case "block":
        this.block();
        break;
      case "long":
        this.#runLong(this.call as CommandCall);
        break;
      case "fewFollowers":
        this.#awaitFollowers();
        break;
      case "stalled":
        // Unlike the reply of a call that is done, this refusal does not wait for the unconfirmed writes.
        this.#refuseForReplicas();
        break;
      case "overflow":
        this.fail(OUTPUT_LIMIT_TEXT);
        break;
      case "done":
        break;
      default:
        LANE_WAITS[outcome](this.lane.world, this.lane, this.call);
    }
  }

  #attendScript(need: ScriptNeed): void {
    this.become("working");
    this.recall = this.lane.world.scripting.attend(this.call, this, need);
  }

  #route(): void {
    const { call } = this;
    const { routes } = this.lane.world;
    const node = this.#findNode();
    if (this.lane.holds(call)) routes.scheduleRetry(this.lane.suspend());
    else if (!this.lane.mayForward || (call.kind === "task" && this.epoch !== routes.epoch)) this.answer(HANDED_BACK);
    else if (!call.table.exists) this.fail(noTableText(call.table.name));
    else if (node === undefined) this.#awaitRoute(NOT_SERVED);
    else if (this.lane.window.admits(call)) this.#send(node);
  }

  /** Returns the node to forward the call to. Returns undefined if no peer leads its slot. */
  #findNode(): NodeId | undefined {
    const { call } = this;
    return call.kind === "task" ? call.node : this.lane.world.routes.table?.peerOf(call.table.id, call.slot);
  }

  #send(node: NodeId): void {
    const { call, lane } = this;
    const { forwardingClient, routes } = lane.world;
    const peer = forwardingClient.find(node, call.table.isConsistent);
    if (peer?.hasRoomFor(call)) {
      this.onSend(node);
      this.epoch = routes.epoch;
      this.laneNumber = lane.wireNumber();
      this.#wasSentFirst = lane.window.count === 0;
      lane.window.noteLink(peer.link.windowBytes);
      this.become("sent");
      if (call.isWrite && call.table.hasReceipts && call.kind !== "task") {
        const term = peer.raiseTerm(call, routes.termOf(call.table.id, call.slot) ?? 0);
        this.ticket = this.findSender().draw(term, forwardingClient.roundMs);
      }
      peer.sendOutputLimit(lane.outputLimitBytes);
      peer.send(this);
    } else if (peer === undefined && this.checkDeadline()) this.fail(UNREACHABLE);
    else forwardingClient.scheduleRetry(lane.suspend());
  }

  /**
   * Schedules a retry of a call for which the node lacked memory, and returns true. Returns false if the call has already waited
   * too long. Also returns false for a command that had blocked, and ran out of memory when its data arrived.
   */
  #awaitMemory(): boolean {
    if (this.state !== "waiting" && this.state !== "working") return false;
    const { clock } = this.lane.world;
    this.#memoryWait ??= new MemoryWait(clock.monotonicMs());
    const pauseMs = this.#memoryWait.nextPauseMs(clock.monotonicMs());
    if (pauseMs === undefined) return false;
    clock.after(pauseMs, this.lane.suspend());
    if (this.state === "working") this.become("waiting");
    return true;
  }

  #awaitFollowers(): void {
    const { routes } = this.lane.world;
    if (routes.awaitsFollowers(this.call)) routes.scheduleRetry(this.lane.suspend());
    else this.#refuseForReplicas();
  }

  #refuseForReplicas(): void {
    this.fail(refusalTextOf(this.call, NO_REPLICAS));
  }

  /** Retries the call soon, or fails it with `text` if its deadline has passed. */
  #awaitRoute(text: string): void {
    if (this.checkDeadline()) this.fail(text);
    else this.lane.world.routes.scheduleRetry(this.lane.suspend());
  }

  /**
   * Returns whether the call has waited too long for a leader or for a link to it, or would have to cross a lasting cut.
   * The first check sets the deadline.
   */
  protected checkDeadline(): boolean {
    const nowMs = this.lane.world.clock.monotonicMs();
    if (this.deadlineMs === 0) this.deadlineMs = this.lane.waitEndMs(nowMs);
    this.#stalls ??= new StallTime(nowMs);
    const isLate = this.#stalls.discount(nowMs) >= this.deadlineMs;
    if (!isLate && !this.lane.world.routes.isCutOff(this.call, this.#findNode())) return false;
    // The wait is over. In a consistent table, keep waiting anyway if a replica's node is alive but its thread is blocked.
    // The leader may only be waiting for that voter to respond.
    return !(this.call.table.isConsistent && this.lane.world.routes.hasBusyReplica(this.call));
  }

  #load({ loaded }: Miss): void {
    const { call } = this;
    const { local } = this.lane.world;
    local.executorOf(call).uncountMiss();
    if (++this.#missCount > (isWide(call) ? 1 : UNPINNED_MISSES)) this.#loads ??= local.openLoads(call);
    if (!this.#loads?.hasKeysLeft) local.readAhead.noteMiss(call);
    this.#retryAfter(this.#loads === undefined ? loaded : Promise.all([loaded, this.#loads.noteMiss()]));
  }

  /** Loads the remaining keys of a call before it locks them or holds its table. Returns false if there is no need. */
  #loadKeysFirst(): boolean {
    const { call } = this;
    const { local } = this.lane.world;
    if (isWide(call) && local.isDiskRemote) this.#loads ??= local.openLoads(call);
    if (!this.#loads?.hasKeysLeft) return false;
    this.#retryAfter(this.#loads.loadKeys());
    return true;
  }

  #retryAfter(loaded: Promise<unknown>): void {
    this.become("working");
    this.lane.world.loadWaits.add(this.call, loaded, () => {
      if (this.state === "working") this.become("waiting");
    });
  }

  #runLong(call: CommandCall): void {
    // Wait until this is the lane's oldest call. A long reply would otherwise sit in memory until the earlier replies are ready.
    if (!this.lane.isOldest(this)) return;
    const { longRuns, local } = this.lane.world;
    this.become("working");
    this.#runner = this;
    this.recall = longRuns.add(local.executorOf(call), call, this);
  }

  #awaitTask(task: RunningTask): void {
    this.become("parked");
    this.recall = task.finishNow;
    if (this.call.isWrite) this.lane.noteWrite(this.epoch);
    void task.reply.then(
      (bytes) => this.state === "parked" && this.answer([bytes]),
      (error: unknown) => this.state === "parked" && this.fail(failureText(error, this.lane.world.log)),
    );
  }

  protected comeBack(): void {
    this.hasComeBack = true;
    this.lane.window.narrow();
    this.become("waiting");
  }

  #noteReply(sizeBytes: number): void {
    this.#mayHaveRun = true;
    this.lane.window.noteReply(sizeBytes);
    if (this.call.isWrite) this.lane.noteWrite(this.epoch);
    this.noteServed();
  }

  /** Resets the lane's deadline after a successful wait for a leader, so that the next wait gets its full time. */
  protected noteServed(): void {
    if (this.deadlineMs !== 0) this.lane.waitDeadlineMs = 0;
  }

  protected answer(reply: Reply): void {
    this.become("done");
    this.#deliver(reply);
  }

  #deliver(reply: Reply): void {
    if (this.readNumber !== 0) this.lane.world.abandonedReads.onReply(this, reply);
    this.taker?.answer(reply);
  }

  protected become(state: CallState): void {
    const before = this.state;
    this.state = state;
    this.recall = undefined;
    this.#runner = undefined;
    if (this.ticket !== undefined) {
      this.ticket.owner.release(this.ticket);
      this.ticket = undefined;
    }
    if (this.#loads !== undefined && state !== "waiting" && state !== "working") {
      this.#loads.close();
      this.#loads = undefined;
    }
    if (state === "done" && this.lane.world.abandoned.isAny) this.lane.world.abandoned.delete(this);
    this.lane.onState(this, before);
  }
}

/** Whether the attempt has found that the call must run in steps or slices. */
function needsTime(attempt: Attempt): boolean {
  return attempt === "long" || (typeof attempt === "object" && "need" in attempt && "long" in attempt.need);
}

function refusalTextOf(call: SlotCall, text: string): string {
  return call.kind === "batch" ? execAbortText(text) : text;
}

export function settlerOf(
  taker: ReplyTaker,
  reply: Reply,
  { isOwn, hasTicket }: { readonly isOwn: boolean; readonly hasTicket: boolean },
): Settle {
  return (error) =>
    taker.answer(isOwn && error !== undefined ? [errorReply(error)] : settledForPeer(reply, error, hasTicket));
}
