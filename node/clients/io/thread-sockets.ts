/** Assigns each new client socket to the I/O thread with the fewest sockets. A socket never moves to another thread. */

import type { Socket } from "node:net";
import { assert } from "../../base/assert.ts";
import type { ClientSocket, Screening, ScreeningEvents, SocketHost } from "../connection/client-socket.ts";
import { Bell } from "./bell.ts";
import { IoThread, type IoThreadDeps } from "./io-thread.ts";

export interface ThreadSocketsOptions {
  readonly threadCount: number;
  /** The open files that clients' sockets may take. */
  readonly maxSockets: number;
}

export class ThreadSockets implements SocketHost {
  readonly #threads: readonly IoThread[];
  readonly #maxSockets: number;
  /** The callbacks that were passed to `catchUp` in this tick. One poll of the I/O threads serves them all. */
  #catching: (() => void)[] = [];

  constructor({ threadCount, maxSockets }: ThreadSocketsOptions, deps: IoThreadDeps) {
    assert(threadCount > 0, "sockets need a thread");
    const bell = new Bell();
    this.#threads = Array.from({ length: threadCount }, () => new IoThread(bell, deps));
    this.#maxSockets = maxSockets;
  }

  get isFull(): boolean {
    return this.#threads.reduce((sum, { socketCount }) => sum + socketCount, 0) >= this.#maxSockets;
  }

  /** @throws OperatingError `IoThreadFailed`. */
  async start(): Promise<void> {
    await Promise.all(this.#threads.map((thread) => thread.start()));
  }

  async stop(): Promise<void> {
    await Promise.all(this.#threads.map((thread) => thread.stop()));
  }

  adopt(accepted: Socket): ClientSocket {
    return this.#choose().adopt(accepted);
  }

  screen(accepted: Socket, events: ScreeningEvents): Screening {
    return this.#choose().screen(accepted, events);
  }

  catchUp(done: () => void): void {
    if (this.#catching.push(done) === 1) queueMicrotask(() => this.#pollAll());
  }

  #pollAll(): void {
    const callers = this.#catching;
    this.#catching = [];
    let leftCount = this.#threads.length;
    const onPolled = () => {
      // Call back in the next tick, after the sockets that were found closed have emitted `close`.
      if (--leftCount === 0) for (const done of callers) process.nextTick(done);
    };
    for (const thread of this.#threads) thread.poll(onPolled);
  }

  #choose(): IoThread {
    return this.#threads.reduce((best, thread) => (thread.socketCount < best.socketCount ? thread : best));
  }
}
