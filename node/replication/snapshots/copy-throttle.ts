/**
 * Limits the bytes that a node sends to learners to its share of the cluster's copy bandwidth. Senders are served in the order of
 * arrival. Each waits until the rate limit has covered the previous sender's bytes. No timer runs while no sender waits.
 */

import type { Clock } from "../../base/clock.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import { shareOfBandwidth } from "../core/learners.ts";

/** Unused bandwidth is saved up for this long, which makes up for timers that fire late. */
const BURST_MS = 20;
/** The longest that the throttle sleeps at once, so that it notices a changed bandwidth limit within this time. */
const MAX_WAIT_MS = 100;

export class CopyThrottle {
  readonly #clock: Clock;
  readonly #topology: () => Topology | undefined;
  readonly #waiting: (() => number)[] = [];
  #share = { epoch: -1, bytesPerMs: 0 };
  #owedBytes = 0;
  #paidAtMs: number;
  #isBusy = false;

  constructor(clock: Clock, topology: () => Topology | undefined) {
    this.#clock = clock;
    this.#topology = topology;
    this.#paidAtMs = clock.monotonicMs();
  }

  /** Queues `send`, which is never called synchronously. `send` must return the number of bytes that it has sent. */
  enqueue(send: () => number): void {
    this.#waiting.push(send);
    if (this.#isBusy) return;
    this.#isBusy = true;
    queueMicrotask(this.#serve);
  }

  readonly #serve = (): void => {
    const bytesPerMs = this.#bytesPerMs();
    const nowMs = this.#clock.monotonicMs();
    this.#owedBytes = Math.max(-BURST_MS * bytesPerMs, this.#owedBytes - (nowMs - this.#paidAtMs) * bytesPerMs);
    this.#paidAtMs = nowMs;
    while (this.#owedBytes <= 0 && this.#waiting.length > 0) this.#owedBytes += this.#waiting.shift()?.() ?? 0;
    this.#isBusy = this.#waiting.length > 0;
    if (this.#isBusy) this.#clock.after(Math.min(MAX_WAIT_MS, Math.ceil(this.#owedBytes / bytesPerMs)), this.#serve);
  };

  #bytesPerMs(): number {
    const topology = this.#topology();
    const epoch = topology?.epoch ?? 0;
    if (epoch !== this.#share.epoch) {
      this.#share = { epoch, bytesPerMs: Math.min(shareOfBandwidth(topology), Number.MAX_SAFE_INTEGER) / 1000 };
    }
    return this.#share.bytesPerMs;
  }
}
