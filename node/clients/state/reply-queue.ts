/**
 * Keeps one connection's replies in order while some are pending. A command that replies later reserves a place in the queue, and
 * subsequent replies wait behind it. While no reply is pending, the queue is empty and replies go straight to the turn's buffer.
 */

import type { DependentBytes } from "../../calls/replies/dependencies.ts";
import { errorReply } from "../../calls/replies/refusals.ts";
import type { Reply, ReplyTaker } from "../../calls/replies/replies.ts";
import type { Lapse } from "../../calls/scheduling/turn.ts";
import { OUTPUT_LIMIT_TEXT } from "../../resp/reply.ts";
import { sizeOfPieces } from "../../wire/pieces.ts";
import { OVER_HARD_LIMIT } from "../connection/output-limits.ts";

/** `#places` is compacted once this many entries at its front have been sent. */
const COMPACT_AT = 4096;
/** Consecutive final replies share one place up to this size. So a limit on the queue's bytes also limits its places. */
const MERGED_BYTES = 1024;
const NO_BYTES = Buffer.alloc(0);
const OVER_LIMIT = errorReply(OUTPUT_LIMIT_TEXT);

/** The connection that owns a reply queue. It is notified when the first reply in the queue is ready. */
export interface ReplyQueueOwner {
  onHeadReady(): void;
  /**
   * Copies the first reply, `buf[start, end)`, to the output during this call.
   * Returns false and does nothing if that is not possible now.
   */
  takeHead(buf: Buffer, start: number, end: number): boolean;
  /** Called when `error` replaces `count` replies that the statistics have already counted, for example because the log write failed. */
  onRevoked(error: string, count: number): void;
  close(why: string): void;
}

/** An observer that is called when the pending reply to a command becomes available. */
export interface ReplyWatcher<Command> {
  /** `buf[start, end)` is the reply, or the first piece of a long reply. It is valid only during the call. */
  onReply(command: Command, buf: Buffer, start: number, end: number): void;
}

/** One reply's reserved place in a ReplyQueue. */
export class PendingReply implements ReplyTaker {
  /** The reply. Undefined until it is known and safe to send. */
  reply: Reply | undefined;
  /** Whether the client asked not to be answered (CLIENT REPLY). */
  isMuted = false;
  /** The number of calls that make up the reply. 0 for a final reply. */
  readonly callCount: number;
  readonly #queue: ReplyQueue;
  #watcher: ReplyWatcher<unknown> | undefined;
  #command: unknown;

  constructor(queue: ReplyQueue, callCount = 1) {
    this.callCount = callCount;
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

  /**
   * Like `answer`, but the caller may reuse `buf` afterwards. The reply goes straight to the output if possible, and is otherwise
   * copied into the queue.
   */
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
    // Release the command's arguments now, because the reply may stay queued for a long time.
    this.#watcher = undefined;
    this.#command = undefined;
    watcher.onReply(command, buf, start, end);
  }
}

interface Unlogged extends DependentBytes {
  readonly place: PendingReply;
}

export class ReplyQueue {
  /** The total number of replies that have left the queue. */
  leftCount = 0;
  /** The sum of `callCount` over the queue's places. The lane's send window limits it. */
  callCount = 0;
  onLeft: (() => void) | undefined;
  readonly #owner: ReplyQueueOwner;
  #places: (PendingReply | undefined)[] = [];
  #first = 0;
  #heldBytes = 0;
  /** Replies of this turn that are queued behind a pending reply. `settle` releases them once the turn is logged. */
  #unlogged: Unlogged[] = [];

  constructor(owner: ReplyQueueOwner) {
    this.#owner = owner;
  }

  get isEmpty(): boolean {
    return this.#first === this.#places.length;
  }

  get length(): number {
    return this.#places.length - this.#first;
  }

  /** The size of the finished replies that are waiting behind an earlier reply, or for the other parts of their command. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Whether no reply comes before this one. */
  isHead(place: PendingReply): boolean {
    return this.#places[this.#first] === place;
  }

