/**
 * The life cycle of a blocking command, such as BLPOP or XREAD. BlockingCall adds the wait for data to OpenCall
 * (../open-call.ts). The wait survives leader changes. It ends when the command is served, times out or is unblocked.
 *
 * Invariants
 * 1. A pop whose outcome is unknown is not sent again. The exception is an asynchronous table whose leader has failed or
 *    restarted, because such a table may lose its last writes anyway.
 * 2. A leader that loses the slot returns its blocked commands unserved. Such a command waits for a new leader for the rest
 *    of its own timeout, plus the time that any call waits for a leader.
 * 3. A stream read misses no entry when it moves to another leader. Before the read blocks, the leader resolves `$` to
 *    concrete ids and returns them to the client's node. That node sends the read again with those ids.
 * 4. Only a leader that serves the keys sends the timeout reply. Each new leader gets the command with its remaining timeout.
 */

import type { NodeId } from "../../meta/ids.ts";
import type { ReplyLoss } from "../forwarding/asked-runs.ts";
import { type CallLane, type FirstAttempt, OpenCall, settlerOf } from "../open-call.ts";
import type { Sender } from "../receipts/senders.ts";
import { dependencyOf } from "../replies/dependencies.ts";
import { errorReply, outcomeUnknownText, UNREACHABLE } from "../replies/refusals.ts";
import { HANDED_BACK, type Reply, type ReplyTaker } from "../replies/replies.ts";
import type { CommandCall } from "../slot-call.ts";
import { type Release, releaseReply } from "./blocked.ts";
import { BlockingWait, UNBLOCK_WAIT_MS } from "./blocking-wait.ts";
import { noteCall } from "./note-call.ts";
import type { PopClient } from "./offer.ts";
import { fixStart, startIn, startReply } from "./read-start.ts";

export class BlockingCall extends OpenCall {
  declare readonly call: CommandCall;
  readonly #blocking: BlockingWait;

  constructor(call: CommandCall, lane: CallLane, firstAttempt: FirstAttempt) {
    super(call, lane, firstAttempt);
    this.#blocking = new BlockingWait(call, lane.world.clock.monotonicMs());
  }

  /** Whether the command is parked here, is at a peer, or is waiting for a new leader. */
  get isBlocked(): boolean {
    if (this.state === "done") return false;
    return this.state === "parked" || this.state === "sent" || this.hasComeBack;
  }

  /** Whether the command is a pop that has waited for data, here or at a former leader. */
  get hasBlocked(): boolean {
    return this.#blocking.hasBlocked;
  }

  /** The blocking command, while the call is blocked. */
  get blockedCommand(): Pick<CommandCall, "table" | "command" | "argv"> | undefined {
    return this.isBlocked ? this.call : undefined;
  }

  override attempt(): void {
    if (this.hasComeBack && this.#awaitPoll()) return;
    if (this.hasComeBack) this.#blocking.shorten(this.lane.world.clock.monotonicMs());
    super.attempt();
  }

  /**
   * Delays the retry of a pop until the client sockets have been polled once. Returns true if the pop must wait for that poll.
   * Its client may have disconnected while this node was stalled. If the next leader has data, it pops at once without asking
   * about the client, so the element would be lost.
   */
  #awaitPoll(): boolean {
    const blocking = this.#blocking;
    if (!this.call.isWrite) return false;
    blocking.isPolled = !blocking.isPolled;
    if (blocking.isPolled) this.lane.world.sockets.catchUp(this.lane.suspend());
    return blocking.isPolled;
  }

  protected override block(): void {
    const { call } = this;
    const { blocked, local, clock } = this.lane.world;
    const blocking = this.#blocking;
    const timeoutMs = call.command.timeoutMs?.(call.argv) ?? 0;
    const resolved = call.command.reading?.start?.resolved();
    if (typeof timeoutMs === "string") this.fail(timeoutMs);
    else if (resolved !== undefined && !this.lane.mayForward) this.onExecuted(startReply(resolved));
    else {
      if (resolved !== undefined) fixStart(call, resolved);
      this.become("parked");
      blocking.hasBlocked = call.isWrite;
      const notes = call.command.reading?.takeNotes?.() ?? [];
      blocking.parked = blocked.add(
        { executor: local.executorOf(call), call, timeoutMs, client: this.#findPopClient() },
        this,
      );
      this.recall = blocking.parked.forget;
      for (const note of notes) this.lane.callBeside(noteCall(call, note));
      if (blocking.hasInputEnded) this.decline();
      else if (this.hasComeBack && clock.monotonicMs() >= blocking.endMs) blocking.parked.expire();
    }
  }

  #findPopClient(): PopClient | undefined {
    const { mayForward, world } = this.lane;
    if (!mayForward) return this.taker?.popClient;
    if (!this.call.isWrite) return undefined;
    return { node: world.sockets, isLocal: true, ask: () => world.sockets.catchUp(() => this.claim()) };
  }

