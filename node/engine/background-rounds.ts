/**
 * The engine's maintenance. A round takes turns until no work is left, at the pace that the node's time account allows.
 * An idle worker polls for new work.
 * Invariants
 * - No slot has a second turn before all that have work had one.
 * - A slot whose work meets damage is passed over for a while, so that it does not hold up the others.
 */

import type { Clock, Timer } from "../base/clock.ts";
import { OperatingError } from "../base/errors.ts";
import { Pace } from "../base/time/pace.ts";
import type { TimeAccount } from "../base/time/time-account.ts";
import type { WorkKind } from "../base/time/work-kinds.ts";
import type { RecordCache } from "./cache/record-cache.ts";
import type { SlotSpace } from "./slot-space.ts";
import type { StoreIterator } from "./store/store.ts";
import {
  isStoreDamage,
  type RangeRead,
  type RangeSlice,
  type Store,
  type StoreEntry,
  type StoreRange,
} from "./store/store.ts";

/** How long a slot is passed over after its work has met damage. An I/O error may have passed by then. */
export const DAMAGE_PAUSE_MS = 60_000;

export interface BackgroundDeps {
  readonly store: Store;
  readonly cache: RecordCache;
  readonly clock: Clock;
  readonly account: TimeAccount;
  readonly spaces: () => Iterable<SlotSpace>;
  readonly fatal: (error: unknown) => void;
}

export abstract class BackgroundRounds<Deps extends BackgroundDeps> {
  protected readonly deps: Deps;
  protected isStopped = false;
  protected readonly pace: Pace;
  readonly #pollMs: number;
  #timer: Timer | undefined;
  #running: Promise<void> = Promise.resolve();

  /** @param pollMs the time between two rounds. */
  constructor(deps: Deps, kind: WorkKind, pollMs: number) {
    this.deps = deps;
    this.pace = new Pace(deps.account, kind);
    this.#pollMs = pollMs;
  }

  start(): void {
    this.#timer = this.deps.clock.after(this.#pollMs, () => {
      this.#running = this.#poll();
    });
  }

  /** Ends after the turn under way. */
  async stop(): Promise<void> {
    this.isStopped = true;
    this.#timer?.cancel();
    await this.#running;
  }

  /** True when nothing is left that can be done now. False if it was stopped first, or has taken `maxTurns` turns. */
  async runRound(maxTurns = Number.POSITIVE_INFINITY): Promise<boolean> {
    for (let count = 0; count < maxTurns && !this.isStopped; count++) {
      if (!(await this.turn())) return true;
      if (this.pace.isOver()) await this.pace.nextSlice();
    }
    return false;
  }

  /** Does a little; false where there was nothing to do. */
  protected abstract turn(): Promise<boolean>;

  /** A turn has failed, so the next one must search for its work again. */
  protected abstract forgetProgress(): void;

  /** The first entries of a range. Resolves when there is time to work on them. */
  protected read(range: StoreRange, limit: number, maxBytes?: number): Promise<readonly StoreEntry[]> {
    return this.readFrom(this.deps.store.iterate({ ...range, limit }), limit, maxBytes);
  }

  /** As `read`, from an iterator that it closes. */
  protected async readFrom(iterator: StoreIterator, limit: number, maxBytes?: number): Promise<readonly StoreEntry[]> {
    try {
      return await iterator.next(limit, maxBytes);
    } finally {
      await iterator.close();
      if (this.pace.isOver()) await this.pace.nextSlice();
    }
  }

  async #poll(): Promise<void> {
    try {
      await this.runRound();
    } catch (error) {
      this.forgetProgress();
      // Other errors pass: after a full disk the database is not open until the flusher has opened it again.
      if (!(error instanceof OperatingError) || isStoreDamage(error)) this.deps.fatal(error);
    }
    if (!this.isStopped) this.start();
  }
}

/** The next possible key. */
export function keyBehind(key: Buffer): Buffer {
  return Buffer.concat([key, Buffer.alloc(1)]);
}

/** Whose turn it is. */
export class SlotTurns {
  readonly #deps: BackgroundDeps;
  /** The slots that are passed over, and until when, in monotonic ms. */
  readonly #pausedUntilMs = new WeakMap<SlotSpace, number>();
  readonly #hasWork: (space: SlotSpace) => boolean;
  readonly #waiting: SlotSpace[] = [];

  constructor(deps: BackgroundDeps, hasWork: (space: SlotSpace) => boolean) {
    this.#deps = deps;
    this.#hasWork = (space) => hasWork(space) && !this.#isPaused(space);
  }

  /** Waits for one slot's work. If that fails with damage, the slot is passed over from now on. Rejects as the work does. */
  async blame<Result>(space: SlotSpace, work: Promise<Result>): Promise<Result> {
    try {
      return await work;
    } catch (error) {
      if (isStoreDamage(error)) this.#pausedUntilMs.set(space, this.#deps.clock.monotonicMs() + DAMAGE_PAUSE_MS);
      throw error;
    }
  }

  /** Reads the ranges of several slots together. If that fails with damage, it finds the slots to pass over, and rejects. */
  async readTogether(
    parts: readonly { readonly space: SlotSpace; readonly reads: readonly RangeRead[] }[],
  ): Promise<readonly RangeSlice[]> {
    const { store } = this.#deps;
    try {
      return await store.readRanges(parts.flatMap(({ reads }) => reads));
    } catch (error) {
      if (isStoreDamage(error))
        await Promise.allSettled(parts.map(({ space, reads }) => this.blame(space, store.readRanges(reads))));
      throw error;
    }
  }

  #isPaused(space: SlotSpace): boolean {
    const untilMs = this.#pausedUntilMs.get(space);
    return untilMs !== undefined && this.#deps.clock.monotonicMs() < untilMs;
  }

  /** The next slot that has work; undefined where none has. */
  next(): SlotSpace | undefined {
    for (let space = this.#waiting.pop(); space !== undefined; space = this.#waiting.pop()) {
      if (this.#hasWork(space)) return space;
    }
    for (const space of this.#deps.spaces()) if (this.#hasWork(space)) this.#waiting.push(space);
    return this.#waiting.pop();
  }
}