  /** The newest entry of the queue. */
  get last(): PendingReply | undefined {
    return this.#places.at(-1);
  }

  /** Reserves a place at the end of the queue. */
  add(callCount = 1): PendingReply {
    const place = new PendingReply(this, callCount);
    this.#places.push(place);
    this.callCount += callCount;
    return place;
  }

  /** Queues a copy of a reply that depends on no call and no log write, such as PONG or QUEUED. */
  addFinal(bytes: Buffer): void {
    const { last } = this;
    const before = last?.callCount === 0 ? last.reply?.[0] : undefined;
    if (last === undefined || before === undefined || before.length + bytes.length > MERGED_BYTES) {
      this.add(0).answer([Buffer.from(bytes)]);
      return;
    }
    last.reply = [Buffer.concat([before, bytes])];
    this.#heldBytes += bytes.length;
  }

  /** Accounts for the replies to a command's parts, which are held elsewhere until they are joined. */
  noteHeld(changeBytes: number): void {
    this.#heldBytes += changeBytes;
  }

  get hasUnlogged(): boolean {
    return this.#unlogged.length > 0;
  }

  /** Queues a known reply that may be sent only once this turn is logged. */
  addUnlogged({ bytes, dependency, count }: DependentBytes): void {
    this.#unlogged.push({ place: this.add(), bytes, dependency, count });
    this.#heldBytes += bytes.length;
  }

  /** Like `addUnlogged`, but inserts at the front. For replies that were taken back from the output just before sending. */
  putBack(replies: readonly DependentBytes[]): void {
    if (replies.length === 0) return;
    const unlogged = replies.map(({ bytes, dependency, count }) => ({
      place: new PendingReply(this),
      bytes,
      dependency,
      count,
    }));
    for (const { bytes } of replies) this.#heldBytes += bytes.length;
    this.#unlogged = [...unlogged, ...this.#unlogged];
    this.#places = [...unlogged.map(({ place }) => place), ...this.#places.slice(this.#first)];
    this.#first = 0;
    this.leftCount -= unlogged.length;
    this.callCount += unlogged.length;
  }

  /** Releases this turn's replies once the turn is logged. If `error` is set, the turn was undone and the error replaces them. */
  settle(error: string | undefined, lapse?: Lapse): void {
    const unlogged = this.#unlogged;
    this.#unlogged = [];
    for (const one of unlogged) {
      if (lapse === undefined) this.#settleOne(one, error);
      else lapse.gate.hold(one.dependency, (later) => this.#settleOne(one, later));
    }
  }

  #settleOne({ place, bytes, count }: Unlogged, error: string | undefined): void {
    this.#heldBytes -= bytes.length;
    if (error !== undefined) this.#owner.onRevoked(error, count);
    place.answer(error === undefined ? [bytes] : new Array(count).fill(errorReply(error)));
  }

  /**
   * Passes a reply straight to the connection, without storing it in `place`.
   * Returns false and does nothing if an earlier reply is pending, the reply is muted, or the connection cannot take it now.
   */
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

  /** Removes and returns the oldest entry if its reply is ready. Otherwise returns undefined. */
  takeReady(): PendingReply | undefined {
    const head = this.#places[this.#first];
    if (head?.reply === undefined) return undefined;
    this.#heldBytes -= sizeOfPieces(head.reply);
    this.#dropHead();
    return head;
  }

  #dropHead(): void {
    this.callCount -= (this.#places[this.#first] as PendingReply).callCount;
    // Clear the entry so that its reply can be garbage-collected now.
    // The array may not be replaced for long, because a busy client's queue never becomes empty.
    this.#places[this.#first++] = undefined;
    this.leftCount++;
    this.onLeft?.();
    if (this.isEmpty || this.#first >= COMPACT_AT) {
      this.#places = this.isEmpty ? [] : this.#places.slice(this.#first);
      this.#first = 0;
    }
  }
}