  /**
   * Ends the wait of a blocked call. If a peer has served the call meanwhile, the call still gets that reply.
   * `ended` means that the client has closed its sending side. A command that has not reached a leader yet still gets one
   * attempt, and returns any data that is already there. It does not wait for more.
   */
  unblock(given: Release | "silently" | "ended"): void {
    const how = given === "ended" && this.hasBlocked ? "silently" : given;
    const blocking = this.#blocking;
    if (!this.isBlocked || blocking.released !== undefined) return;
    if (how === "ended") this.decline();
    if (how === "timeout" || how === "ended") {
      this.#endTime(blocking);
      return;
    }
    blocking.released = how === "silently" ? HANDED_BACK : [releaseReply(this.call, how)];
    this.recall?.();
    if (this.state !== "sent") this.answer(blocking.released);
  }

  /**
   * Makes the blocked call time out now. If it waits at a peer, it is cancelled there and resent with a minimal timeout.
   * This node cannot reply nil by itself, because only the leader can confirm that the keys are empty.
   */
  #endTime(blocking: BlockingWait): void {
    const nowMs = this.lane.world.clock.monotonicMs();
    blocking.endMs = Math.min(blocking.endMs, nowMs);
    this.deadlineMs = nowMs + UNBLOCK_WAIT_MS;
    if (this.state === "parked") blocking.parked?.expire();
    else if (this.state === "sent") {
      blocking.isRecalled = true;
      if (blocking.hasInputEnded && blocking.decline !== undefined) blocking.decline();
      else this.recall?.();
    }
  }

  /** Confirms that the client of this blocked pop is still connected. The leader may then pop the elements that it has offered. */
  claim(): void {
    if (this.state === "parked") this.#blocking.parked?.claim();
  }

  /**
   * Called when the client has closed its sending side.
   * If the command is blocked on this node, it ends at once with its timeout reply.
   */
  decline(): void {
    this.#blocking.hasInputEnded = true;
    if (this.state !== "parked") return;
    this.recall?.();
    this.onTimeout();
  }

  /**
   * Sends the timeout reply. It implies that the keys are empty, which only a current leader can know.
   * So, like the reply to a read, it is held until this node's leadership is certain.
   */
  onTimeout(): void {
    const { world, mayForward } = this.lane;
    const { call } = this;
    this.noteServed();
    this.become("done");
    const dependency = dependencyOf({ table: call.table, slot: call.slot, isWrite: false });
    const reply = [releaseReply(call, "timeout")];
    world.turn.whenSafe(
      dependency,
      settlerOf(this.taker as ReplyTaker, reply, { isOwn: mayForward, hasTicket: false }),
    );
  }

  protected override onSend(node: NodeId): void {
    this.#blocking.sentTo = node;
    this.#blocking.decline = undefined;
  }

  /** A client's pop may wait for hours. With the table's sender, it would keep the leader from forgetting any later receipt. */
  protected override findSender(): Sender {
    const { lane } = this;
    if (!lane.isOfClient) return super.findSender();
    lane.popSender = lane.world.senders.renew(lane.popSender);
    return lane.popSender;
  }

  renewTicket(): void {
    const { call, ticket } = this;
    const blocking = this.#blocking;
    if (!call.isWrite || !call.table.hasReceipts || blocking.isRecalled || blocking.released !== undefined) return;
    if (ticket !== undefined && ticket.term >= (this.lane.world.routes.termOf(call.table.id, call.slot) ?? 0)) return;
    blocking.isRecalled = true;
    this.recall?.();
  }

  onSentAsPop(decline: () => void): void {
    this.#blocking.decline = decline;
  }

  onOffer(answer: (isWaiting: boolean) => void): void {
    const blocking = this.#blocking;
    this.lane.world.sockets.catchUp(() =>
      answer(this.state === "sent" && blocking.released === undefined && !blocking.hasInputEnded),
    );
  }

  override onReply(buf: Buffer, start: number, end: number): void {
    if (this.state === "sent" && !this.#takeStart([buf.subarray(start, end)])) super.onReply(buf, start, end);
  }

  override onLongReply(reply: Reply): void {
    if (this.state === "sent" && !this.#takeStart(reply)) super.onLongReply(reply);
  }

  override onRefused(hasBlocked = false): void {
    if (this.state !== "sent") return;
    const blocking = this.#blocking;
    if (hasBlocked) {
      blocking.hasBlocked = true;
      if (blocking.hasInputEnded) blocking.released ??= HANDED_BACK;
    }
    if (blocking.released !== undefined) this.answer(blocking.released);
    else if (blocking.isRecalled) this.comeBack();
    else super.onRefused();
  }

  override onLost(loss: ReplyLoss): void {
    if (this.state !== "sent") return;
    if (!this.call.isWrite) {
      if (this.checkDeadline()) this.answer(this.#blocking.released ?? [errorReply(UNREACHABLE)]);
      else this.#waitOn();
    } else if (this.ticket === undefined && mayPopAgain(this.call)) {
      this.recall = undefined;
      this.#awaitTakeover(loss.why, this.lane.world.clock.monotonicMs());
    } else super.onLost(loss);
  }

  /**
   * Handles a blocked pop after the link to its leader has broken. It polls until the leader's fate is known:
   * - If the leader has failed or restarted, the pop is sent to the next leader.
   * - If the leader is still alive, it may have served the pop, so the outcome is unknown.
   * Until then, the pop does not reply nil even at its timeout, because an element may have been popped.
   */
  #awaitTakeover(why: string, sinceMs: number): void {
    if (this.state !== "sent") return;
    const { routes, forwardingClient, clock } = this.lane.world;
    const { table, slot } = this.call;
    const { sentTo, released, endMs } = this.#blocking;
    const nowMs = clock.monotonicMs();
    const hasLived =
      routes.table?.peerOf(table.id, slot) !== sentTo || forwardingClient.find(sentTo as NodeId) !== undefined;
    const hasWaited = nowMs >= sinceMs + routes.waitMs || routes.isCutOff(this.call, sentTo);
    const isLate = (released !== undefined || nowMs >= endMs) && hasWaited;
    if (released === HANDED_BACK || routes.takeoverEpoch(table.id, slot) > this.epoch) this.onRefused();
    else if (hasLived || isLate) this.failInDoubt(outcomeUnknownText(why));
    else forwardingClient.scheduleRetry(() => this.#awaitTakeover(why, sinceMs));
  }

  /**
   * Closes the client's connection instead of replying with an error. Some workers, such as Python RQ's, exit on an error that
   * they do not know, but reconnect after a closed connection, as they must with Redis.
   */
  protected override failWithoutReply(text: string): void {
    this.recall = undefined;
    this.taker?.hangUp?.(text);
    if (this.state !== "done") super.failWithoutReply(text);
  }

  /** Returns true if the peer's reply holds only the read's start ids (invariant 3). The read is then sent again with those ids. */
  #takeStart(reply: Reply): boolean {
    const { call } = this;
    const resolved = startIn(call, reply);
    if (resolved === undefined) return false;
    fixStart(call, resolved);
    this.#waitOn();
    return true;
  }

  /** Sends a blocking read again after it has come back from the peer. If its wait has ended meanwhile, answers it instead. */
  #waitOn(): void {
    const released = this.#blocking.released;
    if (released === undefined) this.comeBack();
    else this.answer(released);
  }

  protected override checkDeadline(): boolean {
    const { released, endMs } = this.#blocking;
    if (this.isBlocked && released === undefined && this.lane.world.clock.monotonicMs() < endMs) return false;
    return super.checkDeadline();
  }

  protected override comeBack(): void {
    super.comeBack();
    this.#blocking.isRecalled = false;
    // Reset the deadline, so that the call gets a full wait for a leader after its own timeout (invariant 2).
    if (this.lane.world.clock.monotonicMs() < this.#blocking.endMs) this.deadlineMs = 0;
  }
}

/**
 * Whether a blocked pop with an unknown outcome may be sent again (invariant 1).
 * A move such as BLMOVE may not, because a repeat could move a second element.
 */
function mayPopAgain({ table, command }: CommandCall): boolean {
  return !table.isSynchronous && !table.isConsistent && !command.traits.includes("unrepeatable");
}
