/**
 * Frees space in the etcd that the operator runs, when etcd has used up its storage quota.
 * etcd then refuses writes until space is freed and its NOSPACE alarm is disarmed.
 * This runs on every manager, and not only the leader, because no leader can be elected while etcd refuses writes.
 * It is harmless if two managers free space at once.
 */

import { type Clock, every, type Timer } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { Service } from "../../../node/base/lifecycle.ts";
import type { Logger } from "../../../node/base/log.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { StoreMembers } from "../store/store-members.ts";

export interface SpaceReclaimerDeps {
  readonly members: StoreMembers;
  readonly clock: Clock;
  readonly logger: Logger;
}

const POLL_EVERY_MS = 5_000;
/**
 * The minimum time between two attempts to reclaim space, because defragmenting blocks each etcd member for a while.
 * If etcd is full again within this time, it is full of live data and not of old revisions.
 */
const MAKE_ROOM_EVERY_MS = 60_000;

export class SpaceReclaimer implements Service {
  readonly #deps: SpaceReclaimerDeps;
  #timer: Timer | undefined;
  #madeRoomMs = Number.NEGATIVE_INFINITY;
  #wasFullMs = Number.NEGATIVE_INFINITY;
  #bytesInUse = 0;
  #hasFault = false;
  /** Why the last reclaim failed. Undefined if it succeeded. */
  #failure: string | undefined;

  constructor(deps: SpaceReclaimerDeps) {
    this.#deps = deps;
  }

  /** A message that says why etcd refuses writes. Undefined while it has space. */
  get fault(): string | undefined {
    if (!this.#hasFault) return undefined;
    if (this.#failure !== undefined) return `etcd's quota is used up, and reclaiming space failed: ${this.#failure}`;
    const use = formatBytes(this.#bytesInUse);
    return `etcd's quota is used up by live data (${use}): raise spec.etcd.managed.storage.size`;
  }

  async start(): Promise<void> {
    this.#timer = every(this.#deps.clock, POLL_EVERY_MS, () => this.#reclaimIfFull());
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
  }

  async #reclaimIfFull(): Promise<void> {
    const { members, clock, logger } = this.#deps;
    try {
      const isFull = await members.isFull();
      const nowMs = clock.monotonicMs();
      if (!isFull) {
        // A missing alarm does not prove that etcd has space: a full etcd raises the alarm again only at the next write.
        // So clear the fault only after MAKE_ROOM_EVERY_MS without an alarm.
        if (nowMs - this.#wasFullMs >= MAKE_ROOM_EVERY_MS) this.#hasFault = false;
        return;
      }
      this.#wasFullMs = nowMs;
      if (nowMs - this.#madeRoomMs < MAKE_ROOM_EVERY_MS) {
        this.#hasFault = true;
        return;
      }
      this.#madeRoomMs = nowMs;
      logger.warn({}, "etcd has used up its quota: compacting and defragmenting");
      this.#bytesInUse = await members.makeRoom().catch((error: unknown) => {
        this.#failure = messageOf(error);
        throw error;
      });
      if (this.#failure !== undefined) this.#hasFault = false;
      this.#failure = undefined;
      logger.info({ bytesInUse: this.#bytesInUse }, "disarmed etcd's NOSPACE alarm");
    } catch (error) {
      logger.info({ error: messageOf(error) }, "could not reclaim space in etcd");
    }
  }
}
