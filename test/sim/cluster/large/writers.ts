/**
 * Clients that retry each write until it is acknowledged, and measure the longest wait for an acknowledgement.
 * If a client's node dies, the client switches to another node at once, so no client timeout is part of the wait.
 */

import { every, type Timer } from "../../../../node/base/clock.ts";
import type { Cluster, SentWrite } from "../cluster.ts";

const RETRY_MS = 20;

interface Waiting {
  readonly slot: number;
  readonly sinceMs: number;
  sent?: SentWrite | undefined;
}

export class Writers {
  readonly #cluster: Cluster;
  readonly #waiting = new Set<Waiting>();
  readonly #timer: Timer;
  #longestMs = 0;
  #isFinishing = false;

  /** Starts a write to a random slot every 20 ms. */
  constructor(cluster: Cluster) {
    const { world, shape } = cluster;
    this.#cluster = cluster;
    this.#timer = every(world.clock, RETRY_MS, () =>
      this.write(this.#isFinishing ? [] : [world.random.nextBelow(shape.slots)]),
    );
  }

  write(slots: Iterable<number>): void {
    const { world, machines } = this.#cluster;
    for (const slot of slots) this.#waiting.add({ slot, sinceMs: world.nowMs });
    const serving = machines.flatMap(({ node }) =>
      node?.takesClients && !node.isStopping && node.calls?.tables.named("default") ? node : [],
    );
    for (const waiting of this.#waiting) {
      const { sent, slot, sinceMs } = waiting;
      if (sent?.reply?.startsWith(":")) {
        this.#longestMs = Math.max(this.#longestMs, (sent.repliedMs ?? world.nowMs) - sinceMs);
        this.#waiting.delete(waiting);
      } else if (serving.length > 0 && (sent?.reply !== undefined || !sent?.node.process.isAlive))
        waiting.sent = this.#cluster.write(world.pick(serving), slot);
    }
  }

  /** Waits until every write that was begun so far is acknowledged. Returns the longest wait since the last call. */
  async takePauseMs(limitMs: number): Promise<number> {
    const { world } = this.#cluster;
    const untilMs = world.nowMs;
    await world.reach(limitMs, () => {
      const [oldest] = this.#waiting;
      if (oldest === undefined || oldest.sinceMs > untilMs) return undefined;
      return `slot ${oldest.slot} takes no writes: ${oldest.sent?.reply?.trim() ?? "no reply"}`;
    });
    const pauseMs = this.#longestMs;
    this.#longestMs = 0;
    return pauseMs;
  }

  /** Stops starting new writes, and waits until all pending writes are acknowledged. Safe to call more than once. */
  async finish(limitMs: number): Promise<void> {
    this.#isFinishing = true;
    await this.takePauseMs(limitMs);
    this.#timer.cancel();
  }
}
