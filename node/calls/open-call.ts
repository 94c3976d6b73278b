/**
 * The life of a call that its first attempt has not ended.
 *
 *                   ┌─ here ──► working: records are read, or it runs in steps ─┐
 *   waiting ─ route ┤      └──► parked: it waits for data, or its task runs ────┼─► done
 *      ▲            └─ there ─► sent ───────────────────────────────────────────┘
 *      └── records are loaded · the peer refused it · it is a read and its link broke · its slot moved while it was blocked
 *
 * Invariants
 * 1. Its taker is answered exactly once. What was executed here is answered after its turn is in the log.
 * 2. A write is sent again only where the peer has said that it did not execute it. The exception is a blocking pop
 *    whose leader has ended, in a table where a failover may lose the last writes anyway.
 * 3. It waits for a leader or a link until a deadline. For room it waits without one, as a client of Redis does.
 *    For a blocking command that a leader has given back, that deadline starts when its own timeout is over.
 * 4. A read waits only with ids that the node of its client knows. Instead of waiting, a leader sends a peer the ids that
 *    `$` stands for, and is asked again with those. So the read misses nothing wherever it goes on.
 * 5. Only a leader that serves the keys replies to a timeout. The command takes the rest of its time to each new leader.
 */

import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import type { NodeId } from "../meta/ids.ts";
import { replyLimit } from "../resp/limits.ts";
import { OUTPUT_LIMIT_TEXT } from "../resp/reply.ts";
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
import type { Asker } from "./forwarding/asker.ts";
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

/** What the calls of a node work with. */
export interface CallWorld {
  readonly clock: Clock;
  readonly log: Logger;
  readonly turn: Turn;
  readonly backlog: Backlog;
  readonly routes: Routes;
  readonly local: LocalSlots;
  readonly blocked: BlockedCalls;
  readonly longRuns: LongRuns;
  readonly scripting: Scripting;
  readonly asker: Asker;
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
  /** False for the calls of peers: what is not led here is handed back. */
  readonly mayForward: boolean;
  readonly hasLongRoom: boolean;
  readonly outputLimitBytes: number;
  readonly isOfClient: boolean;
  /** Its client has closed or half-closed. */
  readonly hasInputEnded: boolean;
  /** Its open call, if it has exactly one. */
  readonly onlyCall: OpenCall | undefined;
  waitDeadlineMs: number;
  enqueue(call: SlotCall): OpenCall;
  isOldest(open: OpenCall): boolean;
  /** Whether a peer's call that cannot be served now waits here. */
  holds(call: SlotCall): boolean;
  /** A write was executed by the topology of this epoch. */
  noteWrite(epoch: number): void;
  /** What the lane is called at peers. It is a new number whenever nothing is on its way. */
  wireNumber(): number;
  /** Until when a call that begins to wait for a leader now does so, monotonic ms. */
  waitEndMs(nowMs: number): number;
  /** Runs a call outside of this lane's order. Nobody gets its reply. */
  callBeside(call: SlotCall): void;
  /** No call begins until the function that this returns is called. */
  suspend(): () => void;
  onState(open: OpenCall, before: CallState): void;
}

/** `due`: the attempt is to be made when the call is begun. */
type FirstAttempt = Attempt | "due" | undefined;

export class OpenCall implements AskedCall, SharedRead {
  readonly call: SlotCall;
  state: CallState = "waiting";
  /** The lane's next call. */
  next: OpenCall | undefined;
  /** It was sent, and has to be made again. */
  hasComeBack = false;
  laneNumber = 0;
  /** 0 unless it is a read that may share its execution. */
  readNumber = 0;
  /** The epoch by which it was routed last. A task keeps the one that it was made by. */
  epoch: number;
  /** Takes it away from where it is working, parked or sent. */
  recall: (() => void) | undefined;
  readonly #lane: CallLane;
  readonly #firstAttempt: FirstAttempt;
  #taker: ReplyTaker | undefined;
  #deadlineMs = 0;
  #stalls: StallTime | undefined;
  #memoryWait: MemoryWait | undefined;
  /** While it is working in steps: itself, or the abandoned write that it has taken over. */
  #runner: OpenCall | undefined;
  /** A peer has executed it, or may have. */
  #mayHaveRun = false;
  /** Nothing else of its lane was on its way when it was sent, so a refusal is about its own slot. */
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

