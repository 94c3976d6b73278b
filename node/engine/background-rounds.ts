/**
 * The base of the engine's background workers. A worker does its work in small steps, each a call of `turn`.
 * A round repeats these steps until no work is left, at the pace that the node's time account allows.
 * An idle worker polls for new work.
 * Invariants
 * - No slot gets a second step before every slot with work has had one.
 * - A slot whose work hits damaged data is skipped for a while, so that it does not delay the other slots.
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

/** How long a slot is skipped after its work has hit damaged data. A transient I/O error may be over by then. */
export const DAMAGE_PAUSE_MS = 60_000;

export interface BackgroundDeps {
  readonly store: Store;
  readonly cache: RecordCache;
  /** See `ReadPath.awaitRange`. */
  readonly reads: { awaitRange<Result>(kind: WorkKind, reading: Promise<Result>): Promise<Result> };
  readonly clock: Clock;
  readonly account: TimeAccount;
  readonly spaces: () => Iterable<SlotSpace>;
  readonly fatal: (error: unknown) => void;
}

export abstract class BackgroundRounds<Deps extends BackgroundDeps> {
  protected readonly deps: Deps;
  protected isStopped = false;
  protected readonly pace: Pace;
  readonly #kind: WorkKind;
  readonly #pollMs: number;
  #timer: Timer | undefined;
  #running: Promise<void> = Promise.resolve();

  /** @param pollMs the time between two rounds. */
  constructor(deps: Deps, kind: WorkKind, pollMs: number) {
    this.deps = deps;
    this.pace = new Pace(deps.account, kind);
    this.#kind = kind;
    this.#pollMs = pollMs;
  }

  start(): void {
    this.#timer = this.deps.clock.after(this.#pollMs, () => {
      this.#running = this.#poll();
    });
  }

  /** Stops the worker. Resolves when the current step has ended. */
  async stop(): Promise<void> {
    this.isStopped = true;
    this.#timer?.cancel();
    await this.#running;
  }

  /** Runs steps until no work can be done now, and returns true. Returns false if `stop` or `maxTurns` ends the round first. */
  async runRound(maxTurns = Number.POSITIVE_INFINITY): Promise<boolean> {
    for (let count = 0; count < maxTurns && !this.isStopped; count++) {
      if (!(await this.turn())) return true;
      if (this.pace.isOver()) await this.pace.nextSlice();
    }
    return false;
  }

  /** Does one small step of work. Returns false if there was nothing to do. */
  protected abstract turn(): Promise<boolean>;

  /** Called after a step has failed. Drops the worker's position, so that the next step searches for its work again. */
  protected abstract forgetProgress(): void;

  /** Reads the first entries of a range. If the worker's time slice is used up, it waits for the next slice before it resolves. */
  protected read(range: StoreRange, limit: number, maxBytes?: number): Promise<readonly StoreEntry[]> {
    return this.readFrom(this.deps.store.iterate({ ...range, limit }), limit, maxBytes);
  }

  /** Like `read`, but reads from `iterator` and then closes it. */
  protected async readFrom(iterator: StoreIterator, limit: number, maxBytes?: number): Promise<readonly StoreEntry[]> {
    try {
      return await this.deps.reads.awaitRange(this.#kind, iterator.next(limit, maxBytes));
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
      // Report only bugs and damaged data to `fatal`. Other errors are transient, so the next round retries the work.
      // For example, after a full disk, the database is closed until the flusher reopens it.
      if (!(error instanceof OperatingError) || isStoreDamage(error)) this.deps.fatal(error);
    }
    if (!this.isStopped) this.start();
  }
}

/** Returns the smallest key that is greater than `key`. */
export function keyBehind(key: Buffer): Buffer {
  return Buffer.concat([key, Buffer.alloc(1)]);
}

/** Picks the slots that have background work, in round-robin order. */
export class SlotTurns {
  readonly #deps: BackgroundDeps;
  /** For each slot whose work has hit damaged data: the time until which `next` skips the slot, in monotonic ms. */
  readonly #pausedUntilMs = new WeakMap<SlotSpace, number>();
  readonly #hasWork: (space: SlotSpace) => boolean;
  readonly #waiting: SlotSpace[] = [];

  constructor(deps: BackgroundDeps, hasWork: (space: SlotSpace) => boolean) {
    this.#deps = deps;
    this.#hasWork = (space) => hasWork(space) && !this.#isPaused(space);
  }

  /**
   * Awaits one slot's work, and passes on its result or error.
   * After an error that means damage, the slot is skipped for DAMAGE_PAUSE_MS.
   */
  async blame<Result>(space: SlotSpace, work: Promise<Result>): Promise<Result> {
    try {
      return await work;
    } catch (error) {
      if (isStoreDamage(error)) this.#pausedUntilMs.set(space, this.#deps.clock.monotonicMs() + DAMAGE_PAUSE_MS);
      throw error;
    }
  }

  /**
   * Reads the key ranges of several slots in one request to the store.
   * If the request hits damaged data, this rejects.
   * Before that, it reads each slot separately, so that only the damaged slots are paused.
   */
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

  /** Returns the next slot that has work, or undefined if no slot has any. */
  next(): SlotSpace | undefined {
    for (let space = this.#waiting.pop(); space !== undefined; space = this.#waiting.pop()) {
      if (this.#hasWork(space)) return space;
    }
    for (const space of this.#deps.spaces()) if (this.#hasWork(space)) this.#waiting.push(space);
    return this.#waiting.pop();
  }
}
