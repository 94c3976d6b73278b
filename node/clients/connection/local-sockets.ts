/**
 * Handles client sockets and their TLS on the calling thread. That is an I/O thread, or the command thread if the node has no I/O
 * threads. After the check for TLS, a plaintext connection keeps its original socket, so it has no further overhead.
 */

import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { messageOf } from "../../base/errors.ts";
import { poolReads } from "../../base/network/pooled-socket.ts";
import { TlsAcceptor } from "../../base/tls/acceptor.ts";
import { readPeerChain, serverSettings, type TlsSource } from "../../base/tls/credentials.ts";
import { findClientFault } from "../../base/tls/failures.ts";
import type { ClientSocket, HandshakeFailed, Screening, SocketHost } from "./client-socket.ts";
import { GATE_MS } from "./tls-gate.ts";

/** The type of TLS's first record (RFC 8446, 5.1). No command begins with this byte. */
const HANDSHAKE_RECORD = 22;

interface LocalEvents {
  readonly onPassed: (
    socket: Socket & Pick<ClientSocket, "certificateChain">,
    certificateFault: string | undefined,
  ) => void;
  readonly onClosed: () => void;
}

interface Guest {
  readonly raw: Socket;
  readonly ends: string;
  readonly events: LocalEvents;
  isShaking: boolean;
  readonly stopReading: () => void;
}

export class LocalSockets implements SocketHost {
  /**
   * Always false. Closing a socket on this thread frees its file descriptor at once, so the listener's connection limits already
   * bound the open files.
   */
  readonly isFull = false;
  readonly #tls: TlsSource;
  readonly #onHandshakeFailed: HandshakeFailed;
  /**
   * The connections being screened for TLS, keyed by remote and local address.
   * A TLS socket offers no other way to identify its underlying socket.
   */
  readonly #guests = new Map<string, Guest>();
  #acceptor: TlsAcceptor | undefined;

  constructor(tls: TlsSource, onHandshakeFailed: HandshakeFailed) {
    this.#tls = tls;
    this.#onHandshakeFailed = onHandshakeFailed;
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {
    this.#acceptor?.close();
  }

  adopt(accepted: Socket): Socket {
    return poolReads(accepted);
  }

  screen(raw: Socket, events: LocalEvents): Screening {
    const ends = endsOf(raw);
    const close = () => this.#close(guest);
    const onData = (chunk: Buffer) => this.#sort(guest, chunk);
    const stopReading = () => raw.off("data", onData).off("end", close);
    const guest: Guest = { raw, ends, events, isShaking: false, stopReading };
    // An existing entry with the same addresses belongs to a connection that was reset, so close it.
    const former = this.#guests.get(ends);
    if (former !== undefined) this.#close(former);
    this.#guests.set(ends, guest);
    raw.on("data", onData).on("end", close).on("error", close).on("close", close);
    return {
      // On timeout, close an unfinished TLS handshake, but treat a connection that has sent nothing as plaintext.
      // A TLS client starts its handshake at once, whereas a connection pool may leave a plaintext connection unused for long.
      expire: () => (guest.isShaking ? close() : this.#pass(guest, raw)),
      drop: () => {
        if (this.#leave(guest)) raw.destroy();
      },
    };
  }

  #sort(guest: Guest, first: Buffer): void {
    guest.stopReading();
    guest.raw.pause().unshift(first);
    if (first[0] !== HANDSHAKE_RECORD) {
      this.#pass(guest, guest.raw);
      return;
    }
    guest.isShaking = true;
    // Close the socket if the client half-closes during the TLS handshake, because the handshake could never finish.
    guest.raw.allowHalfOpen = false;
    this.#acceptor ??= this.#createAcceptor();
    this.#acceptor.accept(guest.raw);
  }

  #createAcceptor(): TlsAcceptor {
    const onSecure = (socket: TLSSocket) => {
      const guest = this.#guests.get(endsOf(socket));
      socket.allowHalfOpen = true;
      if (guest === undefined) socket.destroy();
      else if (this.#tls.current.material.ca === "") this.#pass(guest, socket);
      else {
        // Read the chain first, because Node returns the intermediate CAs only once.
        const certificateChain = readPeerChain(socket);
        this.#pass(guest, Object.assign(socket, { certificateChain }), findClientFault(socket));
      }
    };
    const onFailed = (address: string, reason: string, error?: unknown) =>
      this.#onHandshakeFailed(address, messageOf(error ?? reason));
    return new TlsAcceptor(this.#tls, { onSecure, onFailed }, (credentials) => serverSettings(credentials, GATE_MS));
  }

  #pass(guest: Guest, socket: Socket, certificateFault?: string): void {
    if (!this.#leave(guest)) return;
    guest.events.onPassed(socket, certificateFault);
    socket.resume();
  }

  #close(guest: Guest): void {
    if (!this.#leave(guest)) return;
    guest.raw.destroy();
    guest.events.onClosed();
  }

  /** Ends a connection's screening. Returns false if it had already ended. */
  #leave(guest: Guest): boolean {
    if (this.#guests.get(guest.ends) !== guest) return false;
    guest.stopReading();
    return this.#guests.delete(guest.ends);
  }
}

function endsOf(socket: Socket): string {
  return `${socket.remoteAddress}:${socket.remotePort} ${socket.localAddress}:${socket.localPort}`;
}