  /** Whether it waits for data, is with a peer where it may, or is between two leaders. */
  get isBlocked(): boolean {
    if (this.#blocking === undefined || this.state === "done") return false;
    return this.state === "parked" || this.state === "sent" || this.hasComeBack;
  }

  /** Whether it is a pop that has waited for data, here or at a former leader. */
  get hasBlocked(): boolean {
    return this.#blocking?.hasBlocked === true;
  }

  /** Whether it runs in steps on this node, or is queued for that. It has had no effect yet. */
  get isInSteps(): boolean {
    return this.#runner !== undefined && this.#runner.#runner !== undefined;
  }

  /** Whether a later call that it must precede is with a peer, or may have been executed there. */
  get isOvertaken(): boolean {
    for (let later = this.next; later !== undefined; later = later.next) {
      if ((later.#mayHaveRun || later.state === "sent") && mustPrecede(this.call, later.call)) return true;
    }
    return false;
  }

  /** Says who takes the reply, which may be given within this call. */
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

  /** See abandoned-reads.ts. A tracked read must reach the leader itself, and a client that does not read would delay its group. */
  shareRead(): void {
    const lane = this.#lane;
    if (this.readNumber === 0 || (lane.origin !== undefined && this.call.kind !== "task") || !lane.hasLongRoom) return;
    lane.world.abandonedReads.note(this);
  }

  /** A new call takes its place in the lane, so that a late result of the stopped execution reaches nobody. */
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

  /** As `begin`, for callers that look into the reply. It is empty where the call was handed back. */
  whole(): Promise<Buffer> {
    return new Promise((resolve) => {
      this.begin({ answer: (reply) => resolve(joined(reply)) });
    });
  }

  /** Its turn in the lane has come. */
  attempt(): void {
    if (this.hasComeBack && this.#awaitPoll()) return;
    if (this.hasComeBack) this.#blocking?.shorten(this.#lane.world.clock.monotonicMs());
    let attempt = "done" as Attempt;
    const bytes = render(this.call.protocol, (reply) => {
      attempt = this.#lane.world.local.attempt(this.call, this.#lane, reply);
    });
    if (attempt === "done") this.onExecuted([bytes]);
    else this.#follow(attempt);
  }

  /** Hands it back, unless it was executed. A task that runs here is hurried, and gives its own reply unless it only reads data. */
  cancel(): void {
    const { call } = this;
    if (this.state === "done") return;
    if (this.recall !== undefined) this.recall();
    else if (this.state === "sent" && isShareable(call) && this.#lane.onlyCall === this) {
      const { routes, asker } = this.#lane.world;
      const node = routes.table?.peerOf(call.table.id, call.slot);
      if (node !== undefined) asker.find(node, call.table.isConsistent)?.cancelReads(this.laneNumber);
    }
    if (call.kind !== "task" || this.state !== "parked" || isDataRead(call)) this.#answer(HANDED_BACK);
  }

  /** What it waits in, while it is blocked. */
  get blockedCommand(): Pick<CommandCall, "table" | "command" | "argv"> | undefined {
    return this.isBlocked && this.call.kind === "command" ? this.call : undefined;
  }

  /**
   * Ends the wait of a blocked call. A peer may have served it meanwhile; then it gets that reply.
   * `ended`: its client has stopped sending. It takes nothing, unless no leader has tried it yet and the first attempt finds something.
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

  /** A peer that hands a call back does not say whether the keys are empty now, so it is asked again. */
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

  /** A timeout is a read: it says that the keys are empty. */
  onTimeout(): void {
    const { world, mayForward } = this.#lane;
    const call = this.call as CommandCall;
    this.#noteServed();
    this.#become("done");
    const dependency = dependencyOf({ table: call.table, slot: call.slot, isWrite: false });
    world.turn.whenSafe(dependency, settlerOf(this.#taker as ReplyTaker, [releaseReply(call, "timeout")], mayForward));
  }

  /** It was not executed. After a memory shortage it is attempted again for a while. */
  fail(text: string, isShortage = false): void {
    if (!isShortage || !this.#awaitMemory()) this.#answer([errorReply(text)]);
  }

  /** It was executed here in this turn. Its reply also waits for `announced`. */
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
    // A link is always read, so dropping the reply and asking again is the only way to wait for memory.
    if (this.call.kind === "command" && !this.call.isWrite && !replyLimit.hasRoom(LARGE_BYTES) && !this.isOvertaken) {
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

  /** See abandoned-calls.ts. True if it now waits for the reply of the write that it repeats. */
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
    if (this.#lane.holds(call)) routes.lookAgain(this.#lane.suspend());
    else if (!this.#lane.mayForward || (call.kind === "task" && this.epoch !== routes.epoch)) this.#answer(HANDED_BACK);
    else if (!call.table.exists) this.fail(noTableText(call.table.name));
    else if (node === undefined) this.#awaitRoute(NOT_SERVED);
    else if (this.#lane.window.admits(call.weightBytes)) this.#send(node);
  }

  #send(node: NodeId): void {
    const lane = this.#lane;
    const { asker, routes } = lane.world;
    const peer = asker.find(node, this.call.table.isConsistent);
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
    else asker.lookAgain(lane.suspend());
  }

  /**
   * The link of a blocked pop has broken. If its leader has ended, it goes on at the next one. A leader that lives may have
   * served it, so even its timeout gives no nil before that is known.
   */
  #awaitTakeover(why: string, sinceMs: number): void {
    if (this.state !== "sent") return;
    const { routes, asker, clock } = this.#lane.world;
    const { table, slot } = this.call;
    const { sentTo, released, endMs } = this.#blocking as BlockingWait;
    const nowMs = clock.monotonicMs();
    const hasLived = routes.table?.peerOf(table.id, slot) !== sentTo || asker.find(sentTo as NodeId) !== undefined;
    const isLate = (released !== undefined || nowMs >= endMs) && nowMs >= sinceMs + routes.waitMs;
    if (released === HANDED_BACK || routes.takeoverEpoch(table.id, slot) > this.epoch) this.onRefused();
    else if (hasLived || isLate) this.#failInDoubt(why);
    else asker.lookAgain(() => this.#awaitTakeover(why, sinceMs));
  }

  /**
   * An idle worker is always blocked, so each failover would give it this error, at which RQ's worker exits. A closed connection
   * says the same, and is what workers recover from with Redis. Feature level 1 keeps the error that it was released with.
   */
  #failInDoubt(why: string): void {
    this.recall = undefined;
    if (this.#blocking !== undefined && this.#lane.world.routes.hasFailover) this.#taker?.hangUp?.(why);
    if (this.state !== "done") this.fail(outcomeUnknownText(why));
  }

  /** A pop's client may have closed while this node was stalled, and the next leader would pop without asking. */
  #awaitPoll(): boolean {
    const blocking = this.#blocking;
    if (blocking === undefined || !this.call.isWrite) return false;
    blocking.isPolled = !blocking.isPolled;
    if (blocking.isPolled) this.#lane.world.sockets.catchUp(this.#lane.suspend());
    return blocking.isPolled;
  }

  /** False where it has waited long enough, or is a blocked command that is being served. */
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

  /** Looks again soon, or fails with the text where it has waited long enough. */
  #awaitRoute(text: string): void {
    if (this.#isOverdue()) this.fail(text);
    else this.#lane.world.routes.lookAgain(this.#lane.suspend());
  }

  #isOverdue(): boolean {
    const nowMs = this.#lane.world.clock.monotonicMs();
    if (this.isBlocked && nowMs < (this.#blocking as BlockingWait).endMs) return false;
    if (this.#deadlineMs === 0) this.#deadlineMs = this.#lane.waitEndMs(nowMs);
    this.#stalls ??= new StallTime(nowMs);
    if (this.#stalls.discount(nowMs) < this.#deadlineMs) return false;
    // The leader of a consistent table cannot serve while its voters are blocked.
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

  /** Whether the reply only reported where the read starts. It is asked again from there. */
  #takeStart(reply: Reply): boolean {
    const call = this.call as CommandCall;
    const resolved = startIn(call, reply);
    if (resolved === undefined) return false;
    fixStart(call, resolved);
    this.#waitOn();
    return true;
  }

  /** A blocking read is no longer with the peer. It is asked again, unless its wait was ended meanwhile. */
  #waitOn(): void {
    const released = this.#blocking?.released;
    if (released === undefined) this.#comeBack();
    else this.#answer(released);
  }

  #runLong(call: CommandCall): void {
    // A long reply behind one that is not known yet could only lie in memory.
    if (!this.#lane.isOldest(this)) return;
    const { longRuns, local } = this.#lane.world;
    this.#become("working");
    this.#runner = this;
    this.recall = longRuns.add(local.executorOf(call), call, this);
  }

  #awaitTask(task: RunningTask): void {
    this.#become("parked");
    this.recall = task.hurry;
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
    // An earlier wait for a leader does not shorten the one that starts at its timeout.
    if (this.#lane.world.clock.monotonicMs() < blocking.endMs) this.#deadlineMs = 0;
  }

  #noteReply(sizeBytes: number): void {
    this.#mayHaveRun = true;
    this.#lane.window.noteReply(sizeBytes);
    if (this.call.isWrite) this.#lane.noteWrite(this.epoch);
    this.#noteServed();
  }

  /** A wait that has ended well does not shorten the lane's next one. */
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

/** A move that was executed and is made again would move a second element. */
function mayPopAgain(call: CommandCall): boolean {
  return !needsFollowers(call) && !call.table.isConsistent && !call.command.traits.includes("unrepeatable");
}

function settlerOf(taker: ReplyTaker, reply: Reply, isOwn: boolean): Settle {
  return (error) => taker.answer(isOwn && error !== undefined ? [errorReply(error)] : settledForPeer(reply, error));
}
