/**
 * The order of replies of one connection while some are not known yet. A command whose reply comes later takes a
 * place; what is replied after it waits behind it. While nothing is waited for, the queue is empty and replies
 * go straight to the turn's buffer.
 */

import type { DependentBytes } from "../../calls/replies/dependencies.ts";
import { errorReply } from "../../calls/replies/refusals.ts";
import type { Reply, ReplyTaker } from "../../calls/replies/replies.ts";
import type { Lapse } from "../../calls/scheduling/turn.ts";
import { OUTPUT_LIMIT_TEXT } from "../../resp/reply.ts";
import { sizeOfPieces } from "../../wire/pieces.ts";
import { OVER_HARD_LIMIT } from "../connection/output-limits.ts";

/** Places of replies that have left are given back once there are so many. */
const COMPACT_AT = 4096;
const NO_BYTES = Buffer.alloc(0);
const OVER_LIMIT = errorReply(OUTPUT_LIMIT_TEXT);

/** Notified when the reply at the head is there. */
export interface ReplyQueueOwner {
  onHeadReady(): void;
  /** Takes the head's reply `buf[start, end)` in this call; false, with nothing done, where it cannot now. */
  takeHead(buf: Buffer, start: number, end: number): boolean;
  /** A reply that was already counted has been replaced by this error. */
  onRevoked(error: string): void;
  close(why: string): void;
}

/** Notified of the replies to commands when they are known. */
export interface ReplyWatcher<Command> {
  /** `buf[start, end)` is the reply, or the beginning of a long one. It is to be read in this call. */
  onReply(command: Command, buf: Buffer, start: number, end: number): void;
}

/** The place of one reply. */
export class PendingReply implements ReplyTaker {
  /** Once it is known and safe to send. */
  reply: Reply | undefined;
  /** Whether the client asked not to be answered (CLIENT REPLY). */
  isMuted = false;
  readonly #queue: ReplyQueue;
  #watcher: ReplyWatcher<unknown> | undefined;
  #command: unknown;

  constructor(queue: ReplyQueue) {
    this.#queue = queue;
  }

  /** Notifies `watcher` of the reply to `command` when it comes. */
  watch<Command>(watcher: ReplyWatcher<Command>, command: Command): void {
    this.#watcher = watcher as ReplyWatcher<unknown>;
    this.#command = command;
  }

  answer(reply: Reply): void {
    const [first = NO_BYTES] = reply;
    this.#notify(first, 0, first.length);
    this.reply = reply;
    this.#queue.onAnswered(this);
  }

  /** As `answer`, with a reply that lies in memory of others: copied only where it has to wait. */
  answerRange(buf: Buffer, start: number, end: number): void {
    this.#notify(buf, start, end);
    if (!this.#queue.handOver(this, buf, start, end)) this.answer([Buffer.from(buf.subarray(start, end))]);
  }

  hangUp(why: string): void {
    this.#queue.hangUp(why);
  }

  #notify(buf: Buffer, start: number, end: number): void {
    if (end - start === OVER_LIMIT.length && OVER_LIMIT.compare(buf, start, end) === 0) this.hangUp(OVER_HARD_LIMIT);
    const watcher = this.#watcher;
    if (watcher === undefined) return;
    const command = this.#command;
    // A reply may wait here for long: the command's arguments need not.
    this.#watcher = undefined;
    this.#command = undefined;
    watcher.onReply(command, buf, start, end);
  }
}

export class ReplyQueue {
  /** How many places have left so far. */
  leftCount = 0;
  onLeft: (() => void) | undefined;
  readonly #owner: ReplyQueueOwner;
  #places: (PendingReply | undefined)[] = [];
  #first = 0;
  #heldBytes = 0;
  /** Replies that were made in this turn behind one that is not known yet. */
  #unlogged: (DependentBytes & { readonly place: PendingReply })[] = [];

  constructor(owner: ReplyQueueOwner) {
    this.#owner = owner;
  }

  get isEmpty(): boolean {
    return this.#first === this.#places.length;
  }

  get length(): number {
    return this.#places.length - this.#first;
  }

  /** Bytes of replies that wait for one before them. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Whether no reply comes before this one. */
  isHead(place: PendingReply): boolean {
    return this.#places[this.#first] === place;
  }

  /** The place that was added last. */
  get last(): PendingReply | undefined {
    return this.#places.at(-1);
  }

  /** Takes the next place. */
  add(): PendingReply {
    const place = new PendingReply(this);
    this.#places.push(place);
    return place;
  }

  get hasUnlogged(): boolean {
    return this.#unlogged.length > 0;
  }

  /** Takes the next place for a reply that is known, and is safe once this turn is in the log. */
  addUnlogged({ bytes, dependency }: DependentBytes): void {
    this.#unlogged.push({ place: this.add(), bytes, dependency });
    this.#heldBytes += bytes.length;
  }

  /** As `addUnlogged`, for replies that were about to leave and so come before all others. */
  putBack(replies: readonly DependentBytes[]): void {
    const unlogged = replies.map((one) => ({ ...one, place: new PendingReply(this) }));
    for (const { bytes } of replies) this.#heldBytes += bytes.length;
    this.#unlogged = [...unlogged, ...this.#unlogged];
    this.#places = [...unlogged.map(({ place }) => place), ...this.#places.slice(this.#first)];
    this.#first = 0;
    this.leftCount -= unlogged.length;
  }

  /** The turn is in the log, or was undone with this error. */
  settle(error: string | undefined, lapse?: Lapse): void {
    const unlogged = this.#unlogged;
    this.#unlogged = [];
    for (const { place, bytes, dependency } of unlogged) {
      if (lapse === undefined) this.#settleOne(place, bytes, error);
      else lapse.gate.hold(dependency, (later) => this.#settleOne(place, bytes, later));
    }
  }

  #settleOne(place: PendingReply, bytes: Buffer, error: string | undefined): void {
    this.#heldBytes -= bytes.length;
    if (error !== undefined) this.#owner.onRevoked(error);
    place.answer([error === undefined ? bytes : errorReply(error)]);
  }

  /** Gives the reply of `place` to the owner at once, if nothing is before it and the owner can take it. */
  handOver(place: PendingReply, buf: Buffer, start: number, end: number): boolean {
    if (!this.isHead(place) || place.isMuted || !this.#owner.takeHead(buf, start, end)) return false;
    this.#dropHead();
    if (this.isEmpty || this.#places[this.#first]?.reply !== undefined) this.#owner.onHeadReady();
    return true;
  }

  hangUp(why: string): void {
    this.#owner.close(why);
  }

  onAnswered(place: PendingReply): void {
    this.#heldBytes += sizeOfPieces(place.reply ?? []);
    if (this.isHead(place)) this.#owner.onHeadReady();
  }

  /** Takes the head if its bytes are known. */
  takeReady(): PendingReply | undefined {
    const head = this.#places[this.#first];
    if (head?.reply === undefined) return undefined;
    this.#heldBytes -= sizeOfPieces(head.reply);
    this.#dropHead();
    return head;
  }

  #dropHead(): void {
    // A client that always has a command on its way never empties the queue, which must not keep what was sent.
    this.#places[this.#first++] = undefined;
    this.leftCount++;
    this.onLeft?.();
    if (this.isEmpty || this.#first >= COMPACT_AT) {
      this.#places = this.isEmpty ? [] : this.#places.slice(this.#first);
      this.#first = 0;
    }
  }
}
