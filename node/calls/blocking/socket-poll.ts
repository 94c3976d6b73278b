/** Lets a pop wait until this node has seen every close that has reached its clients' sockets. */

import type { OfferedNode } from "./offer.ts";

export class SocketPoll implements OfferedNode {
  lateCount = 0;
  /** Set if the sockets are on I/O threads. */
  pollThreads: ((done: () => void) => void) | undefined;

  catchUp(done: () => void): void {
    if (this.pollThreads !== undefined) this.pollThreads(done);
    // Wait twice, because the first `setImmediate` may fire before the event loop has polled the sockets again.
    else setImmediate(() => setImmediate(done));
  }
}
