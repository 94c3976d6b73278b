/**
 * The calls that this node has in flight on one link. Every forwarded call becomes a message here. Small commands are batched
 * into runs. Other calls get a message each, and large ones are sent outside the link's normal order.
 * Invariants: each call gets exactly one result. Calls that are not large reach the peer in the order of `send`.
 */

import type { Argv } from "../../base/argv.ts";
import { REDIS_SLOT_COUNT } from "../../meta/slot.ts";
import type { PeerLink } from "../../peers/peer-link.ts";
import { type Forward, forwardPieces, forwardSizeBytes } from "../../wire/forwarding/forward.ts";
import type { ForwardReply } from "../../wire/forwarding/forward-reply.ts";
import type { ForwardRunReply } from "../../wire/forwarding/forward-run.ts";
import type { LaterTerm } from "../../wire/forwarding/receipts.ts";
import type { WatchMade } from "../../wire/forwarding/watch.ts";
import { MAX_MESSAGE_BYTES } from "../../wire/frame.ts";
import { renderShort } from "../replies/replies.ts";
import { isBlocking, LARGE_BYTES, LED_SLOTS, type SlotCall } from "../slot-call.ts";
import { AbandonedCall, type AskedCall, AskedRuns } from "./asked-runs.ts";
import { ForwardRoom, isLarge } from "./forward-room.ts";

/**
 * After this many unanswered heartbeats, a peer gets no more calls.
 * It may be hung, and a write sent to it would have an unknown outcome.
 */
const MAX_SILENT_ROUNDS = 3;
/** While numbered writes wait at a peer, it is asked in one of this many heartbeat rounds which of them have not run yet. */
const UNEXECUTED_ROUNDS = 6;
const MAX_ID = 0xffffffff;
const NO_WATCH = {};
const OK = Buffer.from("+OK\r\n");

export class AskedPeer {
  readonly link: PeerLink;
  isBarred = false;
  /** The peer has said Goodbye. */
  #isLeaving = false;
  #silentRounds = 0;
  readonly #runs: AskedRuns;
  /** The calls that were sent in their own message and not in a run, by message id. */
  readonly #alone = new Map<number, AskedCall>();
  readonly #onRoom: () => void;
  readonly #room: ForwardRoom;
  /** The terms that the peer has reported with refusals, by `keyOf`. This node's topology may be older than they are. */
  readonly #laterTerms = new Map<number, number>();
  #roundCount = 0;
  /** When the unanswered UnexecutedAsk was sent. */
  #unexecutedAskMs: number | undefined;
  #lastId = 0;
  #sentLimitBytes = Number.POSITIVE_INFINITY;

  /** @param onRoom called when the link accepts calls again after it was full or silent. */
  constructor(link: PeerLink, onRoom: () => void) {
    this.link = link;
    this.#onRoom = onRoom;
    this.#room = new ForwardRoom(onRoom);
    this.#runs = new AskedRuns(link, () => this.#newId(), this.#room);
  }

  get inFlightCount(): number {
    return this.#alone.size + this.#runs.commandCount;
  }

  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  get isSilent(): boolean {
    return this.#silentRounds >= MAX_SILENT_ROUNDS;
  }

  noteRound(): void {
    this.#silentRounds++;
  }

