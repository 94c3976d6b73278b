/**
 * The life cycle of a call that did not finish in its first attempt.
 *
 *                   ┌─ here ──► working: records are read, or it runs in steps ─┐
 *   waiting ─ route ┤      └──► parked: it waits for data, or its task runs ────┼─► done
 *      ▲            └─ there ─► sent ───────────────────────────────────────────┘
 *      └── records are loaded · the peer refused it · it is a read and its link broke · its slot moved while it was blocked
 *
 * Invariants
 * 1. The call's `ReplyTaker` is answered exactly once. A call that was executed here is answered after its turn is in the log.
 * 2. A write is sent again only if the peer has reported that it did not execute the write. The exception is a blocking pop
 *    whose leader has failed or restarted, in a table where a failover may lose the last writes anyway.
 * 3. A call waits for a leader or a link until a deadline. It waits for buffer space without a deadline, as a Redis client does.
 *    If a leader has handed a blocking command back, the deadline counts from the end of the command's own timeout.
 * 4. A stream read blocks only with start ids that its client's node knows. A leader first sends that node the ids that
 *    `$` stands for, and gets the read again with those ids. So the read misses no entry if it moves to another leader.
 * 5. Only a leader that serves the keys replies to a timeout. Each new leader gets the command with its remaining timeout.
 */

import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import type { NodeId } from "../meta/ids.ts";
import { OUTPUT_LIMIT_TEXT } from "../resp/reply.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import { sizeOfPieces } from "../wire/pieces.ts";
import { type AbandonedCalls, REPEATED } from "./abandoned-calls.ts";
import { type AbandonedReads, isShareable, type SharedRead, type StoppedRead } from "./abandoned-reads.ts";
import { type BlockedCalls, type Release, releaseReply } from "./blocking/blocked.ts";
import { BlockingWait, UNBLOCK_WAIT_MS } from "./blocking/blocking-wait.ts";
import { noteCall } from "./blocking/note-call.ts";
import type { PopClient } from "./blocking/offer.ts";
import { fixStart, startIn, startReply } from "./blocking/read-start.ts";
import type { SocketPoll } from "./blocking/socket-poll.ts";
import type { AskedCall } from "./forwarding/asked-runs.ts";
import type { ForwardingClient } from "./forwarding/forwarding-client.ts";
import type { SendWindow } from "./forwarding/send-window.ts";
import type { Attempt, LocalSlots, Pace } from "./local-slots.ts";
import { dependencyOf, NO_DEPENDENCY } from "./replies/dependencies.ts";
import type { HeldReplies } from "./replies/held-replies.ts";
import {
  errorReply,
  execAbortText,
  failureText,
  NO_MEMORY,
  NO_REPLICAS,
  NOT_SERVED,
  noTableText,
  outcomeUnknownText,
  UNREACHABLE,
} from "./replies/refusals.ts";
import { HANDED_BACK, joined, type Reply, type ReplyTaker, render, settledForPeer } from "./replies/replies.ts";
import type { Routes } from "./routes.ts";
import type { Backlog } from "./scheduling/backlog.ts";
import type { LongRuns } from "./scheduling/long-runs.ts";
import { MemoryWait } from "./scheduling/memory-wait.ts";
import { StallTime } from "./scheduling/stall-time.ts";
import type { Settle, Turn } from "./scheduling/turn.ts";
import type { Scripting } from "./scripts/scripting.ts";
import {
  type CommandCall,
  isBlocking,
  isDataRead,
  LARGE_BYTES,
  mustPrecede,
  needsFollowers,
  type RunningTask,
  type SlotCall,
} from "./slot-call.ts";
import type { WatchLimit } from "./watch-limit.ts";

export type CallState = "waiting" | "working" | "parked" | "sent" | "done";

/** The services that all calls of a node share. */
export interface CallWorld {
  readonly memory: WorkingMemory;
  readonly clock: Clock;
  readonly log: Logger;
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly routes: Routes;
  readonly local: LocalSlots;
  readonly blocked: BlockedCalls;
  readonly longRuns: LongRuns;
  readonly scripting: Scripting;
  readonly forwardingClient: ForwardingClient;
  readonly held: HeldReplies;
  readonly watchLimit: WatchLimit;
  readonly abandoned: AbandonedCalls<OpenCall>;
  readonly abandonedReads: AbandonedReads;
  readonly sockets: SocketPoll;
  readonly writeDelayMs: () => number;
}

