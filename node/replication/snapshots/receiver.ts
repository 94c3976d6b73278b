/**
 * Takes one snapshot in: offers are answered and chunks written in their order, and the switch is made at the end, in one step.
 * Invariants: it is complete, or nothing of it is ever seen. What was written is kept for the next copy if this one is
 * cancelled, and discarded if it fails here. What waits is bounded by the sender's window, which answers open.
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

/** Chunks and offers that may wait here: the sender's windows and some to spare; more is a broken sender. */
const MAX_WAITING = 64;
/** Chunks that do not fill a write wait this long for more. A throttled copy would else sync the disk for each chunk. */
const GATHER_MS = 25;

export interface SnapshotReceiverDeps {
  readonly clock: Clock;
  /** Why so many more bytes may not be written; undefined if they may. */
  refuse(sizeBytes: number): string | undefined;
  onCopied(sizeBytes: number): void;
  onCompared(comparison: RangeComparison): void;
  /** So many chunks are written. */
  onTaken(chunkCount: number): void;
  /** The slot's state is the snapshot now, also where it was cancelled meanwhile. */
  onCommitted(): void;
  /** The same, and the stream waits for it. */
  onInstalled(): void;
  /** It came to nothing. */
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

  /** False where the chunk is not the next one, or too many wait. */
  chunk(chunk: SnapshotChunk): boolean {
    if (chunk.number !== this.#receivedCount || this.#waiting.length >= MAX_WAITING) return false;
    this.#receivedCount++;
    this.#waiting.push(chunk);
    this.#goOn();
    return true;
  }

  /** False where too many wait. */
  offer(offer: SnapshotOffer): boolean {
    if (this.#waiting.length >= MAX_WAITING) return false;
    this.#waiting.push(offer);
    this.#goOn();
    return true;
  }

  /** False where chunks are missing. */
  end(end: SnapshotEnd): boolean {
    if (end.chunkCount !== this.#receivedCount) return false;
    this.#end = end;
    this.#goOn();
    return true;
  }

  /** Takes no more; `onFailed` is not called. */
  cancel(): void {
    this.#cancelled.abort();
    this.#isOver = true;
    this.#goOn();
  }

  /** Resolves when it is installed, failed or cancelled, and nothing of it runs any more. */
  async run(): Promise<void> {
    const { signal } = this.#cancelled;
    let sink: SnapshotSink | undefined;
    let failure: string | undefined;
    try {
      // How much a resumed copy lacks is not known yet.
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

  /** Works off what comes, until the end was reported or it is cancelled. */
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

  /** The announced size is uncompressed. The first chunk shows how much of it the disk needs. */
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

/** Empties `chunks` on the way, so that their frames are garbage while the disk is waited for. */
function* takeEntries(chunks: SnapshotChunk[]): Iterable<SnapshotEntry> {
  for (let chunk = chunks.shift(); chunk !== undefined; chunk = chunks.shift()) yield* chunk.entries;
}
