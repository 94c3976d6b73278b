/**
 * Keeps copies from filling the disk of their source. A snapshot makes the database keep the files that compactions
 * replace, so under writes it can double the disk use. It is therefore closed before the free space reaches the watermark.
 *
 * Invariants
 * 1. A snapshot is closed when the room above the watermark is below the margin, and below half of what it began with.
 * 2. None is opened while some room is left, but less than the margin, and the disk is filling.
 * 3. A disk that is short but steady, or below the watermark, can still be copied from: moves are how it gets room.
 */

import { OperatingError } from "../../base/errors.ts";
import { formatBytes } from "../../base/text/format-bytes.ts";
import type { StoreIterator } from "../../engine/store/store.ts";

/** The disk is filling if it has lost the slack within so many checks, which are a second apart. */
const RECENT_CHECKS = 10;
/** The slack, as a share of the margin. A snapshot that began below the watermark may cost this much. */
const SLACK_SHARE = 1 / 4;
const REMEDY = "enlarge the source's disk, or write less during the copy";

export interface SourceSpace {
  readonly availableBytes: number;
  /** What the disk takes before it reaches the watermark. */
  readonly roomBytes: number;
  /** The room that copies leave to clients. */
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

  /** @param measure asks the disk. */
  constructor(measure: () => SourceSpace) {
    this.#measure = measure;
  }

  /** Takes the regular measurement. It also ends snapshots whose receiver has stopped reading. */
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
    // Below the watermark there is no room left to protect, and a move is the remedy.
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
      // A read that the closing has cut short must not pass for the end of the slot.
      return await iterator.next(count, maxBytes).finally(throwFailure);
    };
    return { next, close };
  }

  #closeCostly(space: SourceSpace): void {
    for (const held of this.#held) {
      if (!isCostly(held.start, space)) continue;
      held.failure = shortError(space, "the copy was stopped, because its snapshot keeps old files");
      // The copy's own `close` gets the failure.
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
