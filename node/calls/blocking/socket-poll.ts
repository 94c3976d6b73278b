/**
 * Waits for one more poll of the client sockets, so that the node notices clients that have already disconnected.
 * A blocked pop does this before it takes an element, which would otherwise be lost.
 */

import type { OfferedNode } from "./offer.ts";

export class SocketPoll implements OfferedNode {
  lateCount = 0;
  /** Makes the I/O threads poll their client sockets, and then calls `done`. Undefined on a node without I/O threads. */
  pollThreads: ((done: () => void) => void) | undefined;

  catchUp(done: () => void): void {
    if (this.pollThreads !== undefined) this.pollThreads(done);
    // Wait twice, because the first `setImmediate` may fire before the event loop has polled the sockets again.
    else setImmediate(() => setImmediate(done));
  }
}
