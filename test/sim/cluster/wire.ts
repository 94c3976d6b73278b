/** A link with limited bandwidth. The connections that have data to send share the bandwidth equally, as TCP connections do. */

import type { Clock } from "../../../node/base/clock.ts";

/** The time slice for which one connection sends. A smaller value is more exact, but costs more simulated events. */
const TURN_MS = 5;
const PACKET_BYTES = 1500;

export interface Sender {
  /** Returns how many of its queued bytes the sender will send in this time slice, at most `maxBytes`. */
  claim(maxBytes: number): number;
  /** Called when the claimed bytes have crossed the link. Returns whether the sender has more bytes queued. */
  pass(sizeBytes: number): boolean;
}

export class Wire {
  bytesPerSecond: number;
  readonly #clock: Clock;
  /** The round-robin queue of senders. The first one is sending. */
  readonly #senders: Sender[] = [];

  constructor(clock: Clock, bytesPerSecond: number) {
    this.#clock = clock;
    this.bytesPerSecond = bytesPerSecond;
  }

  /** Adds a sender to the queue. Call it when an idle sender gets data to send. */
  join(sender: Sender): void {
    if (this.#senders.push(sender) === 1) this.#send(sender);
  }

  #send(sender: Sender): void {
    const bytesPerMs = this.bytesPerSecond / 1000;
    const sizeBytes = sender.claim(Math.max(PACKET_BYTES, Math.floor(bytesPerMs * TURN_MS)));
    this.#clock.after(sizeBytes / bytesPerMs, () => {
      const hasMore = sender.pass(sizeBytes);
      this.#senders.shift();
      if (hasMore) this.#senders.push(sender);
      if (this.#senders[0] !== undefined) this.#send(this.#senders[0]);
    });
  }
}
