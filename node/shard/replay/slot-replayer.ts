/** Decides when a slot's log is replayed. Replaying the log, rewinding the data and replacing the data never overlap. */

import type { ShardNode } from "../shard-node.ts";
import { ReplayPause } from "./pause.ts";
import { leaveOtherReplays, type ReplayedSlot, replayUpTo } from "./slot-replay.ts";

interface CommittedSlot extends ReplayedSlot {
  /** A follower replays no entry beyond this index. */
  readonly commitIndex: number;
}

export class SlotReplayer {
  readonly #node: ShardNode;
  readonly #slot: CommittedSlot;
  /** Resolves when the running replay, rewind or replacement ends, even if it fails. Undefined while none runs. */
  #held: Promise<void> | undefined;
  #pause: ReplayPause | undefined;

  constructor(node: ShardNode, slot: CommittedSlot) {
    this.#node = node;
    this.#slot = slot;
  }

  get hasRest(): boolean {
    return !this.#slot.isClosed && this.#slot.state.index < this.#endIndex;
  }

  /** Applies the log's remaining entries in short time slices. Resolves when all entries that may be applied so far are applied. */
  async replayRest(): Promise<void> {
    const limit = (): number => Math.min(this.#pause?.limit ?? Number.POSITIVE_INFINITY, this.#endIndex);
    for (;;) {
      if (this.#held) await this.#held;
      else if (!this.hasRest) return;
      else if (this.#slot.state.index >= limit()) await this.#pause?.changed;
      else await this.#hold(replayUpTo(this.#node, this.#slot, limit));
    }
  }

  /** Pauses a follower's replay after the current entry. Returns undefined if the replica is not a follower, or is already paused. */
  pause(): ReplayPause | undefined {
    if (this.#slot.role !== "follower" || this.#pause?.isEnded === false) return undefined;
    this.#pause = new ReplayPause();
    return this.#pause;
  }

  resume(): void {
    this.#pause?.end();
    if (this.#held) leaveOtherReplays(this.#node, this.#slot);
  }

  /**
   * Rewinds the data to `index` if it is past that index, and then runs `work` before anything else is executed.
   * Resolves to false, without doing either, if the database on disk is already past `index`.
   */
  async rewind(index: number, work: () => Promise<void>): Promise<boolean> {
    const { data, state } = this.#slot;
    let isPast = false;
    await this.whileIdle(async () => {
      isPast = data.storedIndex > index || (state.index > index && !(await this.#dropAndReplay(index)));
      if (!isPast) await work();
    });
    return !isPast;
  }

  /** Runs `work` while nothing is replayed. */
  async whileIdle(work: () => Promise<void>): Promise<void> {
    this.resume();
    while (this.#held) await this.#held;
    await this.#hold(work());
  }

  /** Resolves when nothing is being replayed or replaced. */
  async idle(): Promise<void> {
    while (this.#held) await this.#held;
  }

  get #endIndex(): number {
    const { log, role, commitIndex } = this.#slot;
    const written = this.#node.log.writer.writtenIndex(log);
    return role === "leader" ? written : Math.min(written, commitIndex);
  }

  /** Marks the replayer as busy until `work` ends. A failure rejects the returned promise, but not `#held`. */
  #hold(work: Promise<void>): Promise<void> {
    const ended = work.finally(() => {
      this.#held = undefined;
    });
    this.#held = ended.catch(() => undefined);
    return ended;
  }

  /** Drops the unflushed changes, and replays the log up to `index`. Resolves to false if the database is already past `index`. */
  async #dropAndReplay(index: number): Promise<boolean> {
    const { data, state } = this.#slot;
    Object.assign(state, await data.dropUnflushed(index));
    await replayUpTo(this.#node, this.#slot, () => index);
    return state.index <= index;
  }
}