/** A lane, as its calls see it. */
export interface CallLane extends Pace {
  readonly world: CallWorld;
  readonly window: SendWindow;
  /**
   * Whether the lane's calls may be forwarded. False in a peer's lane, which hands back calls for slots that this node does not
   * lead.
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
  enqueue(call: SlotCall): OpenCall;
  isOldest(open: OpenCall): boolean;
  /** Whether a peer's call that cannot be served now waits here. */
  holds(call: SlotCall): boolean;
  /** Records for WAIT that a write was executed under this topology epoch. */
  noteWrite(epoch: number): void;
  /** Returns the number that identifies the lane at peers. The lane gets a new number whenever it has no call in flight. */
  wireNumber(): number;
  /** Returns the deadline, in monotonic ms, for a call that starts to wait for a leader now. */
  waitEndMs(nowMs: number): number;
  /** Runs a call outside of this lane's order. Nobody gets its reply. */
  callBeside(call: SlotCall): void;
  /** No call begins until the function that this returns is called. */
  suspend(): () => void;
  onState(open: OpenCall, before: CallState): void;
}

/**
 * The result of a call's first attempt. `due` means that `begin` must make the attempt.
 * Undefined means that the lane makes it later.
 */
type FirstAttempt = Attempt | "due" | undefined;

export class OpenCall implements AskedCall, SharedRead {
  readonly call: SlotCall;
  state: CallState = "waiting";
  /** The lane's next call. */
  next: OpenCall | undefined;
  /** Whether the call has come back without a reply after it was sent or parked, and must be attempted again. */
  hasComeBack = false;
  laneNumber = 0;
  /** The sequence number of a read that may share its execution (abandoned-reads.ts). 0 for other calls. */
  readNumber = 0;
  /** The topology epoch under which the call was last routed. A task keeps the epoch of its creation. */
  epoch: number;
  /** Withdraws the call while it is `working`, `parked` or `sent`. */
  recall: (() => void) | undefined;
  readonly #lane: CallLane;
  readonly #firstAttempt: FirstAttempt;
  #taker: ReplyTaker | undefined;
  #deadlineMs = 0;
  #stalls: StallTime | undefined;
  #memoryWait: MemoryWait | undefined;
  /** While this call runs in steps, the call that does the work. That is this call, or the abandoned write that it has taken over. */
  #runner: OpenCall | undefined;
  /** Whether a peer has executed the call, or may have. */
  #mayHaveRun = false;
  /**
   * Whether the lane had no other call in flight when this call was sent.
   * A refusal is then caused by this call's slot, and not by an earlier call.
   */
  #wasSentFirst = false;
  readonly #blocking: BlockingWait | undefined;

  constructor(call: SlotCall, lane: CallLane, firstAttempt: FirstAttempt) {
    // A blocked command may wait for hours, and must not keep the whole buffer that it came in.
    if (isBlocking(call)) this.#blocking = new BlockingWait(call as CommandCall, lane.world.clock.monotonicMs());
    if (call.kind === "command") call.argv = this.#blocking === undefined ? call.argv.shared() : call.argv.own();
    this.call = call;
    this.epoch = lane.world.routes.epoch;
    this.#lane = lane;
    this.#firstAttempt = firstAttempt;
  }

