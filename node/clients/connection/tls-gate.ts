/**
 * Limits the number of new connections that are in "screening": the node is waiting for their first byte to detect TLS, or for
 * their TLS handshake. Screening lasts at most GATE_MS. These connections count towards `maxclients`.
 * On a full node, a few more are allowed (MAX_SURPLUS).
 */

import type { Socket } from "node:net";
import type { Clock, Timer } from "../../base/clock.ts";
import type { ClientSocket, Screening, SocketHost } from "./client-socket.ts";

/** The timeout from accept to the end of the TLS handshake. Thousands of simultaneous handshakes take several seconds. */
export const GATE_MS = 10_000;
/**
 * How many connections beyond `maxclients` may be in TLS detection or the handshake at once.
 * They are not refused outright, because their login may entitle them to a place. When one more arrives, the oldest is closed.
 */
export const MAX_SURPLUS = 8;

export interface TlsGateDeps {
  readonly clock: Clock;
  readonly sockets: SocketHost;
  /** How many connections may wait in addition to MAX_SURPLUS. */
  readonly spareCount: () => number;
  /**
   * Called when TLS detection and any handshake are done. No RESP input has been consumed.
   * `hasPlace` says whether the node was below `maxclients` when the socket arrived.
   */
  readonly onPassed: (socket: ClientSocket, hasPlace: boolean, certificateFault: string | undefined) => void;
}

interface Guest {
  readonly screening: Screening;
  readonly timer: Timer;
  readonly enteredMs: number;
}

export class TlsGate {
  readonly #deps: TlsGateDeps;
  /** The connections within `maxclients`, and those beyond it. Both sets are ordered oldest first. */
  readonly #placed = new Set<Guest>();
  readonly #surplus = new Set<Guest>();

  constructor(deps: TlsGateDeps) {
    this.#deps = deps;
  }

  /** The number of connections in screening that count towards `maxclients`. */
  get placeCount(): number {
    return this.#placed.size;
  }

  /** When the oldest connection in `#placed` was accepted, in monotonic ms. Infinity if there is none. */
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
    // Poll the socket once more (`setImmediate`) before timing out.
    // If this process was stalled, the client's data may already have arrived.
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
