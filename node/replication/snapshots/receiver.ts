/**
 * Receives one snapshot. It writes the chunks in order, and finally switches the slot to the snapshot atomically.
 * To resume an interrupted copy, the sender first sends digests of key ranges (offers).
 * The receiver answers which ranges it still needs.
 *
 * Invariants
 * - No part of the snapshot is visible until it is complete.
 * - A cancelled copy keeps its data, so that the next copy can resume. A copy that fails on this node discards its data.
 * - The queue is bounded, because the sender limits the chunks and offers that this receiver has not answered yet.
 */

import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import { messageOf, OperatingError } from "../../base/errors.ts";
import { estimateCompressedShare } from "../../shard/copies/compressed-share.ts";
import { sizeOfEntries } from "../../shard/copies/copy-ranges.ts";
import { WRITE_BYTES } from "../../shard/copies/incoming-copy.ts";
import type { RangeComparison, ReplicaLog, SnapshotSink } from "../../shard/replica/replica-log.ts";
import type {
  SnapshotBegin,
  SnapshotChunk,
  SnapshotEnd,
  SnapshotEntry,
  SnapshotOffer,
} from "../../wire/replication/snapshot.ts";

/** The most queued chunks and offers. It exceeds the sender's windows, so only a faulty sender reaches it. */
const MAX_WAITING = 64;
/**
 * How long to wait for more chunks before writing a partial batch. Without the wait,
 * a throttled copy would sync the disk for each chunk.
 */
const GATHER_MS = 25;

export interface SnapshotReceiverDeps {
  readonly clock: Clock;
  /** Returns the reason why `sizeBytes` more bytes must not be written, or undefined. */
  refuse(sizeBytes: number): string | undefined;
  onCopied(sizeBytes: number): void;
  onCompared(comparison: RangeComparison): void;
  /** Called after each write, with the total number of chunks written. */
  onTaken(chunkCount: number): void;
  /** Called when the snapshot has become the slot's state, even if the receiver was cancelled meanwhile. */
  onCommitted(): void;
  /** Called after `onCommitted`, unless the receiver was cancelled. */
  onInstalled(): void;
  /** Called when the snapshot could not be installed. */
  onFailed(reason: string): void;
}

export class SnapshotReceiver {
  readonly #log: ReplicaLog;
  readonly #begin: SnapshotBegin;
  readonly #deps: SnapshotReceiverDeps;
  readonly #cancelled = new AbortController();
  readonly #waiting: (SnapshotChunk | SnapshotOffer)[] = [];
  #end: SnapshotEnd | undefined;
  #receivedCount = 0;
  #writtenCount = 0;
  #entryCount = 0;
  #isOver = false;
  #wake: (() => void) | undefined;

  constructor(log: ReplicaLog, begin: SnapshotBegin, deps: SnapshotReceiverDeps) {
    this.#log = log;
    this.#begin = begin;
    this.#deps = deps;
  }

