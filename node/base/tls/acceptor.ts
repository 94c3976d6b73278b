/**
 * The TLS side of a port: takes accepted connections, and gives them on once their handshake is done, with what is wrong
 * with the caller's certificate. Who listens decides whether to talk to such a caller, so that a refused one gets the reason.
 * Limits: a handshake takes as long as the settings allow; how many are under way is reported, so that who listens can turn others away.
 */

import type { Socket } from "node:net";
import { createServer, type Server, type TLSSocket } from "node:tls";
import { listenerSettings, type TlsSource } from "./credentials.ts";
import { explainFailure, type Refusal, refusalOf } from "./failures.ts";

export interface TlsAcceptorEvents {
  onSecure(socket: TLSSocket, refusal: Refusal | undefined): void;
  /** There was no handshake, and the connection is closed. `from` is its address and port. */
  onFailed(from: string, reason: string, error?: unknown): void;
}

export class TlsAcceptor {
  readonly #server: Server;
  readonly #events: TlsAcceptorEvents;
  readonly #forget: () => void;
  /** Connections whose handshake is under way, by their address and port. */
  readonly #pending = new Map<string, Socket>();

  /** @param settingsOf by default those of links within the cluster. */
  constructor(tls: TlsSource, events: TlsAcceptorEvents, settingsOf = listenerSettings) {
    this.#events = events;
    const server = createServer(settingsOf(tls.current));
    this.#server = server;
    this.#forget = tls.onRenewed(() => server.setSecureContext(settingsOf(tls.current)));
    server.on("secureConnection", (socket) => {
      this.#pending.delete(addressOf(socket));
      events.onSecure(socket, refusalOf(socket));
    });
    // Where the connection was closed its address is gone: then its own event reports it.
    server.on("tlsClientError", (error, socket) => {
      this.#failed(addressOf(socket), explainFailure(error), error);
      socket.destroy();
    });
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  /** Begins the handshake on a connection that was just accepted. */
  accept(raw: Socket): void {
    const from = addressOf(raw);
    this.#pending.set(from, raw);
    raw.once("close", () => this.#failed(from, "the connection was closed during the TLS handshake"));
    this.#server.emit("connection", raw);
  }

  /** Ends the handshakes that are under way. */
  close(): void {
    this.#forget();
    for (const raw of [...this.#pending.values()]) raw.destroy();
  }

  #failed(from: string, reason: string, error?: unknown): void {
    if (this.#pending.delete(from)) this.#events.onFailed(from, reason, error);
  }
}

function addressOf(socket: Socket): string {
  return `${socket.remoteAddress}:${socket.remotePort}`;
}
