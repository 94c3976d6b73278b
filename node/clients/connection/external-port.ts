/**
 * The second client port, for clients outside the cluster's network. The topology sets its number, and the node opens and closes
 * it without a restart. If listening fails, the node logs that, retries, and keeps serving on its main port.
 * Established connections stay open when the port is closed.
 */

import { createServer, type Server, type Socket } from "node:net";
import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";

const RETRY_MS = 2000;
/**
 * How long the port stays open after its removal from the topology.
 * Services and load balancers keep sending connections for a while after a change.
 */
const LINGER_MS = 30_000;

export interface ExternalPortDeps {
  readonly clock: Clock;
  readonly log: Logger;
  /** Returns the external port number from the current topology, or undefined if there is none. */
  readonly wanted: () => number | undefined;
  readonly onConnection: (socket: Socket) => void;
}

export class ExternalPort {
  readonly #options: { readonly host: string; readonly backlog: number };
  readonly #deps: ExternalPortDeps;
  #open: { readonly port: number; readonly server: Server } | undefined;
  #timer: Timer | undefined;
  #isLingering = false;
  #isRunning = false;
  #fault = "";

  constructor(options: { readonly host: string; readonly backlog: number }, deps: ExternalPortDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Whether the connection came in on this port. */
  has(socket: { readonly localPort?: number | undefined }): boolean {
    return this.#open !== undefined && socket.localPort === this.#open.port;
  }

  start(): void {
    this.#isRunning = true;
    this.follow();
  }

  stop(): void {
    this.#isRunning = false;
    this.#close();
  }

  /** Opens, changes or closes the port to match the topology. Call it after each topology update. */
  readonly follow = (): void => {
    if (!this.#isRunning) return;
    const port = this.#deps.wanted();
    if (port === undefined && this.#isLingering) return;
    this.#timer?.cancel();
    this.#isLingering = port === undefined && this.#open !== undefined;
    if (this.#isLingering) this.#timer = this.#deps.clock.after(LINGER_MS, () => this.#close());
    else if (port !== undefined && port !== this.#open?.port) this.#listen(port);
  };

  #listen(port: number): void {
    const { clock, log, onConnection } = this.#deps;
    this.#close();
    const server = createServer({ allowHalfOpen: true, noDelay: true }, onConnection);
    this.#open = { port, server };
    server.on("error", (error) => {
      const fault = messageOf(error);
      if (fault !== this.#fault) log.error({ port, fault }, "cannot accept external clients; trying again");
      this.#fault = fault;
      if (this.#open?.server !== server) return;
      this.#close();
      this.#timer = clock.after(RETRY_MS, this.follow);
    });
    server.listen({ ...this.#options, port }, () => {
      this.#fault = "";
      log.info({ port }, "listening for external clients");
    });
  }

  #close(): void {
    this.#timer?.cancel();
    this.#isLingering = false;
    this.#open?.server.close();
    this.#open = undefined;
  }
}
