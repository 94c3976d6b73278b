/** A narrow link. The connections that have something to send share its bandwidth equally, as those of TCP do. */

import type { Clock } from "../../../node/base/clock.ts";

/** A connection sends for about so long at a time. A smaller value is more exact, and costs more events. */
const TURN_MS = 5;
const PACKET_BYTES = 1500;

export interface Sender {
  /** How many of the bytes that wait, at most `maxBytes`, the sender takes for its turn. */
  claim(maxBytes: number): number;
  /** The claimed bytes have passed the link. Returns whether more wait. */
  pass(sizeBytes: number): boolean;
}

export class Wire {
  bytesPerSecond: number;
  readonly #clock: Clock;
  /** The first one is sending. */
  readonly #senders: Sender[] = [];

  constructor(clock: Clock, bytesPerSecond: number) {
    this.#clock = clock;
    this.bytesPerSecond = bytesPerSecond;
  }

  /** Call it when a sender that had nothing to send has something. */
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
