/**
 * Sends the whole state of a slot to one follower, in chunks, never more than a window of them unacknowledged.
 * A follower that can resume is first offered the digests of ranges, and gets only those that it wants.
 * Invariants: SnapshotBegin, chunks numbered from 0 without a gap, then SnapshotEnd; or SnapshotAbort, or silence
 * where the stream is gone. The source is closed whatever happens.
 */

import { assert } from "../../base/assert.ts";
import { messageOf, OperatingError } from "../../base/errors.ts";
import { cutIntoRanges, describeRange, sizeOfEntries } from "../../shard/copies/copy-ranges.ts";
import type { ReplicaLog, SnapshotSource } from "../../shard/replica/replica-log.ts";
import type { SnapshotCause, SnapshotEntry, SnapshotWants } from "../../wire/replication/snapshot.ts";
import type { Channel } from "../channel.ts";
import { logOutrunText } from "../core/copy-progress.ts";
import type { CopyThrottle } from "./copy-throttle.ts";

/** Bytes of one chunk: it is one frame, and stays below the 128 KiB from which each buffer is mapped anew (bin/pika). */
const CHUNK_BYTES = 96 * 1024;
/** Chunks on their way without an acknowledgement: as many as a node of 0.1.0 lets wait. */
const WINDOW_CHUNKS = 32;
/** One element of a collection may be far larger than a chunk. */
const WINDOW_BYTES = WINDOW_CHUNKS * CHUNK_BYTES;
/** Entries that are held here while their offers are unanswered. */
const OFFERED_BYTES = 16 * CHUNK_BYTES;
/** Comparing spares the network and the target's writes, but not the reading. So it runs at this multiple of the limit. */
const COMPARE_SPEEDUP = 8;

interface Offer {
  readonly ranges: readonly (readonly SnapshotEntry[])[];
  readonly sizeBytes: number;
  wants?: SnapshotWants;
}

export interface SnapshotTarget {
  readonly channel: Channel;
  readonly stream: number;
  readonly term: number;
  readonly cause: SnapshotCause;
  readonly canResume: boolean;
  /** The index that a snapshot must pass to be of use to the follower. */
  readonly lastIndex?: number;
  /** Given for a learner. */
  readonly throttle: CopyThrottle | undefined;
  /** Called when a learner's snapshot is aborted because the log behind it is gone. */
  readonly onOutrun?: () => void;
  /** Leaves out the ordered index and its state. */
  readonly skipsIndex?: boolean;
}

export class SnapshotSender {
  readonly #log: ReplicaLog;
  readonly #target: SnapshotTarget;
  #sentCount = 0;
  /** The bytes of each chunk that is not acknowledged. */
  readonly #untaken: number[] = [];
  readonly #offers: Offer[] = [];
  #entryCount = 0;
  #isCancelled = false;
  #wake: (() => void) | undefined;

  constructor(log: ReplicaLog, target: SnapshotTarget) {
    this.#log = log;
    this.#target = target;
  }