  /** Queues a chunk. Returns false if it is out of order or the queue is full. */
  chunk(chunk: SnapshotChunk): boolean {
    if (chunk.number !== this.#receivedCount || this.#waiting.length >= MAX_WAITING) return false;
    this.#receivedCount++;
    this.#waiting.push(chunk);
    this.#goOn();
    return true;
  }

  /** Queues an offer. Returns false if the queue is full. */
  offer(offer: SnapshotOffer): boolean {
    if (this.#waiting.length >= MAX_WAITING) return false;
    this.#waiting.push(offer);
    this.#goOn();
    return true;
  }

  /** Records the end of the snapshot. Returns false if chunks are missing. */
  end(end: SnapshotEnd): boolean {
    if (end.chunkCount !== this.#receivedCount) return false;
    this.#end = end;
    this.#goOn();
    return true;
  }

  /** Stops receiving the snapshot. `onFailed` is not called. */
  cancel(): void {
    this.#cancelled.abort();
    this.#isOver = true;
    this.#goOn();
  }

  /** Receives the snapshot. Resolves when it is installed, has failed or was cancelled, and all its work has stopped. */
  async run(): Promise<void> {
    const { signal } = this.#cancelled;
    let sink: SnapshotSink | undefined;
    let failure: string | undefined;
    try {
      // Skip the check for disk space in a resumed copy, because it is not known yet how much data is missing.
      const isDoubtful = !this.#log.hasPartialCopy && this.#deps.refuse(this.#begin.sizeBytes) !== undefined;
      if (isDoubtful) await this.#checkCompressedRoom(signal);
      sink = await this.#log.installSnapshot(this.#begin, signal);
      await this.#takeAll(sink);
      signal.throwIfAborted();
      assert(this.#writtenCount === this.#receivedCount, "a snapshot is installed only with all its chunks");
      await sink.commit();
      sink = undefined;
      this.#deps.onCommitted();
    } catch (error) {
      if (error !== signal.reason) failure = messageOf(error);
    }
    try {
      await (failure === undefined ? sink?.suspend() : sink?.abort());
    } catch (error) {
      failure ??= messageOf(error);
    }
    if (this.#isOver) return;
    this.#isOver = true;
    if (failure === undefined) this.#deps.onInstalled();
    else this.#deps.onFailed(failure);
  }

  /** Processes chunks and offers until the snapshot ends or is cancelled. */
  async #takeAll(sink: SnapshotSink): Promise<void> {
    while (!this.#isOver) {
      if (this.#waiting.length > 0) await this.#takeWaiting(sink);
      else if (this.#end === undefined) await this.#untilWoken();
      else if (this.#end.entryCount === this.#entryCount) return;
      else throw new OperatingError("SnapshotRefused", "the snapshot lacks entries");
    }
  }

  async #takeWaiting(sink: SnapshotSink): Promise<void> {
    const chunks: SnapshotChunk[] = [];
    let sizeBytes = 0;
    let mayWait = true;
    const timer = this.#deps.clock.after(GATHER_MS, () => {
      mayWait = false;
      this.#goOn();
    });
    while (sizeBytes < WRITE_BYTES && !this.#isOver) {
      const next = this.#waiting.shift();
      if (next === undefined) {
        if (!mayWait || this.#end !== undefined) break;
        await this.#untilWoken();
      } else if ("ranges" in next) {
        const comparison = await sink.compare(next.ranges);
        this.#entryCount += comparison.keptCount;
        if (!this.#isOver) this.#deps.onCompared(comparison);
      } else {
        chunks.push(next);
        sizeBytes += next.entries.sizeBytes ?? sizeOfEntries(next.entries);
      }
    }
    timer.cancel();
    if (chunks.length === 0) return;
    this.#checkRoom(sizeBytes);
    const chunkCount = chunks.length;
    for (const { entries } of chunks) this.#entryCount += entries.length;
    await sink.write(takeEntries(chunks));
    this.#writtenCount += chunkCount;
    this.#deps.onCopied(sizeBytes);
    if (!this.#isOver) this.#deps.onTaken(this.#writtenCount);
  }

  /**
   * Checks the disk space for the snapshot's compressed size. The announced size is uncompressed, so the ratio is estimated from
   * the first chunk.
   */
  async #checkCompressedRoom(signal: AbortSignal): Promise<void> {
    while (this.#waiting.length === 0 && this.#end === undefined && !this.#isOver) await this.#untilWoken();
    signal.throwIfAborted();
    const [first] = this.#waiting;
    const share = first && "entries" in first ? estimateCompressedShare(first.entries) : 1;
    this.#checkRoom(share * this.#begin.sizeBytes);
  }

  #checkRoom(sizeBytes: number): void {
    const refusal = this.#deps.refuse(sizeBytes);
    if (refusal !== undefined) throw new OperatingError("SnapshotRefused", refusal);
  }

  #untilWoken(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #goOn(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }
}

/** Yields the chunks' entries and empties `chunks`, so that their frames can be garbage collected during the disk write. */
function* takeEntries(chunks: SnapshotChunk[]): Iterable<SnapshotEntry> {
  for (let chunk = chunks.shift(); chunk !== undefined; chunk = chunks.shift()) yield* chunk.entries;
}
