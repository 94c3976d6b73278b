/**
 * What a connection passes while TLS is on: its first byte tells TLS from RESP, and a handshake follows or not.
 * A plain connection leaves as the socket that it came as, so it costs nothing more afterwards.
 * Nobody stays longer than GATE_MS, and every connection here counts: against `maxclients`, or as one of a few beyond it.
 */

import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { TlsAcceptor } from "../../base/tls/acceptor.ts";
import { serverSettings, type TlsSource } from "../../base/tls/credentials.ts";

/** From the accept to the end of the handshake. Thousands of clients that connect at once take some seconds. */
export const GATE_MS = 10_000;
/** Connections beyond `maxclients`, which may be the administrator's. The longest waiting makes room for a new one. */
export const MAX_SURPLUS = 8;
/** The type of TLS's first record (RFC 8446, 5.1). No command begins with this byte. */
const HANDSHAKE_RECORD = 22;

export interface TlsGateDeps {
  readonly clock: Clock;
  readonly log: Logger;
  /** All that was read is still to be read from the socket. `hasPlace` is what it entered with. */
  readonly onPassed: (socket: Socket, hasPlace: boolean) => void;
}

interface Guest {
  readonly raw: Socket;
  readonly hasPlace: boolean;
  readonly timer: Timer;
  readonly ends: string;
  isShaking: boolean;
  readonly stopReading: () => void;
}

export class TlsGate {
  /** Handshakes that failed, were given up or took too long. */
  failureCount = 0;
  readonly #tls: TlsSource;
  readonly #deps: TlsGateDeps;
  /** By the addresses of both ends, which is all that a secure socket tells of the one beneath it. */
  readonly #guests = new Map<string, Guest>();
  readonly #surplus = new Set<Guest>();
  #acceptor: TlsAcceptor | undefined;

  constructor(tls: TlsSource, deps: TlsGateDeps) {
    this.#tls = tls;
    this.#deps = deps;
  }

  /** Connections here that hold one of the places of `maxclients`. */
  get placeCount(): number {
    return this.#guests.size - this.#surplus.size;
  }

  enter(raw: Socket, hasPlace: boolean): void {
    const ends = endsOf(raw);
    const drop = () => this.#drop(guest);
    const onData = (chunk: Buffer) => this.#sort(guest, chunk);
    const guest: Guest = {
      raw,
      hasPlace,
      ends,
      // The sockets are read before the look, in case this process stood still.
      timer: this.#deps.clock.after(GATE_MS, () => setImmediate(() => this.#expire(guest))),
      isShaking: false,
      stopReading: () => raw.off("data", onData).off("end", drop),
    };
    const [oldest] = this.#surplus;
    if (!hasPlace && oldest !== undefined && this.#surplus.size >= MAX_SURPLUS) this.#drop(oldest);
    // Only a connection that was reset has the same ends as a new one.
    const former = this.#guests.get(ends);
    if (former !== undefined) this.#drop(former);
    this.#guests.set(ends, guest);
    if (!hasPlace) this.#surplus.add(guest);
    raw.on("data", onData).on("end", drop).on("error", drop).on("close", drop);
  }

  close(): void {
    for (const guest of [...this.#guests.values()]) this.#drop(guest);
    this.#acceptor?.close();
  }

  #sort(guest: Guest, first: Buffer): void {
    guest.stopReading();
    guest.raw.pause().unshift(first);
    if (first[0] !== HANDSHAKE_RECORD) {
      this.#pass(guest, guest.raw);
      return;
    }
    guest.isShaking = true;
    // Who closes its side in the middle of a handshake will not finish it.
    guest.raw.allowHalfOpen = false;
    this.#acceptor ??= this.#createAcceptor();
    this.#acceptor.accept(guest.raw);
  }

  #createAcceptor(): TlsAcceptor {
    const onSecure = (socket: TLSSocket) => {
      const guest = this.#guests.get(endsOf(socket));
      socket.allowHalfOpen = true;
      if (guest === undefined) socket.destroy();
      else this.#pass(guest, socket);
    };
    const onFailed = (address: string, reason: string, error?: unknown) => {
      this.failureCount++;
      this.#deps.log.debug({ address, why: messageOf(error ?? reason) }, "a client's handshake of TLS failed");
    };
    return new TlsAcceptor(this.#tls, { onSecure, onFailed }, (credentials) => serverSettings(credentials, GATE_MS));
  }

  /** Pools open plain connections long before they use them, whereas TLS begins at once. */
  #expire(guest: Guest): void {
    if (this.#guests.get(guest.ends) !== guest) return;
    if (guest.isShaking) this.#drop(guest);
    else this.#pass(guest, guest.raw);
  }

  #pass(guest: Guest, socket: Socket): void {
    this.#leave(guest);
    this.#deps.onPassed(socket, guest.hasPlace);
    socket.resume();
  }

  #drop(guest: Guest): void {
    if (this.#guests.get(guest.ends) !== guest) return;
    this.#leave(guest);
    guest.raw.destroy();
  }

  #leave(guest: Guest): void {
    guest.timer.cancel();
    guest.stopReading();
    this.#guests.delete(guest.ends);
    this.#surplus.delete(guest);
  }
}

function endsOf(socket: Socket): string {
  return `${socket.remoteAddress}:${socket.remotePort} ${socket.localAddress}`;
}
