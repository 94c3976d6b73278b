/**
 * Reads the first command of a connection that exceeds `maxclients`, to find out who is connecting.
 * This lets a full node still admit the administrator, and clients of tables that have few connections.
 * - A login identifies the administrator or a table. So does a SELECT of a table that has no password.
 * - Any other command counts as coming from the table `default`.
 * - Only a few connections can wait for this check. Beyond that, the oldest is refused.
 */

import type { Argv } from "../../base/argv.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { isLoopback, socketAddress } from "../../base/network/host-port.ts";
import type { Tables, TableView } from "../../calls/tables.ts";
import { Decoder } from "../../resp/decoder.ts";
import { UNAUTHENTICATED_LIMITS } from "../../resp/limits.ts";
import { Access, describeRefusedLogin, isRefusal } from "../auth/access.ts";
import type { RefusedLogin } from "../auth/acl-log.ts";
import { readLogin } from "../commands/connection/connection.ts";
import type { ClientSocket } from "./client-socket.ts";
import { LOGIN_MS } from "./table-connections.ts";

/** How many administrator connections are allowed beyond `maxclients`. */
export const ADMIN_CONNECTIONS = 16;
/** How many connections beyond `maxclients` may wait here for their first command. */
export const MAX_WAITING = 16;
/** How much of a connection's first command is buffered here. */
const MAX_BYTES = 16 * 1024;

export interface LoginDoorDeps {
  readonly clock: Clock;
  readonly tables: Tables;
  /** How many connections may wait in addition to MAX_WAITING. */
  readonly spareCount: () => number;
  readonly onWrongPassword: (attempt: RefusedLogin, address: string) => void;
}

/** The callbacks for a waiting connection. Exactly one is called, unless the client disconnects first. */
interface Outcome {
  /** Admits the connection. The input read so far has been pushed back with `unshift`, so the login then runs as a normal command. */
  readonly admit: (owner: TableView | "admin") => void;
  readonly refuse: () => void;
}

interface Guest {
  readonly refuse: () => void;
}

export class LoginDoor {
  readonly #deps: LoginDoorDeps;
  /** The longest waiting first. */
  readonly #waiting = new Set<Guest>();

  constructor(deps: LoginDoorDeps) {
    this.#deps = deps;
  }

  /** Waits for the first command of a connection beyond the limit. */
  ask(socket: ClientSocket, { admit, refuse }: Outcome): void {
    const decoder = new Decoder(UNAUTHENTICATED_LIMITS);
    const chunks: Buffer[] = [];
    const leave = this.#wait(socket, refuse, (chunk) => {
      chunks.push(chunk);
      decoder.feed(chunk);
      const got = decoder.next();
      if (got === "more" && decoder.heldBytes < MAX_BYTES) return;
      leave();
      // If the first command is malformed or longer than MAX_BYTES, treat the client as one that does not log in.
      const owner = got === "command" ? this.#identify(decoder.argv, socket) : ownerOf(this.#accessOf(socket));
      if (owner === undefined) refuse();
      else {
        socket.pause();
        socket.unshift(Buffer.concat(chunks));
        admit(owner);
        socket.resume();
      }
    });
  }

  /** Refuses all waiting connections. */
  close(): void {
    for (const { refuse } of [...this.#waiting]) refuse();
  }

  /**
   * Passes the socket's input to `onData`, and returns a function that ends the wait.
   * The connection is refused if it times out or is displaced first.
   */
  #wait(socket: ClientSocket, refuse: () => void, onData: (chunk: Buffer) => void): () => void {
    let timer: Timer | undefined;
    const leave = () => {
      timer?.cancel();
      this.#waiting.delete(guest);
      socket.off("data", onData).off("end", giveUp).off("close", giveUp).off("error", giveUp);
    };
    const giveUp = () => {
      leave();
      // A client that has left needs no answer.
      if (!socket.destroyed) refuse();
    };
    const guest: Guest = { refuse: giveUp };
    const [oldest] = this.#waiting;
    if (this.#waiting.size >= MAX_WAITING + this.#deps.spareCount()) oldest?.refuse();
    this.#waiting.add(guest);
    timer = this.#deps.clock.after(LOGIN_MS, giveUp);
    socket.on("data", onData).on("end", giveUp).on("close", giveUp).on("error", giveUp);
    return leave;
  }

  /**
   * Determines from a connection's first command (such as AUTH or SELECT) whether it belongs to a table or to the administrator.
   * Returns undefined to refuse the connection. Credentials are only checked here: the connection is not logged in.
   */
  #identify(argv: Argv, socket: ClientSocket): TableView | "admin" | undefined {
    const { tables, onWrongPassword } = this.#deps;
    const access = this.#accessOf(socket);
    const name = argv.text(0).toLowerCase();
    if (name === "select" && argv.count === 2) {
      // As in the dispatcher, SELECT needs a login unless `default` is open or does not exist.
      const isAllowed = access.isAuthenticated || !access.table.exists;
      return isAllowed && access.select(argv.text(1)) === undefined ? ownerOf(access) : undefined;
    }
    const login = readLogin(argv);
    const error = login && access.authenticate(login.user, login.password);
    if (login === undefined || error === undefined || !isRefusal(error)) return ownerOf(access);
    const attempt = describeRefusedLogin(tables, name === "auth" ? "auth" : "hello", login);
    onWrongPassword(attempt, socketAddress(socket.remoteAddress, socket.remotePort));
    return undefined;
  }

  #accessOf(socket: ClientSocket): Access {
    return new Access(this.#deps.tables, !isLoopback(socket.remoteAddress));
  }
}

function ownerOf(access: Access): TableView | "admin" | undefined {
  if (access.isAdmin) return "admin";
  return access.isAuthenticated ? access.table : undefined;
}
