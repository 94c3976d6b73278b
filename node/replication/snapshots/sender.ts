/**
 * Sends a slot's snapshot to one follower in chunks. At most one window of chunks is unacknowledged.
 * A follower that can resume is first offered the digests of ranges, and gets only the ranges that it asks for.
 *
 * Invariants
 * - The follower gets SnapshotBegin, chunks numbered from 0 without a gap, and SnapshotEnd.
 * - A failed snapshot ends with SnapshotAbort, or with no message if the stream is gone.
 * - The snapshot's source is always closed.
 */

import { assert } from "../../base/assert.ts";
import { messageOf, OperatingError } from "../../base/errors.ts";
import { cutIntoRanges, describeRange, sizeOfEntries } from "../../shard/copies/copy-ranges.ts";
import type { ReplicaLog, SnapshotSource } from "../../shard/replica/replica-log.ts";
import type { SnapshotCause, SnapshotEntry, SnapshotWants } from "../../wire/replication/snapshot.ts";
import { logOutrunText } from "../core/copy-progress.ts";
import type { TableOutlet } from "../table-outlet.ts";
import type { CopyThrottle } from "./copy-throttle.ts";

/**
 * The size of a chunk. It fits in one frame of the peer protocol.
 * It also stays below 128 KiB, because the allocator maps each larger buffer separately (see bin/pika).
 */
const CHUNK_BYTES = 96 * 1024;
/** The most unacknowledged chunks. The receiver must be able to queue them all. */
const WINDOW_CHUNKS = 32;
/** The window is also limited in bytes, because one element of a collection may be far larger than `CHUNK_BYTES`. */
const WINDOW_BYTES = WINDOW_CHUNKS * CHUNK_BYTES;
/** The most bytes of entries that are kept in memory while their offers are unanswered. */
const OFFERED_BYTES = 16 * CHUNK_BYTES;
/**
 * When a copy resumes, data that are only compared by digest may be read this many times faster than the bandwidth limit.
 * A comparison still reads the disk, but it neither transfers the data nor writes them on the follower.
 */
const COMPARE_SPEEDUP = 8;

interface Offer {
  readonly ranges: readonly (readonly SnapshotEntry[])[];
  readonly sizeBytes: number;
  wants?: SnapshotWants;
}

export interface SnapshotTarget {
  readonly outlet: TableOutlet;
  readonly stream: number;
  readonly term: number;
  readonly cause: SnapshotCause;
  readonly canResume: boolean;
  /** The snapshot's log index must be above this one. An older snapshot would not advance the follower. */
  readonly lastIndex?: number;
  /** Limits the bandwidth. Set only if the follower is a learner. */
  readonly throttle: CopyThrottle | undefined;
  /** Called when a learner's snapshot is aborted because the log entries after it have been deleted. */
  readonly onOutrun?: () => void;
  /** If true, the snapshot leaves out the slot's ordered index and that index's state. Base copies use this. */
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

