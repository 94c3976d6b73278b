/**
 * The bus's sender for one peer, on the link that this node dialled.
 *
 * Invariants
 * 1. Messages arrive in order and without gaps. After one message is dropped, all later ones are dropped too, until the peer
 *    has caught up and gets a new greeting (bus.ts).
 * 2. Each request is settled once. It gets its answer, or undefined if the peer stops answering or its link closes.
 */

import type { PeerLink } from "../peers/peer-link.ts";
import { protocolError } from "../wire/protocol-error.ts";

/** The sender requests an acknowledgement after this many bytes, to learn how much the peer has received. */
const CONFIRM_EVERY_BYTES = 256 * 1024;
/**
 * The flow-control window for bus messages.
 * While more bytes than this are unacknowledged, `hasRoom` is false, so that senders can pause.
 */
const WINDOW_BYTES = 2 * 1024 * 1024;
/**
 * The bus starts dropping messages to a peer that leaves this many bytes unacknowledged, beyond the full `WINDOW_BYTES`. The
 * value is above what all tables together may queue for pub/sub (clients/pubsub/remote-delivery.ts).
 * It is below a link's queue limit, so that forwarded calls still have room.
 */
const MAX_UNCONFIRMED_BYTES = 48 * 1024 * 1024;
/** The overhead that is counted for each message: its frame and its `Question` record. */
const MESSAGE_BYTES = 64;
const MAX_ID = 2 ** 30 - 1;

export type BusLink = Pick<PeerLink, "peer" | "queuedBytes" | "close" | "send" | "flush">;
/** Receives the peer's answer, or undefined if the message was dropped or the peer is unavailable. */
export type TakeAnswer = (answer: Buffer | undefined) => void;

interface Question {
  /** The total bytes sent up to and including this message. Its answer confirms all of them. */
  readonly sentBytes: number;
  take: TakeAnswer | undefined;
}

export class OutboundPeer {
  readonly link: BusLink;
  /**
   * Whether a message to the peer has been dropped. If so, all further messages are dropped too, until this node resends its
   * whole state in a greeting.
   */
  hasGap = false;
  /**
   * Set while a greeting is sent. A greeting repeats this node's whole state, so it can be large and must not be dropped.
   * Its bytes therefore count towards neither `WINDOW_BYTES` nor `MAX_UNCONFIRMED_BYTES`.
   */
  isGreeting = false;
  readonly #questions = new Map<number, Question>();
  #lastId = 0;
  #sentBytes = 0;
  #askedBytes = 0;
  #confirmedBytes = 0;
  /**
   * The value of `#sentBytes` after the last message that was sent with at most `WINDOW_BYTES` unconfirmed.
   * Only later bytes count against `MAX_UNCONFIRMED_BYTES`, so a single message may be larger than that limit.
   */
  #admittedBytes = 0;
  #silentMs = 0;
  #isMissed = false;

  constructor(link: BusLink) {
    this.link = link;
  }

  /**
   * Whether senders may continue without waiting for this peer. False while it has more than `WINDOW_BYTES` to acknowledge.
   * Always true for an unresponsive peer, because nobody should wait for it.
   */
  get hasRoom(): boolean {
    return this.#isMissed || this.#isWindowOpen;
  }

  get #isWindowOpen(): boolean {
    return this.#sentBytes - this.#confirmedBytes <= WINDOW_BYTES;
  }

  get isCaughtUp(): boolean {
    return this.#questions.size === 0;
  }

  /**
   * Sends a bus message. Returns false if it was dropped because the peer is too far behind.
   * `take` receives the peer's answer, and may be called before this method returns.
   */
  send(topic: number, payload: Buffer, take?: TakeAnswer): boolean {
    this.hasGap ||= this.#sentBytes - Math.max(this.#confirmedBytes, this.#admittedBytes) > MAX_UNCONFIRMED_BYTES;
    if (this.hasGap) {
      take?.(undefined);
      return false;
    }
    const isAdmitted = this.#isWindowOpen;
    if (!this.isGreeting) this.#sentBytes += payload.length + MESSAGE_BYTES;
    if (isAdmitted) this.#admittedBytes = this.#sentBytes;
    const isAsked = take !== undefined || this.#sentBytes - this.#askedBytes >= CONFIRM_EVERY_BYTES;
    if (isAsked) {
      this.#lastId = (this.#lastId % MAX_ID) + 1;
      this.#askedBytes = this.#sentBytes;
      this.#questions.set(this.#lastId, { sentBytes: this.#sentBytes, take: this.#isMissed ? undefined : take });
    }
    this.link.send("busMessage", isAsked ? this.#lastId : 0, { topic, payload });
    if (this.#isMissed) take?.(undefined);
    return true;
  }

  /**
   * Handles the peer's answer to request `id`, which also acknowledges all earlier messages.
   * @throws OperatingError PeerProtocolError if no such request is open.
   */
  onAnswer(id: number, answer: Buffer): void {
    const question = this.#questions.get(id);
    if (question === undefined) throw protocolError("a bus answer to no question");
    this.#questions.delete(id);
    this.#confirmedBytes = question.sentBytes;
    this.noteHeard();
    question.take?.(answer);
  }

  noteHeard(): void {
    this.#silentMs = 0;
    this.#isMissed = false;
  }

  /**
   * Called on each heartbeat round. Gives up on a peer that owes an answer and has been silent for `detectionMs`.
   * The silence is summed from rounds and not read from the clock, so that a stall of this node is not blamed on the peer.
   */
  noteRound(roundMs: number, detectionMs: number): void {
    if (this.isCaughtUp || this.#isMissed) return;
    this.#silentMs += roundMs;
    if (this.#silentMs >= detectionMs) this.giveUp();
  }

  /**
   * Marks the peer as unresponsive, and resolves all its open requests with undefined.
   * New requests also resolve at once, until the peer responds again.
   */
  giveUp(): void {
    this.#isMissed = true;
    for (const question of this.#questions.values()) {
      const { take } = question;
      question.take = undefined;
      take?.(undefined);
    }
  }
}
