/**
 * Keeps copies from filling the disk of their source. A snapshot makes the database keep the files that compactions replace, so
 * under writes it can double the disk use. It is therefore closed before the free space reaches the watermark.
 * "Room" is the free space above the watermark, and the "margin" is the room that copies leave for clients.
 *
 * Invariants
 * 1. A snapshot is closed when the room is below the margin, and below half of the room at the snapshot's start.
 * 2. No snapshot is opened while the room is between 0 and the margin, and the disk is filling.
 * 3. A disk that is low but steady, or below the watermark, can still be copied from, because moves are how it regains room.
 */

import { OperatingError } from "../../base/errors.ts";
import { formatBytes } from "../../base/text/format-bytes.ts";
import type { StoreIterator } from "../../engine/store/store.ts";

/**
 * How many measurements of free space are remembered, at one per second.
 * The disk counts as filling if its free space fell by more than SLACK_SHARE × `marginBytes` in that time.
 */
const RECENT_CHECKS = 10;
/**
 * The drop in free disk space that is tolerated, as a fraction of `marginBytes`.
 * A snapshot that was opened below the watermark is closed once free space has dropped by more than this.
 */
const SLACK_SHARE = 1 / 4;
const REMEDY = "enlarge the source's disk, or write less during the copy";

export interface SourceSpace {
  readonly availableBytes: number;
  /** The free bytes above the watermark. */
  readonly roomBytes: number;
  /** The free space above the watermark that snapshots must leave for clients' writes. */
  readonly marginBytes: number;
}

interface HeldSnapshot {
  readonly start: SourceSpace;
  readonly close: () => Promise<void>;
  failure?: OperatingError;
}

export class SourceRoom {
  readonly #measure: () => SourceSpace;
  readonly #held = new Set<HeldSnapshot>();
  readonly #recentBytes: number[] = [];

  /** @param measure measures the disk's free space now. */
  constructor(measure: () => SourceSpace) {
    this.#measure = measure;
  }

  /**
   * Records the periodic measurement, and closes snapshots that cost too much space.
   * This covers snapshots whose receiver has stopped reading.
   */
  check(space: SourceSpace): void {
    if (this.#recentBytes.push(space.availableBytes) > RECENT_CHECKS) this.#recentBytes.shift();
    this.#closeCostly(space);
  }

  /**
   * Opens the iterator of a copy, and closes it when space gets short. Its reads fail from then on.
   * @throws OperatingError `SourceDiskShort`, as those reads do.
   */
  guard(open: () => StoreIterator): StoreIterator {
    const start = this.#measure();
    const lostBytes = Math.max(0, ...this.#recentBytes) - start.availableBytes;
    // Refuse the copy if the disk is close to the watermark and filling.
    // Allow it if the disk is already below the watermark (`roomBytes` is 0), because moving replicas away is what frees space.
    if (start.roomBytes > 0 && start.roomBytes < start.marginBytes && lostBytes > SLACK_SHARE * start.marginBytes)
      throw shortError(start, "the copy cannot start while that disk is filling");
    const iterator = open();
    let closing: Promise<void> | undefined;
    const close = (): Promise<void> => {
      this.#held.delete(held);
      closing ??= iterator.close();
      return closing;
    };
    const held: HeldSnapshot = { start, close };
    this.#held.add(held);
    const throwFailure = (): void => {
      if (held.failure !== undefined) throw held.failure;
    };
    const next: StoreIterator["next"] = async (count, maxBytes) => {
      this.#closeCostly(this.#measure());
      throwFailure();
      // Check again after the read. Closing the iterator can cut a read short, which must not look like the end of the slot.
      return await iterator.next(count, maxBytes).finally(throwFailure);
    };
    return { next, close };
  }

  #closeCostly(space: SourceSpace): void {
    for (const held of this.#held) {
      if (!isCostly(held.start, space)) continue;
      held.failure = shortError(space, "the copy was stopped, because its snapshot keeps old files");
      // Ignore a failure here. The snapshot's reader gets the same error when it calls `close`.
      held.close().catch(() => undefined);
    }
  }
}

function isCostly(start: SourceSpace, now: SourceSpace): boolean {
  if (now.roomBytes >= now.marginBytes) return false;
  if (start.roomBytes > 0) return now.roomBytes < start.roomBytes / 2;
  return start.availableBytes - now.availableBytes > SLACK_SHARE * now.marginBytes;
}

function shortError({ roomBytes }: SourceSpace, consequence: string): OperatingError {
  const room = `the source's disk has ${formatBytes(roomBytes)} left above its watermark`;
  return new OperatingError("SourceDiskShort", `${room}, and ${consequence}: ${REMEDY}`);
}