  /** The follower has taken so many chunks. False where it claims more than were sent. */
  acknowledged(chunkCount: number): boolean {
    if (chunkCount > this.#sentCount) return false;
    while (this.#untaken.length > this.#sentCount - chunkCount) this.#untaken.shift();
    this.wake();
    return true;
  }

  /** False where it answers no offer. */
  answered(wants: SnapshotWants): boolean {
    const offer = this.#offers.find((one) => one.wants === undefined);
    if (offer?.ranges.length !== wants.isWanted.length) return false;
    offer.wants = wants;
    this.wake();
    return true;
  }

  /** There may be room again. */
  wake(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }

  /** Nobody wants the snapshot any more. */
  cancel(): void {
    this.#isCancelled = true;
    this.wake();
  }

  /**
   * Sends it. Resolves with the index of the snapshot, or undefined where it was not sent to its end.
   * @param onPosition is given the snapshot's index as soon as it is known.
   */
  async run(onPosition: (index: number) => void): Promise<number | undefined> {
    if (!this.#isWanted()) return undefined;
    const { channel, stream } = this.#target;
    let source: SnapshotSource | undefined;
    try {
      source = await this.#log.openSnapshot(this.#target.lastIndex, this.#target.skipsIndex);
      onPosition(source.position.index);
      const isSent = await this.#send(source);
      return isSent ? source.position.index : undefined;
    } catch (error) {
      channel.send("snapshotAbort", stream, { text: messageOf(error) });
      return undefined;
    } finally {
      await source?.close();
    }
  }

  async #send(source: SnapshotSource): Promise<boolean> {
    const { channel, stream, term, cause } = this.#target;
    if (!this.#isWanted()) return false;
    const { position, nowMs, keyCount, expiringCount, sizeBytes, termEnds, databases } = source;
    channel.send("snapshotBegin", stream, {
      term,
      position,
      nowMs,
      keyCount,
      expiringCount,
      sizeBytes,
      termEnds,
      databases,
      cause,
    });
    if (this.#target.canResume) await this.#offer(source);
    for (let entries = await this.#read(source); entries.length > 0; entries = await this.#read(source)) {
      await this.#sendChunk(entries);
    }
    if (!this.#isWanted()) return false;
    // Installed, it would be replaced by a whole new one. Given up, it is resumed from, which is much faster.
    if (this.#target.throttle !== undefined && this.#log.firstIndex > position.index + 1) {
      this.#target.onOutrun?.();
      throw new OperatingError("LogOutrun", logOutrunText(true));
    }
    assert(this.#offers.length === 0, "a snapshot ends only after all its offers are served");
    channel.send("snapshotEnd", stream, { chunkCount: this.#sentCount, entryCount: this.#entryCount });
    return true;
  }

  /** The entries of about one chunk; none at the end, or when the snapshot is not wanted any more. */
  async #read(source: SnapshotSource): Promise<readonly SnapshotEntry[]> {
    const entries = this.#isWanted() ? await source.next(CHUNK_BYTES) : [];
    this.#entryCount += entries.length;
    return entries;
  }

  /** Offers ranges and sends the wanted ones, for as long as the follower has something to compare them with. */
  async #offer(source: SnapshotSource): Promise<void> {
    const offers = this.#offers;
    for (let hasMore = true; hasMore || offers.length > 0; ) {
      if (hasMore && offers.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) < OFFERED_BYTES) {
        hasMore = await this.#sendOffer(await this.#read(source));
        continue;
      }
      if (!(await this.#until(() => offers[0]?.wants !== undefined))) return;
      const { ranges, wants } = offers.shift() as Required<Offer>;
      hasMore &&= wants.hasMore;
      const entries = ranges.filter((_, at) => wants.isWanted[at]).flat();
      if (entries.length > 0) await this.#sendChunk(entries);
    }
  }

  /** False where there was nothing to offer. */
  async #sendOffer(entries: readonly SnapshotEntry[]): Promise<boolean> {
    const { channel, stream } = this.#target;
    const sizeBytes = sizeOfEntries(entries);
    await this.#pay(sizeBytes / COMPARE_SPEEDUP);
    if (entries.length === 0 || !(await this.#until(() => channel.hasBulkRoom))) return false;
    const ranges = cutIntoRanges(entries);
    this.#offers.push({ ranges, sizeBytes });
    channel.send("snapshotOffer", stream, { ranges: ranges.map(describeRange) });
    return true;
  }

  async #sendChunk(entries: readonly SnapshotEntry[]): Promise<void> {
    const { channel, stream } = this.#target;
    const untaken = this.#untaken;
    const hasRoom = () => untaken.length < WINDOW_CHUNKS && untaken.reduce((sum, one) => sum + one, 0) < WINDOW_BYTES;
    const sizeBytes = sizeOfEntries(entries);
    await this.#pay(sizeBytes);
    if (!(await this.#until(() => hasRoom() && channel.hasBulkRoom))) return;
    assert(untaken.length < WINDOW_CHUNKS, "at most a window of chunks is unacknowledged");
    untaken.push(sizeBytes);
    channel.send("snapshotChunk", stream, { number: this.#sentCount++, entries });
  }

  async #pay(sizeBytes: number): Promise<void> {
    const { throttle } = this.#target;
    if (throttle === undefined || sizeBytes === 0) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    throttle.enqueue(() => {
      resolve();
      return this.#isWanted() ? sizeBytes : 0;
    });
    await promise;
  }

  /** False when the snapshot is not wanted any more. */
  async #until(isReached: () => boolean): Promise<boolean> {
    while (this.#isWanted()) {
      if (isReached()) return true;
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#wake = resolve;
      await promise;
    }
    return false;
  }

  #isWanted(): boolean {
    return !this.#isCancelled && this.#target.channel.isOpen;
  }
}
