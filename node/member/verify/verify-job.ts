/**
 * Hashes one replica once, for `pika verify`: open → (paused →) seeking → hashing → done, or failed at any point.
 * Invariants: a follower's replay is paused only until its snapshot is taken, and for a limited time. A job that has ended holds
 * neither a pause nor a snapshot.
 */

import { aborted, type Clock, delay, type Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import { isStoreDamage } from "../../engine/store/store.ts";
import type { VerifyPosition, VerifyState } from "../../meta/api/verify-api.ts";
import type { Throttle } from "../../shard/hash/hash-writer.ts";
import { hashSlot } from "../../shard/hash/slot-hash.ts";
import type { StoredSlot } from "../../shard/hash/stored-slot.ts";
import type { ReplayPause } from "../../shard/replay/pause.ts";
import type { SlotReplica } from "../../shard/replica/slot-replica.ts";

/** How long a paused follower waits to be given the log index at which to hash. */
const PAUSE_LIMIT_MS = 5000;
/** How long a replica may take to reach the requested log index and flush. */
const SEEK_LIMIT_MS = 10_000;
const SEEK_POLL_MS = 2;

type FailureCause = Extract<VerifyState, { state: "failed" }>["cause"];

export class VerifyJob {
  state: VerifyState = { state: "open" };
  /** Resolves when the snapshot, if there is one, is closed. */
  idle: Promise<void> = Promise.resolve();
  readonly #replica: SlotReplica;
  readonly #clock: Clock;
  readonly #ended = new AbortController();
  readonly #pinned = Promise.withResolvers<void>();
  #pause: ReplayPause | undefined;
  #deadline: Timer | undefined;

  constructor(replica: SlotReplica, clock: Clock) {
    this.#replica = replica;
    this.#clock = clock;
  }

  get isEnded(): boolean {
    return this.#ended.signal.aborted;
  }

  /** Resolves when the job is done or has failed. */
  readonly ended: Promise<void> = aborted(this.#ended.signal);

  /** Resolves when the log position of the snapshot to hash is known, or the job has failed. */
  get pinned(): Promise<void> {
    return this.#pinned.promise;
  }

  pause(): void {
    if (this.state.state !== "open") return;
    this.#pause = this.#replica.shard.pauseReplay();
    if (this.#pause === undefined) {
      this.fail("interrupted", "it is not following, or another pika verify has paused it");
      return;
    }
    this.state = { state: "paused" };
    this.#setDeadline(PAUSE_LIMIT_MS, () => this.fail("interrupted", "the leader did not name a log index in time"));
  }

  /** Starts hashing at the log position `at`, or at the current position if `at` is undefined. To pass `at`, call `pause` first. */
  hash(at: VerifyPosition | undefined): void {
    if (this.state.state !== "open" && this.state.state !== "paused") return;
    this.state = { state: "seeking" };
    this.#setDeadline(SEEK_LIMIT_MS, () => {
      const { index } = this.#replica.applied;
      const what = at && index < at.index ? `reach log index ${at.index} (it is at ${index})` : "flush the slot";
      this.fail("lagging", `it did not ${what} within ${SEEK_LIMIT_MS / 1000} s`);
    });
    this.idle = this.#run(at).catch((error: unknown) => {
      this.fail(isStoreDamage(error) ? "damaged" : "error", messageOf(error));
    });
  }

  fail(cause: FailureCause, reason: string): void {
    this.#end({ state: "failed", cause, reason });
  }

  async #run(at: VerifyPosition | undefined): Promise<void> {
    if (at !== undefined) await this.#seek(at.index);
    if (this.#replica.shard.isClosed) this.fail("interrupted", "the replica was removed from the node");
    if (this.isEnded) return;
    const slot: StoredSlot = await this.#replica.openStored();
    this.#pause?.end();
    this.#deadline?.cancel();
    const { term, index, crc } = slot.position;
    if (at !== undefined && (index !== at.index || term !== at.term || crc !== at.crc)) {
      this.fail("interrupted", `its log did not match the leader's at index ${at.index}`);
    }
    if (this.isEnded) return await slot.close();
    const position = { term, index, crc };
    this.state = { state: "hashing", position };
    this.#pinned.resolve();
    this.#end({ state: "done", position, ...(await hashSlot(slot, this.#createThrottle())) });
  }

  async #seek(index: number): Promise<void> {
    const pause = this.#pause;
    pause?.allowUpTo(index);
    while (pause?.isEnded === false && this.#replica.applied.index < index) {
      await delay(this.#clock, SEEK_POLL_MS, this.#ended.signal);
    }
    if (pause?.isEnded !== false) this.fail("interrupted", "its role or its log changed");
  }

  #createThrottle(): Throttle {
    const pace = this.#replica.createPace("verify");
    const { signal } = this.#ended;
    return {
      pause: () => {
        signal.throwIfAborted();
        return pace.isOver() ? pace.nextSlice() : undefined;
      },
    };
  }

  #setDeadline(delayMs: number, expire: () => void): void {
    this.#deadline?.cancel();
    this.#deadline = this.#clock.after(delayMs, expire);
  }

  #end(state: VerifyState): void {
    if (this.isEnded) return;
    this.state = state;
    this.#pause?.end();
    this.#deadline?.cancel();
    this.#pinned.resolve();
    this.#ended.abort("ended");
  }
}
