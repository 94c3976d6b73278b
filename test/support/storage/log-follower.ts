/** A model of a leader's replication streams to one follower. They read a real binlog, and share a link of limited bandwidth. */

import assert from "node:assert/strict";
import { Prng } from "../../../node/base/prng.ts";
import type { Binlog } from "../../../node/binlog/binlog.ts";
import type { SlotLog } from "../../../node/binlog/log-index.ts";

const MESSAGE_BYTES = 128 * 1024;

export interface ModelStream {
  readonly log: SlotLog;
  next: number;
  isLoading: boolean;
  /** While true, the stream reads no entries, as if its follower had stopped acknowledging. */
  isBlocked: boolean;
  /** Whether the stream's next entry has been deleted from the log. */
  isGone: boolean;
  /** The CRC of each entry that the stream has read. */
  readonly crcs: number[];
}

export interface FollowerOptions {
  /** Which ready stream sends next: the first in the list (`opening`), each in turn (`rotation`), or a random one. */
  readonly order?: "opening" | "rotation" | "random";
  readonly bytesPerMs?: number;
  readonly messageBytes?: number;
  readonly from?: (log: SlotLog) => number;
  readonly slots?: (log: SlotLog) => boolean;
}

export class LogFollower {
  readonly streams: ModelStream[];
  readonly #log: Binlog;
  readonly #options: FollowerOptions;
  readonly #prng = new Prng(1);
  #roomBytes = MESSAGE_BYTES;
  #turn = 0;

  constructor(log: Binlog, options: FollowerOptions = {}) {
    const { from = () => 1, slots = () => true } = options;
    this.#log = log;
    this.#options = options;
    this.streams = [...log.index.slots()]
      .filter((slot) => slot.index > 0 && slots(slot))
      .map((slot) => ({ log: slot, next: from(slot), isLoading: false, isBlocked: false, isGone: false, crcs: [] }));
  }

  /** Whether every stream that is not blocked has reached its end. */
  get isDone(): boolean {
    return !this.streams.some(hasMore);
  }

  /** Adds the bandwidth of `elapsedMs` to the link's budget, and sends as much as the budget allows. */
  tick(elapsedMs: number): void {
    const { bytesPerMs = 1e9 } = this.#options;
    this.#roomBytes = Math.min(this.#roomBytes, MESSAGE_BYTES) + bytesPerMs * elapsedMs;
    this.#pump();
  }

  #pump(): void {
    const { order = "rotation" } = this.#options;
    while (this.#roomBytes > 0) {
      const start = { opening: 0, rotation: this.#turn, random: this.#prng.nextBelow(this.streams.length) }[order];
      const canSend = (stream: ModelStream) => hasMore(stream) && !stream.isLoading;
      const later = this.streams.findIndex((stream, at) => at >= start && canSend(stream));
      const at = later >= 0 ? later : this.streams.findIndex(canSend);
      if (at < 0) return;
      this.#turn = at + 1;
      this.#send(this.streams[at] as ModelStream);
    }
  }

  #send(stream: ModelStream): void {
    const { messageBytes = MESSAGE_BYTES } = this.#options;
    let sizeBytes = 0;
    const onLoading = (loaded: Promise<void>): void => {
      stream.isLoading = true;
      void loaded.then(() => {
        stream.isLoading = false;
        this.#pump();
      });
    };
    const span = { from: stream.next, to: stream.log.index, wait: { reader: this, onLoading } };
    stream.isGone = !this.#log.reader.read(stream.log, span, ({ index, crc, start, end }) => {
      assert.equal(index, stream.next++);
      stream.crcs.push(crc);
      sizeBytes += end - start;
      return sizeBytes < messageBytes;
    });
    this.#roomBytes -= sizeBytes;
  }
}

function hasMore({ next, log, isBlocked, isGone }: ModelStream): boolean {
  return next <= log.index && !isBlocked && !isGone;
}