  /** Whether this is a blocking command that is parked here, is at a peer, or is waiting for a new leader. */
  get isBlocked(): boolean {
    if (this.#blocking === undefined || this.state === "done") return false;
    return this.state === "parked" || this.state === "sent" || this.hasComeBack;
  }

  /** Whether it is a pop that has waited for data, here or at a former leader. */
  get hasBlocked(): boolean {
    return this.#blocking?.hasBlocked === true;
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
    this.#taker = taker;
    if (this.#lane.world.abandoned.isAny && this.#replaceAbandoned()) return;
    if (this.#firstAttempt === "due") this.attempt();
    else if (this.#firstAttempt !== undefined) this.#follow(this.#firstAttempt);
    if (!isShareable(this.call) || !this.#lane.isOfClient || this.#lane.onlyCall !== this) return;
    this.#numberRead();
    this.shareRead();
  }

  get isAbandoned(): boolean {
    return this.#lane.hasInputEnded && this.#lane.onlyCall === this;
  }

  /**
   * Lets this read share an execution with identical reads (abandoned-reads.ts). A read under CLIENT TRACKING is excluded,
   * because it must reach the leader itself. So is the read of a client that is not reading replies, because it would delay the
   * other reads.
   */
  shareRead(): void {
    const lane = this.#lane;
    if (this.readNumber === 0 || (lane.origin !== undefined && this.call.kind !== "task") || !lane.hasLongRoom) return;
    lane.world.abandonedReads.note(this);
  }

  /**
   * Stops this read's execution. A new `OpenCall` takes its place in the lane, so that a late result of the stopped execution is
   * dropped.
   */
  stop(): StoppedRead {
    const taker = this.#taker;
    this.#taker = undefined;
    this.cancel();
    const next = this.#lane.enqueue(this.call);
    next.#taker = taker;
    next.#become("working");
    return {
      answer: (reply) => {
        if (next.state !== "done") next.#answer(reply);
      },
      restart: () => {
        if (next.state === "done") return undefined;
        next.#numberRead();
        next.#become("waiting");
        return next;
      },
    };
  }

  #numberRead(): void {
    this.readNumber = this.#lane.world.abandonedReads.nextNumber();
  }

  /** Like `begin`, but resolves with the reply as one buffer. The buffer is empty if the call was handed back. */
  whole(): Promise<Buffer> {
    return new Promise((resolve) => {
      this.begin({ answer: (reply) => resolve(joined(reply)) });
    });
  }

  /** Attempts to execute the call. The lane calls this when the call may begin. */
  attempt(): void {
    if (this.hasComeBack && this.#awaitPoll()) return;
    if (this.hasComeBack) this.#blocking?.shorten(this.#lane.world.clock.monotonicMs());
    let attempt = "done" as Attempt;
    const bytes = render(this.#lane.world.memory, this.call.protocol, (reply) => {
      attempt = this.#lane.world.local.attempt(this.call, this.#lane, reply);
    });
    if (attempt === "done") this.onExecuted([bytes]);
    else this.#follow(attempt);
  }

  /**
   * Hands the call back, unless it has already been executed. A task that is running on this node is asked to finish now
   * (`finishNow`). Such a task still gives its own reply, unless it is a data read.
   */
  cancel(): void {
    const { call } = this;
    if (this.state === "done") return;
    if (this.recall !== undefined) this.recall();
    else if (this.state === "sent" && isShareable(call) && this.#lane.onlyCall === this) {
      const { routes, forwardingClient } = this.#lane.world;
      const node = routes.table?.peerOf(call.table.id, call.slot);
      if (node !== undefined) forwardingClient.find(node, call.table.isConsistent)?.cancelReads(this.laneNumber);
    }
    if (call.kind !== "task" || this.state !== "parked" || isDataRead(call)) this.#answer(HANDED_BACK);
  }

  /** The blocking command, while the call is blocked. */
  get blockedCommand(): Pick<CommandCall, "table" | "command" | "argv"> | undefined {
    return this.isBlocked && this.call.kind === "command" ? this.call : undefined;
  }

  /**
   * Ends the wait of a blocked call. If a peer has served the call meanwhile, the call gets that reply.
   * `ended` means that the client has stopped sending. The call then takes data only if its first attempt at a leader is still to
   * come and finds some.
   */
  unblock(given: Release | "silently" | "ended"): void {
    const how = given === "ended" && this.hasBlocked ? "silently" : given;
    const blocking = this.#blocking;
    if (blocking === undefined || !this.isBlocked || blocking.released !== undefined) return;
    if (how === "ended") this.decline();
    if (how === "timeout" || how === "ended") {
      this.#endTime(blocking);
      return;
    }
    blocking.released = how === "silently" ? HANDED_BACK : [releaseReply(this.call as CommandCall, how)];
    this.recall?.();
    if (this.state !== "sent") this.#answer(blocking.released);
  }

  /**
   * Makes the blocked call time out now. A call that is recalled from a peer is sent again, because handing it back does not
   * confirm that its keys are empty.
   */
  #endTime(blocking: BlockingWait): void {
    const nowMs = this.#lane.world.clock.monotonicMs();
    blocking.endMs = Math.min(blocking.endMs, nowMs);
    this.#deadlineMs = nowMs + UNBLOCK_WAIT_MS;
    if (this.state === "parked") blocking.parked?.expire();
    else if (this.state === "sent") {
      blocking.isRecalled = true;
      if (blocking.hasInputEnded && blocking.decline !== undefined) blocking.decline();
      else this.recall?.();
    }
  }

  onSentAsPop(decline: () => void): void {
    (this.#blocking as BlockingWait).decline = decline;
  }

  onOffer(answer: (isWaiting: boolean) => void): void {
    const blocking = this.#blocking;
    this.#lane.world.sockets.catchUp(() =>
      answer(this.state === "sent" && blocking?.released === undefined && !blocking?.hasInputEnded),
    );
  }

  /** The client of this blocked pop still waits, so the pop may take what it was offered. */
  claim(): void {
    if (this.state === "parked") this.#blocking?.parked?.claim();
  }

  /** The client of this blocking command has stopped sending. */
  decline(): void {
    if (this.#blocking === undefined) return;
    this.#blocking.hasInputEnded = true;
    if (this.state !== "parked") return;
    this.recall?.();
    this.onTimeout();
  }

  /** Sends the timeout reply. That reply states that the keys are empty, so it must pass the same checks as a read's reply. */
  onTimeout(): void {
    const { world, mayForward } = this.#lane;
    const call = this.call as CommandCall;
    this.#noteServed();
    this.#become("done");
    const dependency = dependencyOf({ table: call.table, slot: call.slot, isWrite: false });
    world.turn.whenSafe(dependency, settlerOf(this.#taker as ReplyTaker, [releaseReply(call, "timeout")], mayForward));
  }

  /** Fails a call that was not executed. After a temporary memory shortage, the call is first retried for a while. */
  fail(text: string, isShortage = false): void {
    if (!isShortage || !this.#awaitMemory()) this.#answer([errorReply(text)]);
  }

  /** Completes a call that was executed on this node in this turn. The reply is sent once it is safe and `announced` has resolved. */
  onExecuted(reply: Reply, announced?: Promise<unknown>): void {
    const { call } = this;
    const lane = this.#lane;
    const { turn, routes, local, held } = lane.world;
    const taker =
      this.readNumber === 0 ? (this.#taker as ReplyTaker) : { answer: (safe: Reply) => this.#deliver(safe) };
    const answer = settlerOf(taker, reply, lane.mayForward);
    const settle: Settle = announced === undefined ? answer : (error) => void announced.then(() => answer(error));
    if (call.isWrite) lane.noteWrite(routes.epoch);
    this.#noteServed();
    this.#become("done");
    this.#taker?.onExecuted?.();
    if (reply.length === 1) turn.noteReplyBeside(sizeOfPieces(reply));
    if (needsFollowers(call)) {
      const ends = local.endsOf(call);
      lane.window.noteReply(sizeOfPieces(reply));
      turn.whenSafe(NO_DEPENDENCY, (error) => (error ? settle(error) : held.holdForFollowers(call, ends, settle)));
    } else turn.whenSafe(dependencyOf(call), settle);
  }

  /** This node has stopped serving the slot while the call was working or parked. Nothing was executed. */
  onMoved(): void {
    if (this.state === "working") this.#become("waiting");
    else if (this.#lane.mayForward) this.#comeBack();
    else this.#answer(HANDED_BACK);
  }

  get origin(): Pace["origin"] {
    return this.#lane.origin;
  }

  get outputLimitBytes(): number {
    return this.#lane.outputLimitBytes;
  }

  get hasLongRoom(): boolean {
    return this.#lane.hasLongRoom;
  }

  onReply(buf: Buffer, start: number, end: number): void {
    if (this.state !== "sent") return;
    if (this.#blocking !== undefined && this.#takeStart([buf.subarray(start, end)])) return;
    this.#noteReply(end - start);
    this.#become("done");
    const taker = this.#taker as ReplyTaker;
    const isShared = this.readNumber !== 0 && this.#lane.world.abandonedReads.isRunner(this);
    if (taker.answerRange !== undefined && !isShared) taker.answerRange(buf, start, end);
    else this.#deliver([Buffer.from(buf.subarray(start, end))]);
  }

  onLongReply(reply: Reply): void {
    if (this.state !== "sent" || (this.#blocking !== undefined && this.#takeStart(reply))) return;
    // If memory is short, drop a read's reply and send the read again later.
    // There is no other way to wait for memory, because this node never stops reading the link.
    if (
      this.call.kind === "command" &&
      !this.call.isWrite &&
      !this.#lane.world.memory.tryMakeRoom(LARGE_BYTES) &&
      !this.isOvertaken
    ) {
      this.#lane.window.noteReply(sizeOfPieces(reply));
      this.#comeBack();
      this.#awaitRoute(NO_MEMORY);
      return;
    }
    this.#noteReply(sizeOfPieces(reply));
    this.#answer(reply);
  }

  onRefused(hasBlocked = false): void {
    if (this.state !== "sent") return;
    if (hasBlocked && this.#blocking !== undefined) {
      this.#blocking.hasBlocked = true;
      if (this.#blocking.hasInputEnded) this.#blocking.released ??= HANDED_BACK;
    }
    if (this.call.kind === "task") this.#answer(HANDED_BACK);
    else if (this.#blocking?.released !== undefined) this.#answer(this.#blocking.released);
    else if (this.#blocking?.isRecalled) this.#comeBack();
    else {
      const { routes } = this.#lane.world;
      this.#comeBack();
      if (this.#wasSentFirst && this.epoch === routes.epoch) this.#awaitRoute(NOT_SERVED);
    }
  }

  onLost(why: string): void {
    if (this.state !== "sent") return;
    const blocking = this.#blocking;
    if (blocking !== undefined && !this.call.isWrite && !this.#isOverdue()) this.#waitOn();
    else if (blocking !== undefined && !this.call.isWrite) this.#answer(blocking.released ?? [errorReply(UNREACHABLE)]);
    else if (blocking !== undefined && this.#lane.world.routes.hasFailover && mayPopAgain(this.call as CommandCall)) {
      this.recall = undefined;
      this.#awaitTakeover(why, this.#lane.world.clock.monotonicMs());
    } else if (this.call.isWrite) {
      this.#mayHaveRun = true;
      this.#failInDoubt(why);
    } else if (this.#isOverdue()) this.fail(UNREACHABLE);
    else this.#comeBack();
  }

  /**
   * Takes over an abandoned write that this call repeats (abandoned-calls.ts).
   * Returns true if this call now waits for that write's reply.
   */
  #replaceAbandoned(): boolean {
    const lane = this.#lane;
    const { abandoned } = lane.world;
    const former = lane.mayForward && lane.isOldest(this) ? abandoned.findRepeated(this.call) : undefined;
    if (former === undefined) return false;
    abandoned.delete(former);
    const formerTaker = former.#taker as ReplyTaker;
    this.#become("working");
    this.#runner = former.#runner;
    former.#taker = {
      answer: (reply) => {
        const isTaken = this.state === "working" && reply.length > 0;
        formerTaker.answer(isTaken ? [errorReply(REPEATED)] : reply);
        if (isTaken) {
          lane.noteWrite(this.epoch);
          this.#answer(reply);
        } else if (this.state === "working") this.#become("waiting");
      },
    };
    return true;
  }

  #follow(attempt: Attempt): void {
    const lane = this.#lane;
    const { world } = lane;
    if (attempt === "elsewhere") this.#route();
    else if (attempt === "miss") this.#load();
    else if (attempt === "block") this.#block(this.call as CommandCall);
    else if (attempt === "long") this.#runLong(this.call as CommandCall);
    else if (attempt === "fewFollowers") this.#awaitFollowers();
    else if (attempt === "backlog") world.backlog.add(lane.suspend(), this.call.table.id);
    else if (attempt === "overShare")
      world.backlog.addSmall(lane.suspend(), world.backlog.shares.of(this.call.table.id));
    else if (attempt === "held") world.scripting.holds.wait(this.call.table.id, lane.suspend());
    else if (attempt === "locked") void world.local.awaitLock(this.call).then(lane.suspend());
    else if (attempt === "reserved") world.blocked.reserved.wait(this.call, lane.suspend());
    else if (attempt === "overQuota") this.call.table.limits?.whenRoom(lane.suspend());
    else if (attempt === "overflow") this.fail(OUTPUT_LIMIT_TEXT);
    else if (attempt === "turnFull") world.turn.join({ onTurnEnd: lane.suspend() });
    else if (attempt === "delayed") {
      world.clock.after(lane.throttle?.beginDelay(world.writeDelayMs()) ?? 0, lane.suspend());
    } else if (attempt !== "done" && "shortage" in attempt) {
      this.fail(this.call.kind === "batch" ? execAbortText(attempt.shortage) : attempt.shortage, true);
    } else if (attempt !== "done" && "need" in attempt) {
      this.#become("working");
      this.recall = world.scripting.attend(this.call, this, attempt.need);
    } else if (attempt !== "done") this.#awaitTask(attempt);
  }

  #route(): void {
    const { call } = this;
    const { routes } = this.#lane.world;
    const node = call.kind === "task" ? call.node : routes.table?.peerOf(call.table.id, call.slot);
    if (this.#lane.holds(call)) routes.scheduleRetry(this.#lane.suspend());
    else if (!this.#lane.mayForward || (call.kind === "task" && this.epoch !== routes.epoch)) this.#answer(HANDED_BACK);
    else if (!call.table.exists) this.fail(noTableText(call.table.name));
    else if (node === undefined) this.#awaitRoute(NOT_SERVED);
    else if (this.#lane.window.admits(call.weightBytes)) this.#send(node);
  }

  #send(node: NodeId): void {
    const lane = this.#lane;
    const { forwardingClient, routes } = lane.world;
    const peer = forwardingClient.find(node, this.call.table.isConsistent);
    if (peer?.hasRoomFor(this.call)) {
      if (this.#blocking !== undefined) {
        this.#blocking.sentTo = node;
        this.#blocking.decline = undefined;
      }
      this.epoch = routes.epoch;
      this.laneNumber = lane.wireNumber();
      this.#wasSentFirst = lane.window.count === 0;
      this.#become("sent");
      peer.sendOutputLimit(lane.outputLimitBytes);
      peer.send(this);
    } else if (peer === undefined && this.#isOverdue()) this.fail(UNREACHABLE);
    else forwardingClient.scheduleRetry(lane.suspend());
  }

  /**
   * Handles a blocked pop whose link has broken. If its leader has failed or restarted, the pop continues at the next leader. A
   * leader that is still alive may have served the pop, so the outcome is unknown.
   * Until it is clear which case applies, even a timeout does not reply nil.
   */
  #awaitTakeover(why: string, sinceMs: number): void {
    if (this.state !== "sent") return;
    const { routes, forwardingClient, clock } = this.#lane.world;
    const { table, slot } = this.call;
    const { sentTo, released, endMs } = this.#blocking as BlockingWait;
    const nowMs = clock.monotonicMs();
    const hasLived =
      routes.table?.peerOf(table.id, slot) !== sentTo || forwardingClient.find(sentTo as NodeId) !== undefined;
    const isLate = (released !== undefined || nowMs >= endMs) && nowMs >= sinceMs + routes.waitMs;
    if (released === HANDED_BACK || routes.takeoverEpoch(table.id, slot) > this.epoch) this.onRefused();
    else if (hasLived || isLate) this.#failInDoubt(why);
    else forwardingClient.scheduleRetry(() => this.#awaitTakeover(why, sinceMs));
  }

  /**
   * Fails a write with `outcome unknown`. For a blocked pop, it closes the client's connection instead. An idle queue worker is
   * always blocked, so every failover would give it the error, and RQ's worker exits on it. Workers do recover from a closed
   * connection, as they must with Redis. Feature level 1 still returns the error, as it did when released.
   */
  #failInDoubt(why: string): void {
    this.recall = undefined;
    if (this.#blocking !== undefined && this.#lane.world.routes.hasFailover) this.#taker?.hangUp?.(why);
    if (this.state !== "done") this.fail(outcomeUnknownText(why));
  }

  /**
   * Polls the clients' sockets before a pop is retried. Returns true if the pop must wait for that poll.
   * Its client may have closed while this node was stalled, and the next leader would pop without an offer.
   */
  #awaitPoll(): boolean {
    const blocking = this.#blocking;
    if (blocking === undefined || !this.call.isWrite) return false;
    blocking.isPolled = !blocking.isPolled;
    if (blocking.isPolled) this.#lane.world.sockets.catchUp(this.#lane.suspend());
    return blocking.isPolled;
  }

  /**
   * Schedules a retry after a memory shortage. Returns false if the call has waited long enough, or is a blocked command that was
   * being served.
   */
  #awaitMemory(): boolean {
    if (this.state !== "waiting" && this.state !== "working") return false;
    const { clock } = this.#lane.world;
    this.#memoryWait ??= new MemoryWait(clock.monotonicMs());
    const pauseMs = this.#memoryWait.nextPauseMs(clock.monotonicMs());
    if (pauseMs === undefined) return false;
    clock.after(pauseMs, this.#lane.suspend());
    if (this.state === "working") this.#become("waiting");
    return true;
  }

  #awaitFollowers(): void {
    if (this.#lane.world.held.awaitFollowers(this.call, this.#lane)) return;
    this.fail(this.call.kind === "batch" ? execAbortText(NO_REPLICAS) : NO_REPLICAS);
  }

  /** Retries the call soon, or fails it with `text` if its deadline has passed. */
  #awaitRoute(text: string): void {
    if (this.#isOverdue()) this.fail(text);
    else this.#lane.world.routes.scheduleRetry(this.#lane.suspend());
  }

  #isOverdue(): boolean {
    const nowMs = this.#lane.world.clock.monotonicMs();
    if (this.isBlocked && nowMs < (this.#blocking as BlockingWait).endMs) return false;
    if (this.#deadlineMs === 0) this.#deadlineMs = this.#lane.waitEndMs(nowMs);
    this.#stalls ??= new StallTime(nowMs);
    if (this.#stalls.discount(nowMs) < this.#deadlineMs) return false;
    // Keep waiting while a replica's node has a blocked thread. The leader of a consistent table cannot serve until its voters
    // respond.
    return !(this.call.table.isConsistent && this.#lane.world.held.hasBusyReplica(this.call));
  }

  #load(): void {
    this.#become("working");
    const { local } = this.#lane.world;
    const loaded = local.awaitLoad(this.call);
    local.readAhead.noteMiss(this.call);
    void loaded.then(() => {
      if (this.state === "working") this.#become("waiting");
    });
  }

  #block(call: CommandCall): void {
    const { blocked, local, clock } = this.#lane.world;
    const blocking = this.#blocking as BlockingWait;
    const timeoutMs = call.command.timeoutMs?.(call.argv) ?? 0;
    const resolved = call.command.reading?.start?.resolved();
    if (typeof timeoutMs === "string") this.fail(timeoutMs);
    else if (resolved !== undefined && !this.#lane.mayForward) this.onExecuted(startReply(resolved));
    else {
      if (resolved !== undefined) fixStart(call, resolved);
      this.#become("parked");
      blocking.hasBlocked = call.isWrite;
      const notes = call.command.reading?.takeNotes?.() ?? [];
      blocking.parked = blocked.add(
        { executor: local.executorOf(call), call, timeoutMs, client: this.#findPopClient() },
        this,
      );
      this.recall = blocking.parked.forget;
      for (const note of notes) this.#lane.callBeside(noteCall(call, note));
      if (blocking.hasInputEnded) this.decline();
      else if (this.hasComeBack && clock.monotonicMs() >= blocking.endMs) blocking.parked.expire();
    }
  }

  #findPopClient(): PopClient | undefined {
    const { mayForward, world } = this.#lane;
    if (!mayForward) return this.#taker?.popClient;
    if (!this.call.isWrite || world.sockets.pollThreads === undefined) return undefined;
    return { node: world.sockets, isLocal: true, ask: () => world.sockets.catchUp(() => this.claim()) };
  }

  /** Returns true if the peer's reply holds only the read's start ids (invariant 4). The read is then sent again with those ids. */
  #takeStart(reply: Reply): boolean {
    const call = this.call as CommandCall;
    const resolved = startIn(call, reply);
    if (resolved === undefined) return false;
    fixStart(call, resolved);
    this.#waitOn();
    return true;
  }

  /** Sends a blocking read again after it has come back from the peer. If its wait has ended meanwhile, answers it instead. */
  #waitOn(): void {
    const released = this.#blocking?.released;
    if (released === undefined) this.#comeBack();
    else this.#answer(released);
  }

  #runLong(call: CommandCall): void {
    // Wait until this is the lane's oldest call. A long reply would otherwise sit in memory until the earlier replies are ready.
    if (!this.#lane.isOldest(this)) return;
    const { longRuns, local } = this.#lane.world;
    this.#become("working");
    this.#runner = this;
    this.recall = longRuns.add(local.executorOf(call), call, this);
  }

  #awaitTask(task: RunningTask): void {
    this.#become("parked");
    this.recall = task.finishNow;
    if (this.call.isWrite) this.#lane.noteWrite(this.epoch);
    void task.reply.then(
      (bytes) => this.state === "parked" && this.#answer([bytes]),
      (error: unknown) => this.state === "parked" && this.fail(failureText(error, this.#lane.world.log)),
    );
  }

  #comeBack(): void {
    this.hasComeBack = true;
    this.#lane.window.narrow();
    this.#become("waiting");
    const blocking = this.#blocking;
    if (blocking === undefined) return;
    blocking.isRecalled = false;
    // Reset the deadline, so that the call gets a full wait for a leader after its own timeout (invariant 3).
    if (this.#lane.world.clock.monotonicMs() < blocking.endMs) this.#deadlineMs = 0;
  }

  #noteReply(sizeBytes: number): void {
    this.#mayHaveRun = true;
    this.#lane.window.noteReply(sizeBytes);
    if (this.call.isWrite) this.#lane.noteWrite(this.epoch);
    this.#noteServed();
  }

  /** Resets the lane's deadline after a successful wait for a leader, so that the next wait gets its full time. */
  #noteServed(): void {
    if (this.#deadlineMs !== 0) this.#lane.waitDeadlineMs = 0;
  }

  #answer(reply: Reply): void {
    this.#become("done");
    this.#deliver(reply);
  }

  #deliver(reply: Reply): void {
    if (this.readNumber !== 0) this.#lane.world.abandonedReads.onReply(this, reply);
    this.#taker?.answer(reply);
  }

  #become(state: CallState): void {
    const before = this.state;
    this.state = state;
    this.recall = undefined;
    this.#runner = undefined;
    if (state === "done" && this.#lane.world.abandoned.isAny) this.#lane.world.abandoned.delete(this);
    this.#lane.onState(this, before);
  }
}

/**
 * Whether a blocked pop with an unknown outcome may be sent again (invariant 2).
 * A move such as BLMOVE may not, because a repeat could move a second element.
 */
function mayPopAgain(call: CommandCall): boolean {
  return !needsFollowers(call) && !call.table.isConsistent && !call.command.traits.includes("unrepeatable");
}

function settlerOf(taker: ReplyTaker, reply: Reply, isOwn: boolean): Settle {
  return (error) => taker.answer(isOwn && error !== undefined ? [errorReply(error)] : settledForPeer(reply, error));
}
