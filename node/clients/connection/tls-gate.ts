/**
 * The limits on connections that are being screened while TLS is on: their first byte, or their handshake, is still awaited.
 * None stays longer than GATE_MS, and each one counts, either against `maxclients` or as one of a few beyond it.
 */

import type { Socket } from "node:net";
import type { Clock, Timer } from "../../base/clock.ts";
import type { ClientSocket, Screening, SocketHost } from "./client-socket.ts";

/** From the accept to the end of the handshake. Thousands of clients that connect at once take some seconds. */
export const GATE_MS = 10_000;
/** Connections beyond `maxclients`, which may still get a place by their login. The longest waiting makes room for a new one. */
export const MAX_SURPLUS = 8;

export interface TlsGateDeps {
  readonly clock: Clock;
  readonly sockets: SocketHost;
  /** How many connections may wait in addition to MAX_SURPLUS. */
  readonly spareCount: () => number;
  /** Nothing has been read from the socket yet. `hasPlace` is what it entered with. */
  readonly onPassed: (socket: ClientSocket, hasPlace: boolean, certificateFault: string | undefined) => void;
}

interface Guest {
  readonly screening: Screening;
  readonly timer: Timer;
  readonly enteredMs: number;
}

export class TlsGate {
  readonly #deps: TlsGateDeps;
  /** Both sets have the oldest first. */
  readonly #placed = new Set<Guest>();
  readonly #surplus = new Set<Guest>();

  constructor(deps: TlsGateDeps) {
    this.#deps = deps;
  }

  /** Connections here that hold one of the places of `maxclients`. */
  get placeCount(): number {
    return this.#placed.size;
  }

  /** When the oldest of them came, in monotonic ms. Infinity if there is none. */
  get oldestPlaceMs(): number {
    const [oldest] = this.#placed;
    return oldest?.enteredMs ?? Number.POSITIVE_INFINITY;
  }

  dropOldestPlace(): void {
    const [oldest] = this.#placed;
    if (oldest !== undefined) this.#drop(oldest);
  }

  enter(accepted: Socket, hasPlace: boolean): void {
    const { clock, sockets, onPassed, spareCount } = this.#deps;
    const [oldest] = this.#surplus;
    if (!hasPlace && oldest !== undefined && this.#surplus.size >= MAX_SURPLUS + spareCount()) this.#drop(oldest);
    const screening = sockets.screen(accepted, {
      onPassed: (socket, certificateFault) => {
        this.#leave(guest);
        onPassed(socket, hasPlace, certificateFault);
      },
      onClosed: () => this.#leave(guest),
    });
    // The sockets are read first, in case this process was stalled.
    const timer = clock.after(GATE_MS, () => setImmediate(() => screening.expire()));
    const guest: Guest = { screening, timer, enteredMs: clock.monotonicMs() };
    (hasPlace ? this.#placed : this.#surplus).add(guest);
  }

  close(): void {
    for (const guest of [...this.#placed, ...this.#surplus]) this.#drop(guest);
  }

  #drop(guest: Guest): void {
    this.#leave(guest);
    guest.screening.drop();
  }

  #leave(guest: Guest): void {
    guest.timer.cancel();
    this.#placed.delete(guest);
    this.#surplus.delete(guest);
  }
}
