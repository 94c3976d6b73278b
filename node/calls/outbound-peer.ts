/**
 * One peer as the bus sends to it, on the link that this node dialled.
 *
 * Invariants
 * 1. Messages arrive in their order and without gaps. Once one had to be dropped all are, until the peer has caught up
 *    and is greeted again.
 * 2. Each question is settled once: by its answer, or without one when the peer is missed or its link ends.
 */

import type { PeerLink } from "../peers/peer-link.ts";
import { protocolError } from "../wire/protocol-error.ts";

/** After so many bytes a message asks for an answer, by which the sender learns how far the peer is. */
const CONFIRM_EVERY_BYTES = 256 * 1024;
/** With more unconfirmed bytes than this, senders that can wait do so. */
const WINDOW_BYTES = 2 * 1024 * 1024;
/**
 * With more than this behind the message that has filled the window, all messages are dropped. It is more than the shares of
 * all tables' publications (clients/pubsub/remote-delivery.ts), and less than a link queues, so that forwards keep their room.
 */
const MAX_UNCONFIRMED_BYTES = 48 * 1024 * 1024;
/** Counted for each message beside its payload: its frame, and the record of its question. */
const MESSAGE_BYTES = 64;
const MAX_ID = 2 ** 30 - 1;

export type BusLink = Pick<PeerLink, "peer" | "version" | "queuedBytes" | "close" | "send" | "flush">;
/** Gets the answer, or undefined where the peer is not waited for. */
export type TakeAnswer = (answer: Buffer | undefined) => void;

interface Question {
  /** All that was sent up to this message, which its answer confirms. */
  readonly sentBytes: number;
  take: TakeAnswer | undefined;
}

export class OutboundPeer {
  readonly link: BusLink;
  /** A message was dropped since the last greeting. */
  hasGap = false;
  /** A greeting is as large as the state that it carries, and must not make a gap. */
  isGreeting = false;
  readonly #questions = new Map<number, Question>();
  #lastId = 0;
  #sentBytes = 0;
  #askedBytes = 0;
  #confirmedBytes = 0;
  /** All that was sent up to the last message that found the window open. One message may be larger than the limit. */
  #admittedBytes = 0;
  #silentMs = 0;
  #isMissed = false;

  constructor(link: BusLink) {
    this.link = link;
  }

  /** False while it lives and is behind. */
  get hasRoom(): boolean {
    return this.#isMissed || this.#isWindowOpen;
  }

  get #isWindowOpen(): boolean {
    return this.#sentBytes - this.#confirmedBytes <= WINDOW_BYTES;
  }

  get isCaughtUp(): boolean {
    return this.#questions.size === 0;
  }

  /** False where the message was dropped. `take` may be called before this returns. */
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

  /** @throws OperatingError PeerProtocolError for an answer to no question. */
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

  /** Rounds are counted instead of the clock's time, because a node that stood still has had no chance to hear. */
  noteRound(roundMs: number, detectionMs: number): void {
    if (this.isCaughtUp || this.#isMissed) return;
    this.#silentMs += roundMs;
    if (this.#silentMs >= detectionMs) this.giveUp();
  }

  /** Nobody waits for the peer until it is heard again. */
  giveUp(): void {
    this.#isMissed = true;
    for (const question of this.#questions.values()) {
      const { take } = question;
      question.take = undefined;
      take?.(undefined);
    }
  }
}
