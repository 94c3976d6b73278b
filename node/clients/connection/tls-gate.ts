/**
 * The limits on connections that are being screened while TLS is on: their first byte, or their handshake, is still awaited.
 * None stays longer than GATE_MS, and each one counts, either against `maxclients` or as one of a few beyond it.
 */

import type { Socket } from "node:net";
import type { Clock, Timer } from "../../base/clock.ts";
import type { ClientSocket, Screening, SocketHost } from "./client-socket.ts";

/** From the accept to the end of the handshake. Thousands of clients that connect at once take some seconds. */
export const GATE_MS = 10_000;
/** Connections beyond `maxclients`, which may be the administrator's. The longest waiting makes room for a new one. */
export const MAX_SURPLUS = 8;

export interface TlsGateDeps {
  readonly clock: Clock;
  readonly sockets: SocketHost;
  /** Nothing has been read from the socket yet. `hasPlace` is what it entered with. */
  readonly onPassed: (socket: ClientSocket, hasPlace: boolean, certificateFault: string | undefined) => void;
}

interface Guest {
  readonly screening: Screening;
  readonly timer: Timer;
}

export class TlsGate {
  readonly #deps: TlsGateDeps;
  readonly #guests = new Set<Guest>();
  readonly #surplus = new Set<Guest>();

  constructor(deps: TlsGateDeps) {
    this.#deps = deps;
  }

  /** Connections here that hold one of the places of `maxclients`. */
  get placeCount(): number {
    return this.#guests.size - this.#surplus.size;
  }

  enter(accepted: Socket, hasPlace: boolean): void {
    const { clock, sockets, onPassed } = this.#deps;
    const [oldest] = this.#surplus;
    if (!hasPlace && oldest !== undefined && this.#surplus.size >= MAX_SURPLUS) this.#drop(oldest);
    const screening = sockets.screen(accepted, {
      onPassed: (socket, certificateFault) => {
        this.#leave(guest);
        onPassed(socket, hasPlace, certificateFault);
      },
      onClosed: () => this.#leave(guest),
    });
    // The sockets are read first, in case this process was stalled.
    const timer = clock.after(GATE_MS, () => setImmediate(() => screening.expire()));
    const guest: Guest = { screening, timer };
    this.#guests.add(guest);
    if (!hasPlace) this.#surplus.add(guest);
  }

  close(): void {
    for (const guest of [...this.#guests]) this.#drop(guest);
  }

  #drop(guest: Guest): void {
    this.#leave(guest);
    guest.screening.drop();
  }

  #leave(guest: Guest): void {
    guest.timer.cancel();
    this.#guests.delete(guest);
    this.#surplus.delete(guest);
  }
}