  /**
   * Call this in each heartbeat round. A replica keeps receipts for only a minute, so it can prove the absence only of a write
   * that cannot have run earlier. For a pop that waits for hours, the peer's answer renews that bound.
   */
  askUnexecuted(nowMs: number): void {
    if (++this.#roundCount % UNEXECUTED_ROUNDS !== 0 || this.#unexecutedAskMs !== undefined) return;
    for (const asked of this.#alone.values()) asked.renewTicket?.();
    if (!this.#alone.values().some(({ ticket }) => ticket !== undefined)) return;
    this.#unexecutedAskMs = nowMs;
    this.link.send("unexecutedAsk", 0, {});
  }

  onUnexecuted(ids: readonly number[]): void {
    const askMs = this.#unexecutedAskMs ?? Number.NEGATIVE_INFINITY;
    this.#unexecutedAskMs = undefined;
    for (const id of ids) {
      const ticket = this.#alone.get(id)?.ticket;
      if (ticket !== undefined) ticket.sinceMs = Math.max(ticket.sinceMs, askMs);
    }
  }

  onLaterTerm({ table, slot, term }: LaterTerm): void {
    this.#laterTerms.set(keyOf(table, slot), term);
  }

  /** Returns the term for the ticket of a write: that of this node's routes, or a later one that the peer has reported. */
  raiseTerm({ table, slot }: SlotCall, term: number): number {
    if (this.#laterTerms.size === 0) return term;
    const key = keyOf(table.id, slot);
    const later = this.#laterTerms.get(key) ?? 0;
    if (later <= term) this.#laterTerms.delete(key);
    return Math.max(term, later);
  }

  noteHeard(): void {
    if (this.isSilent) this.#onRoom();
    this.#silentRounds = 0;
  }

  onGoodbye(): void {
    this.#isLeaving = true;
    this.#answerGoodbye();
  }

  hasRoomFor(call: SlotCall): boolean {
    return !this.isSilent && this.#room.admits(call) && (isLarge(call) || this.link.hasRoom);
  }

  /**
   * Sends the client's output limit to the peer, so that the peer stops building a reply that exceeds it.
   * Call this before `send`.
   */
  sendOutputLimit(bytes: number): void {
    if (bytes === this.#sentLimitBytes) return;
    this.#sentLimitBytes = bytes;
    this.#runs.send();
    this.link.send("outputLimit", 0, { bytes: Number.isFinite(bytes) ? bytes : 0 });
  }

  send(asked: AskedCall): void {
    if (this.#runs.add(asked)) return;
    this.#runs.send();
    const { call } = asked;
    if (call.kind === "watch") {
      const id = this.#register(asked);
      const message = { table: call.table.id, slot: call.slot, keys: call.keys };
      this.link.send("laneWatch", id, { ...message, epoch: asked.epoch, lane: asked.laneNumber });
    } else if (call.kind === "batch") {
      const watch = call.watch === undefined ? NO_WATCH : call.watch.takeFor(this.link);
      const commands = call.steps.map(({ argv }) => argv);
      if (watch === undefined) answerWatchBroken(asked);
      else this.#forward(asked, commands, watch);
    } else this.#forward(asked, [call.argv], NO_WATCH);
  }

  onReply(id: number, reply: ForwardReply): void {
    const asked = this.#take(id);
    if (asked === undefined) return;
    if (reply.kind === "reply") asked.onReply(reply.buf, reply.start, reply.end);
    else if (reply.kind === "longReply") asked.onLongReply(reply.pieces);
    else if (reply.kind === "watchBroken") answerWatchBroken(asked);
    else asked.onRefused(reply.hasBlocked === true);
  }

  onOffer(id: number): void {
    const asked = this.#alone.get(id);
    const answer = (isWaiting: boolean): void => {
      if (this.#alone.has(id)) this.link.send("popAnswer", id, { isWaiting });
    };
    if (asked?.onOffer === undefined) answer(false);
    else asked.onOffer(answer);
  }

  /**
   * Asks the peer to cancel all unexecuted reads of one lane. They are addressed by lane, because a command that was forwarded in
   * a batch has no id of its own.
   */
  cancelReads(lane: number): void {
    this.#runs.send();
    this.link.send("cancelReads", 0, { lane });
  }

  onRunReply(id: number, reply: ForwardRunReply): void {
    this.#runs.onReply(id, reply);
    this.#answerGoodbye();
  }

  onWatchMade(id: number, reply: WatchMade): void {
    const asked = this.#take(id);
    if (asked instanceof AbandonedCall) {
      if (reply.watchId !== undefined) this.link.send("unwatch", 0, { watchId: reply.watchId });
    } else if (asked?.call.kind === "watch") asked.call.watch.noteThere(this.link, asked.call.keys, reply);
    asked?.onReply(OK, 0, OK.length);
  }

  /**
   * Ends the chosen calls as if the link had broken. The link stays open for all other calls.
   * The peer may still execute the chosen calls.
   */
  abandon(isChosen: (call: SlotCall) => boolean, why: string): void {
    const inRuns = this.#runs.abandon(isChosen);
    const alone = [...this.#alone].filter(([, { call }]) => isChosen(call));
    for (const [id, asked] of alone) {
      // Cancel the call at the peer. A blocked pop would otherwise keep waiting there,
      // and pop an element that no client receives.
      asked.recall?.();
      this.#alone.set(id, new AbandonedCall(asked));
    }
    for (const asked of [...alone.map(([, one]) => one), ...inRuns])
      asked.onLost({ why, isLinkOpen: true, silentMs: 0 });
  }

  onClose(reason: string): void {
    const why = `the link to the node that leads the slot broke (${reason})`;
    const { sent, unsent } = this.#runs.takeAll();
    const loss = { why, isLinkOpen: false, silentMs: this.link.timedOutMs };
    for (const asked of [...this.#alone.values(), ...sent]) asked.onLost(loss);
    for (const asked of unsent) asked.onRefused();
    this.#alone.clear();
  }

  #forward(
    asked: AskedCall,
    commands: readonly Argv[],
    { watchId, since }: Partial<Pick<Forward, "watchId" | "since">>,
  ): void {
    const { link } = this;
    const { call, epoch } = asked;
    if (call.weightBytes > LARGE_BYTES && forwardSizeBytes(commands) > MAX_MESSAGE_BYTES) {
      answerError(asked, `ERR a command above ${MAX_MESSAGE_BYTES} bytes cannot be forwarded: nothing was executed`);
      return;
    }
    const message: Forward = {
      table: call.table.id,
      scope: { slot: call.slot === LED_SLOTS ? "leading" : call.slot },
      epoch,
      protocol: call.protocol,
      commands,
      isExec: call.kind === "batch",
      watchId,
      lane: asked.laneNumber,
      since,
      ticket: asked.ticket,
    };
    const id = this.#register(asked);
    if (isLarge(call)) link.sendLarge("forward", id, forwardPieces(message));
    else {
      link.send("forward", id, message);
      asked.recall = () => link.send("cancel", id, {});
      if (call.isWrite && isBlocking(call)) asked.onSentAsPop?.(() => link.send("popAnswer", id, { isWaiting: false }));
    }
  }

  #answerGoodbye(): void {
    if (this.#isLeaving && this.inFlightCount === 0) this.link.send("goodbyeReply", 0, {});
  }

  #register(asked: AskedCall): number {
    const id = this.#newId();
    this.#alone.set(id, asked);
    this.#room.add(asked.call, 1);
    return id;
  }

  #take(id: number): AskedCall | undefined {
    const asked = this.#alone.get(id);
    if (asked === undefined) return undefined;
    this.#room.add(asked.call, -1);
    this.#alone.delete(id);
    this.#answerGoodbye();
    return asked;
  }

  #newId(): number {
    do this.#lastId = (this.#lastId % MAX_ID) + 1;
    while (this.#alone.has(this.#lastId) || this.#runs.has(this.#lastId));
    return this.#lastId;
  }
}

function keyOf(table: number, slot: number): number {
  return table * REDIS_SLOT_COUNT + slot;
}

function answerWatchBroken(asked: AskedCall): void {
  const bytes = renderShort(asked.call.protocol, (reply) => reply.nilArray());
  asked.onReply(bytes, 0, bytes.length);
}

function answerError(asked: AskedCall, text: string): void {
  const bytes = renderShort(asked.call.protocol, (reply) => reply.error(text));
  asked.onReply(bytes, 0, bytes.length);
}
