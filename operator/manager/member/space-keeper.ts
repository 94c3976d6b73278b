/**
 * Keeps room in a metadata store that is ours. etcd that has used up its quota refuses writes until somebody makes room and
 * says so. Every manager looks, whether it leads or not: without writes none can be elected, and twice does no harm.
 */

import { type Clock, every, type Timer } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { Service } from "../../../node/base/lifecycle.ts";
import type { Logger } from "../../../node/base/log.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { StoreMembers } from "../store/store-members.ts";

export interface SpaceKeeperDeps {
  readonly members: StoreMembers;
  readonly clock: Clock;
  readonly logger: Logger;
}

const LOOK_EVERY_MS = 5_000;
/** Making room stops each member for a while. Full again within so long: what is kept takes the room, not its history. */
const MAKE_ROOM_EVERY_MS = 60_000;

export class SpaceKeeper implements Service {
  readonly #deps: SpaceKeeperDeps;
  #timer: Timer | undefined;
  #madeRoomMs = Number.NEGATIVE_INFINITY;
  #wasFullMs = Number.NEGATIVE_INFINITY;
  #bytesInUse = 0;
  #hasFault = false;

  constructor(deps: SpaceKeeperDeps) {
    this.#deps = deps;
  }

  /** Why the store takes no writes, for people; undefined while it has room. */
  get fault(): string | undefined {
    if (!this.#hasFault) return undefined;
    const use = formatBytes(this.#bytesInUse);
    return `etcd's quota is used up by live data (${use}): raise spec.etcd.managed.storage.size`;
  }

  async start(): Promise<void> {
    this.#timer = every(this.#deps.clock, LOOK_EVERY_MS, () => this.#look());
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
  }

  async #look(): Promise<void> {
    const { members, clock, logger } = this.#deps;
    try {
      const isFull = await members.isFull();
      const nowMs = clock.monotonicMs();
      if (!isFull) {
        // Said again only by the next write: not believed at once.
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
      this.#bytesInUse = await members.makeRoom();
      logger.info({ bytesInUse: this.#bytesInUse }, "disarmed etcd's NOSPACE alarm");
    } catch (error) {
      logger.info({ error: messageOf(error) }, "could not reclaim space in etcd");
    }
  }
}