  /** Records that the follower has written `chunkCount` chunks. Returns false if that is more than were sent. */
  acknowledged(chunkCount: number): boolean {
    if (chunkCount > this.#sentCount) return false;
    while (this.#untaken.length > this.#sentCount - chunkCount) this.#untaken.shift();
    this.#resume();
    return true;
  }

  /** Records the follower's answer to the oldest unanswered offer. Returns false if it matches no such offer. */
  answered(wants: SnapshotWants): boolean {
    const offer = this.#offers.find((one) => one.wants === undefined);
    if (offer?.ranges.length !== wants.isWanted.length) return false;
    offer.wants = wants;
    this.#resume();
    return true;
  }

  /** Makes `#until` check its condition again. */
  #resume(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }

  /** Stops sending the snapshot. */
  cancel(): void {
    this.#isCancelled = true;
    this.#resume();
  }

  /**
   * Sends the snapshot. Resolves with its log index, or with undefined if it was not sent completely.
   * @param onPosition is given the snapshot's index as soon as it is known.
   */
  async run(onPosition: (index: number) => void): Promise<number | undefined> {
    if (!this.#isWanted()) return undefined;
    const { outlet, stream } = this.#target;
    let source: SnapshotSource | undefined;
    try {
      source = await this.#log.openSnapshot(this.#target.lastIndex, this.#target.skipsIndex);
      onPosition(source.position.index);
      const isSent = await this.#send(source);
      return isSent ? source.position.index : undefined;
    } catch (error) {
      outlet.send("snapshotAbort", stream, { text: messageOf(error) });
      return undefined;
    } finally {
      await source?.close();
    }
  }

  async #send(source: SnapshotSource): Promise<boolean> {
    const { outlet, stream, term, cause } = this.#target;
    if (!this.#isWanted()) return false;
    const { position, nowMs, keyCount, expiringCount, sizeBytes, termEnds, databases } = source;
    outlet.send("snapshotBegin", stream, {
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
    // The log after the snapshot is gone, so the learner will need another snapshot.
    // Abort this one, because an aborted copy can be resumed, while an installed one must be replaced in full.
    if (this.#target.throttle !== undefined && this.#log.firstIndex > position.index + 1) {
      this.#target.onOutrun?.();
      throw new OperatingError("LogOutrun", logOutrunText(true));
    }
    assert(this.#offers.length === 0, "a snapshot ends only after all its offers are served");
    outlet.send("snapshotEnd", stream, { chunkCount: this.#sentCount, entryCount: this.#entryCount });
    return true;
  }

  /**
   * Reads about one chunk of entries. Returns an empty array at the end of the snapshot,
   * or if the transfer was cancelled or its link has closed.
   */
  async #read(source: SnapshotSource): Promise<readonly SnapshotEntry[]> {
    const entries = this.#isWanted() ? await source.next(CHUNK_BYTES) : [];
    this.#entryCount += entries.length;
    return entries;
  }

  /**
   * Resumes an interrupted copy: sends digests of key ranges, and then only the ranges that the follower asks for.
   * It returns when the follower's partial copy or the snapshot has no more data to compare.
   */
  async #offer(source: SnapshotSource): Promise<void> {
    const offers = this.#offers;
    for (let hasMore = true; hasMore || offers.length > 0;) {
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

  /**
   * Splits the entries into ranges, and sends their digests for the follower to compare with its partial copy.
   * Returns false if there are no entries or the snapshot was cancelled.
   */
  async #sendOffer(entries: readonly SnapshotEntry[]): Promise<boolean> {
    const { outlet, stream } = this.#target;
    const sizeBytes = sizeOfEntries(entries);
    await this.#pay(sizeBytes / COMPARE_SPEEDUP);
    if (entries.length === 0) return false;
    const ranges = cutIntoRanges(entries);
    const message = { ranges: ranges.map(describeRange) };
    return this.#inTurn(() => {
      this.#offers.push({ ranges, sizeBytes });
      outlet.send("snapshotOffer", stream, message);
    });
  }

  async #sendChunk(entries: readonly SnapshotEntry[]): Promise<void> {
    const { outlet, stream } = this.#target;
    const untaken = this.#untaken;
    const hasRoom = () => untaken.length < WINDOW_CHUNKS && untaken.reduce((sum, one) => sum + one, 0) < WINDOW_BYTES;
    const sizeBytes = sizeOfEntries(entries);
    await this.#pay(sizeBytes);
    if (!(await this.#until(hasRoom))) return;
    await this.#inTurn(() => {
      assert(untaken.length < WINDOW_CHUNKS, "at most a window of chunks is unacknowledged");
      untaken.push(sizeBytes);
      outlet.send("snapshotChunk", stream, { number: this.#sentCount++, entries });
    });
  }

  /** Calls `send` in this slot's turn on the link. Returns false if the snapshot is cancelled or its link closes first. */
  async #inTurn(send: () => void): Promise<boolean> {
    const { outlet } = this.#target;
    let isSent = false;
    const turn = (): void => {
      if (!this.#isWanted()) return;
      send();
      isSent = true;
      this.#resume();
    };
    if (outlet.isFree) turn();
    else outlet.wait(turn);
    const isDone = await this.#until(() => isSent);
    outlet.leave(turn);
    return isDone;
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

  /** Waits until `isReached` is true. Returns false if the snapshot is cancelled or its link closes first. */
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
    return !this.#isCancelled && this.#target.outlet.channel.isOpen;
  }
}
