/**
 * Performs the TLS handshake on a port's accepted connections. A connection with a bad client certificate is not closed here.
 * It goes to the listener together with the reason, so that the listener can send that reason to the client.
 * Limits: the TLS settings bound the duration of a handshake. The listener can use `pendingCount` to limit concurrent handshakes.
 */

import type { Socket } from "node:net";
import { createServer, type Server, type TLSSocket } from "node:tls";
import { listenerSettings, type TlsSource } from "./credentials.ts";
import { explainFailure, type Refusal, refusalOf } from "./failures.ts";

export interface TlsAcceptorEvents {
  onSecure(socket: TLSSocket, refusal: Refusal | undefined): void;
  /** Called when a handshake fails. The connection is closed. `from` is the remote address and port. */
  onFailed(from: string, reason: string, error?: unknown): void;
}

export class TlsAcceptor {
  readonly #server: Server;
  readonly #events: TlsAcceptorEvents;
  readonly #forget: () => void;
  /** Connections whose handshake is under way, by their address and port. */
  readonly #pending = new Map<string, Socket>();

  /** @param settingsOf returns the TLS options. The default is for internal TLS. */
  constructor(tls: TlsSource, events: TlsAcceptorEvents, settingsOf = listenerSettings) {
    this.#events = events;
    const server = createServer(settingsOf(tls.current));
    this.#server = server;
    this.#forget = tls.onRenewed(() => server.setSecureContext(settingsOf(tls.current)));
    server.on("secureConnection", (socket) => {
      this.#pending.delete(addressOf(socket));
      events.onSecure(socket, refusalOf(socket));
    });
    // A socket that is already closed has no address, so nothing is reported here.
    // The `close` handler in `accept` reports it instead.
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
