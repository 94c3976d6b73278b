/**
 * Serves the topology to nodes, in full or as a delta, and lets them long-poll for the next epoch.
 * The latest topologies are kept in memory. A node that is further behind gets the full topology.
 */

import type { Clock } from "../../node/base/clock.ts";
import type { TopologyReply } from "../../node/meta/api/manager-api.ts";
import { encodeTopology } from "../../node/meta/topology/codec.ts";
import { diffTopology } from "../../node/meta/topology/delta.ts";
import type { Topology } from "../../node/meta/topology/topology.ts";

/** How many recent topologies are kept as bases for deltas. They need little memory, because they share unchanged objects. */
const HISTORY_COUNT = 64;

export class TopologyFeed {
  readonly #clock: Clock;
  readonly #isWithheld: () => boolean;
  #history: Topology[] = [];
  readonly #waiters = new Set<() => void>();
  /** Cached replies, keyed by the delta's base epoch, or by 0 for the full topology. Most nodes ask for the same reply. */
  readonly #replies = new Map<number, TopologyReply>();
  #isClosed = false;

  /** @param isWithheld whether callers that have a topology must keep it. Call `wake` when that ends. */
  constructor(clock: Clock, isWithheld: () => boolean = () => false) {
    this.#clock = clock;
    this.#isWithheld = isWithheld;
  }

  get current(): Topology | undefined {
    return this.#history.at(-1);
  }

  /**
   * Publishes a topology. A topology with an unchanged epoch still replaces the current one,
   * because its list of managers may differ.
   */
  publish(topology: Topology): void {
    const isNew = topology.epoch !== this.current?.epoch;
    if (!isNew) this.#history.pop();
    this.#history.push(topology);
    this.#replies.clear();
    if (this.#history.length > HISTORY_COUNT) this.#history.shift();
    if (isNew) this.wake();
  }

  /**
   * Waits until the topology's epoch is above `epoch`, for at most `waitMs`.
   * Also resolves if the feed is closed or `signal` aborts.
   */
  waitAbove(epoch: number, waitMs: number, signal: AbortSignal): Promise<void> {
    const isDue = (this.current?.epoch ?? 0) > epoch && !this.#mustKeep(epoch);
    if (this.#isClosed || signal.aborted || isDue) return Promise.resolve();
    const { promise, resolve } = Promise.withResolvers<void>();
    const finish = () => {
      this.#waiters.delete(finish);
      timer.cancel();
      signal.removeEventListener("abort", finish);
      resolve();
    };
    const timer = this.#clock.after(waitMs, finish);
    this.#waiters.add(finish);
    signal.addEventListener("abort", finish, { once: true });
    return promise;
  }

  /** The reply that updates a node from `epoch` to the newest topology. Epoch 0 means that the node has none. */
  since(epoch: number): TopologyReply | undefined {
    const newest = this.current;
    if (newest === undefined) return undefined;
    if ((epoch === newest.epoch && epoch > 0) || this.#mustKeep(epoch)) return { kind: "same", epoch };
    const base = epoch === 0 ? undefined : this.#history.find((topology) => topology.epoch === epoch);
    const reply: TopologyReply =
      this.#replies.get(base?.epoch ?? 0) ??
      (base
        ? { kind: "delta", delta: diffTopology(base, newest) }
        : { kind: "whole", topology: encodeTopology(newest) });
    this.#replies.set(base?.epoch ?? 0, reply);
    return reply;
  }

  /** Closes the feed, and resolves all pending calls of `waitAbove`. */
  close(): void {
    this.#isClosed = true;
    this.wake();
  }

  /** Resolves all pending calls of `waitAbove`. */
  wake(): void {
    for (const waiter of [...this.#waiters]) waiter();
  }

  #mustKeep(epoch: number): boolean {
    return epoch > 0 && this.#isWithheld();
  }
}
