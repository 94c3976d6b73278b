/**
 * The way in for the administrator where `maxclients` is reached, so that no team can keep out who could help.
 * A connection beyond the limit is admitted if its first command logs in as administrator; else it is refused, as all of them
 * are in Redis. It may take a moment to say so, and only a few wait at once: the longest waiting makes room for a new one.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { socketAddress } from "../../base/network/host-port.ts";
import { ADMIN_USER, type Tables } from "../../calls/tables.ts";
import { Decoder } from "../../resp/decoder.ts";
import { UNAUTHENTICATED_LIMITS } from "../../resp/limits.ts";
import { type Login, readLogin } from "../commands/connection/connection.ts";
import type { ClientSocket } from "./client-socket.ts";

/** Connections of administrators beyond `maxclients`. */
export const ADMIN_CONNECTIONS = 16;
/** Connections beyond it that have not said yet who they are. */
export const MAX_WAITING = 16;
/** How long they may take. */
const LOGIN_MS = 2_000;
/** What they may send meanwhile. */
const MAX_BYTES = 16 * 1024;

export interface AdminDoorDeps {
  readonly clock: Clock;
  readonly tables: Tables;
  /** Told the address of who gave a wrong administrator's password. */
  readonly onWrongPassword: (address: string) => void;
}

/** What becomes of a connection that does not leave: one of these is called, once. */
interface Outcome {
  /** All that was read is still to be read from the socket: the login, too. */
  readonly admit: () => void;
  readonly refuse: () => void;
}

interface Guest {
  readonly refuse: () => void;
}

export class AdminDoor {
  readonly #deps: AdminDoorDeps;
  /** The longest waiting first. */
  readonly #waiting = new Set<Guest>();

  constructor(deps: AdminDoorDeps) {
    this.#deps = deps;
  }

  /** Waits for the first command of a connection beyond the limit. */
  ask(socket: ClientSocket, { admit, refuse }: Outcome): void {
    if (!this.#deps.tables.hasAdmin) {
      refuse();
      return;
    }
    const decoder = new Decoder(UNAUTHENTICATED_LIMITS);
    const chunks: Buffer[] = [];
    const leave = this.#wait(socket, refuse, (chunk) => {
      chunks.push(chunk);
      decoder.feed(chunk);
      const got = decoder.next();
      if (got === "more" && decoder.heldBytes < MAX_BYTES) return;
      leave();
      const login = got === "command" ? readLogin(decoder.argv) : undefined;
      if (login === undefined || !this.#isAdmin(login, socket)) refuse();
      else {
        socket.pause();
        socket.unshift(Buffer.concat(chunks));
        admit();
        socket.resume();
      }
    });
  }

  /** Refuses those that wait. */
  close(): void {
    for (const { refuse } of [...this.#waiting]) refuse();
  }

  /** Hands on what arrives until the function that it gives back is called, or refuses the connection. */
  #wait(socket: ClientSocket, refuse: () => void, onData: (chunk: Buffer) => void): () => void {
    let timer: Timer | undefined;
    const leave = () => {
      timer?.cancel();
      this.#waiting.delete(guest);
      socket.off("data", onData).off("end", giveUp).off("close", giveUp).off("error", giveUp);
    };
    const giveUp = () => {
      leave();
      // Who has left needs no answer.
      if (!socket.destroyed) refuse();
    };
    const guest: Guest = { refuse: giveUp };
    const [oldest] = this.#waiting;
    if (this.#waiting.size >= MAX_WAITING) oldest?.refuse();
    this.#waiting.add(guest);
    timer = this.#deps.clock.after(LOGIN_MS, giveUp);
    socket.on("data", onData).on("end", giveUp).on("close", giveUp).on("error", giveUp);
    return leave;
  }

  #isAdmin({ user, password }: Login, socket: ClientSocket): boolean {
    if (user !== ADMIN_USER) return false;
    const { tables, onWrongPassword } = this.#deps;
    if (tables.isAdminPassword(password)) return true;
    onWrongPassword(socketAddress(socket.remoteAddress, socket.remotePort));
    return false;
  }
}
