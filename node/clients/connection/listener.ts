/**
 * The listener of the client port.
 * - It accepts connections up to `maxclients`. Beyond that, it admits administrators.
 *   It may also admit a table's client by closing another connection (table-connections.ts).
 * - Once a second, it closes the connections that are idle or do not read.
 * - When it stops, commands in flight get a limited time to finish.
 * - While TLS is on, connections pass the TlsGate first, so that even a refusal reaches the client in its own protocol.
 */

import { createServer, type Server, type Socket } from "node:net";
import { type Clock, every, type Timer } from "../../base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../base/errors.ts";
import type { Service } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/log.ts";
import { hostPort, isLoopback } from "../../base/network/host-port.ts";
import { createChainCheck } from "../../base/tls/credentials.ts";
import { errorReply } from "../../calls/replies/refusals.ts";
import type { TableView } from "../../calls/tables.ts";
import type { ClientList } from "../admin/client-list.ts";
import type { Statistics } from "../admin/statistics.ts";
import { ClientSession, type SessionServices } from "../state/session.ts";
import { type ClientSocket, keepAliveAfter, type SocketHost } from "./client-socket.ts";
import type { ClientTls } from "./client-tls.ts";
import { Connection, type ConnectionDeps } from "./connection.ts";
import { ExternalPort } from "./external-port.ts";
import { ADMIN_CONNECTIONS, LoginDoor, MAX_WAITING } from "./login-door.ts";
import { PROTECTED_HINT, PROTECTED_TEXT } from "./protected-mode.ts";
import { REFUSED_MS, type TableConnections, TOO_MANY_CLIENTS } from "./table-connections.ts";
import { MAX_SURPLUS, TlsGate } from "./tls-gate.ts";

/** How long commands in flight may take to finish when the node stops. */
const DRAIN_MS = 2_000;
/**
 * After this much of DRAIN_MS has passed, a draining connection's new input is no longer executed.
 * Otherwise a client that always has a command in flight would never finish draining.
 */
const DRAIN_READ_MS = 500;
const SWEEP_MS = 1_000;
/**
 * The limit on refused sockets that are kept open to deliver the error.
 * Each costs an open file, so any more are closed without a reply.
 */
const MAX_REFUSED = 16;
/**
 * On a node at `maxclients`, this fraction of `maxclients` may additionally wait for a TLS handshake, and as many again for a
 * login. This applies only as far as file descriptors are free.
 */
const SPARE_PART = 1 / 20;
/**
 * How many sockets may be open on top of the clients' budget of file descriptors: refused connections, connections that may still
 * log in, and administrators.
 */
export const SURPLUS_SOCKETS = MAX_REFUSED + MAX_WAITING + ADMIN_CONNECTIONS;
/** The length of the kernel's accept queue, like Redis's tcp-backlog. */
const BACKLOG = 511;

const TLS_REQUIRED_TEXT = "ERR this port requires TLS: connect with rediss://, or with redis-cli --tls";

/** The listener's settings that can change at run time. */
export interface ListenerSettings {
  maxClients: number;
  /** Connections that are idle for this long are closed. 0 disables the timeout. */
  idleMs: number;
  /** In protected mode, a standalone node accepts only loopback connections while the table `default` has no password. */
  readonly isStandalone: boolean;
  /** The TCP keepalive delay for new connections. 0 disables keepalive. */
  keepAliveMs: number;
}

export interface ListenerDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly clients: ClientList;
  readonly tableConnections: TableConnections;
  /** The open files that clients may take. */
  readonly maxSockets: number;
  readonly statistics: Statistics;
  readonly services: SessionServices;
  readonly connection: Omit<ConnectionDeps, "onClosed">;
  readonly settings: ListenerSettings;
  readonly tls: ClientTls;
  readonly sockets: SocketHost;
  /** The port for external clients that the topology names now. */
  readonly externalPort: () => number | undefined;
}

export class Listener implements Service {
  readonly #address: { readonly host: string; readonly port: number };
  readonly #deps: ListenerDeps;
  readonly #server: Server;
  readonly #external: ExternalPort;
  #hasLoggedProtection = false;
  readonly #connections = new Set<Connection>();
  /** The connections that use TLS, each with its client's certificates if the port asks for them. */
  readonly #secure = new Map<Connection, string | undefined>();
  readonly #door: LoginDoor;
  readonly #gate: TlsGate;
  #timer: Timer | undefined;
  #onEmpty: (() => void) | undefined;
  #refusedCount = 0;

  constructor(address: { readonly host: string; readonly port: number }, deps: ListenerDeps) {
    this.#address = address;
    this.#deps = deps;
    const { clock, clients, services, tls, log, sockets } = deps;
    const spareCount = () => {
      const { maxClients } = deps.settings;
      return Math.floor(Math.min(SPARE_PART * maxClients, (deps.maxSockets - maxClients) / 2));
    };
    this.#door = new LoginDoor({
      clock,
      tables: services.tables,
      spareCount,
      onWrongPassword: (attempt, address) => clients.noteRefusedAtDoor(attempt, address),
    });
    this.#gate = new TlsGate({
      clock,
      sockets,
      spareCount,
      onPassed: (socket, hasPlace, fault) => this.#admit(socket, hasPlace, fault),
    });
    tls.onRequired = () => this.#drainPlain();
    tls.onClientCasChange = (ca) => this.#closeUntrusted(ca);
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket));
    this.#external = new ExternalPort(
      { host: address.host, backlog: BACKLOG },
      { clock, log, wanted: deps.externalPort, onConnection: (socket) => this.#accept(socket) },
    );
    // Defer the call, because the port is read from the routes, and they receive a new topology after the tables do.
    services.tables.onUpdate(() => queueMicrotask(this.#external.follow));
  }

  /** The port in use, once started. */
  get port(): number {
    const address = this.#server.address();
    return typeof address === "object" && address !== null ? address.port : this.#address.port;
  }

  /** Clients that do not use TLS. */
  get plainCount(): number {
    return this.#connections.size - this.#secure.size;
  }

  /** @throws OperatingError `ListenFailed` when the port cannot be taken. */
  start(): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const { host, port } = this.#address;
    this.#server.once("error", (error) => {
      const hint =
        codeOf(error) === "EADDRINUSE" ? "another process uses it: stop it or choose another port" : messageOf(error);
      reject(
        new OperatingError("ListenFailed", `cannot listen for clients on ${hostPort(host, port)}: ${hint}`, {
          cause: error,
        }),
      );
    });
    this.#server.listen({ host, port, backlog: BACKLOG }, () => {
      this.#timer = every(this.#deps.clock, SWEEP_MS, this.#sweep);
      this.#external.start();
      resolve();
    });
    return promise;
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#server.close();
    this.#external.stop();
    this.#gate.close();
    this.#door.close();
    if (this.#connections.size === 0) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onEmpty = resolve;
    for (const connection of [...this.#connections]) connection.drain(false);
    const reading = this.#deps.clock.after(DRAIN_READ_MS, () => {
      for (const connection of [...this.#connections]) connection.drain(true);
    });
    const timer = this.#deps.clock.after(DRAIN_MS, resolve);
    if (this.#connections.size > 0) await promise;
    reading.cancel();
    timer.cancel();
    for (const connection of [...this.#connections]) connection.close();
  }

  #accept(socket: Socket): void {
    const { statistics, settings, tls, sockets } = this.#deps;
    statistics.connectionCount++;
    const hasPlace = this.#takenCount < settings.maxClients;
    if (sockets.isFull) {
      statistics.rejectedConnections++;
      socket.destroy();
    } else if (tls.mode === "disabled") this.#admit(sockets.adopt(socket), hasPlace);
    else this.#gate.enter(socket, hasPlace);
  }

  get #takenCount(): number {
    return this.#deps.clients.count + this.#gate.placeCount;
  }

  /**
   * Accepts or refuses a new connection, after any TLS handshake.
   * @param hasPlace Whether the node was below `maxclients` when the socket arrived.
   */
  #admit(socket: ClientSocket, hasPlace: boolean, certificateFault?: string): void {
    const { settings, services } = this.#deps;
    const { tables } = services;
    if (settings.isStandalone && tables.isProtected && tables.default.isOpen && !isLoopback(socket.remoteAddress)) {
      if (!this.#hasLoggedProtection) this.#deps.log.warn({ address: socket.remoteAddress }, PROTECTED_HINT);
      this.#hasLoggedProtection = true;
      this.#refuse(socket, PROTECTED_TEXT);
      return;
    }
    if (this.#lacksTls(socket)) this.#refuse(socket, TLS_REQUIRED_TEXT);
    else if (certificateFault !== undefined) this.#refuse(socket, `ERR ${certificateFault}`);
    else if (hasPlace || this.#takenCount < settings.maxClients) this.#open(socket);
    else if (this.#isOneOpenTable && !(services.tables.hasAdmin && this.#hasRoomForAdmin)) this.#refuse(socket);
    else {
      const admit = (owner: TableView | "admin") => {
        const refusal = this.#lacksTls(socket) ? TLS_REQUIRED_TEXT : this.#findPlace(owner);
        if (refusal === undefined) this.#open(socket, owner === "admin" ? undefined : owner);
        else this.#refuse(socket, refusal);
      };
      this.#door.ask(socket, { admit, refuse: () => this.#refuse(socket) });
    }
  }

  /**
   * Whether `default` is the only table and has no password. All connections then belong to it from the start, so none is closed
   * to admit another.
   */
  get #isOneOpenTable(): boolean {
    const { tables } = this.#deps.services;
    return tables.default.isOpen && tables.all().every((table) => table === tables.default);
  }

  get #hasRoomForAdmin(): boolean {
    return this.#takenCount < this.#deps.settings.maxClients + ADMIN_CONNECTIONS;
  }

  /** Tries to make room for a connection that arrived at `maxclients`. Returns an error text if it must be refused. */
  #findPlace(owner: TableView | "admin"): string | undefined {
    const { settings, tableConnections } = this.#deps;
    if (owner === "admin") return this.#hasRoomForAdmin ? undefined : TOO_MANY_CLIENTS;
    const refusal = tableConnections.refuseOverQuota(owner);
    if (refusal !== undefined || this.#takenCount < settings.maxClients) return refusal;
    const hasPlace = !this.#isOneOpenTable && tableConnections.makeRoomFor(owner, settings.maxClients, this.#gate);
    return hasPlace ? undefined : TOO_MANY_CLIENTS;
  }

  #lacksTls(socket: ClientSocket): boolean {
    return this.#deps.tls.mode === "required" && !socket.encrypted;
  }

  /** Closes the connections whose certificate none of the CAs in `ca` has issued. */
  #closeUntrusted(ca: string): void {
    const isTrusted = createChainCheck(ca);
    for (const [connection, chain] of [...this.#secure]) {
      if (!isTrusted(chain ?? "")) connection.close("the CA of its certificate is no longer trusted");
    }
  }

  /** Closes the plaintext connections when TLS becomes required. Their pending commands are answered first. */
  #drainPlain(): void {
    const { clock } = this.#deps;
    const plain = [...this.#connections].filter((connection) => !this.#secure.has(connection));
    const each = (act: (connection: Connection) => void) => () => {
      for (const connection of plain) if (this.#connections.has(connection)) act(connection);
    };
    // Start draining in a later turn, because one of these connections may be running the CONFIG SET that made TLS required.
    clock.after(
      0,
      each((connection) => connection.drain(false)),
    );
    clock.after(
      DRAIN_READ_MS,
      each((connection) => connection.drain(true)),
    );
    clock.after(
      DRAIN_MS,
      each((connection) => connection.close()),
    );
  }

  /**
   * Creates the session and connection for an accepted socket.
   * @param table The table that the client is about to log in to. The connection counts towards that table at once, because other
   * connections may be admitted before the login command runs.
   */
  #open(socket: ClientSocket, table?: TableView): void {
    const { clients, settings, services } = this.#deps;
    if (settings.keepAliveMs > 0) socket.setKeepAlive(keepAliveAfter(settings.keepAliveMs));
    const session = new ClientSession(clients.nextId(), services, !isLoopback(socket.remoteAddress));
    session.isExternal = this.#external.has(socket);
    const connection = new Connection(socket, session, { ...this.#deps.connection, onClosed: this.#forget });
    this.#connections.add(connection);
    if (socket.encrypted) this.#secure.set(connection, socket.certificateChain);
    clients.add(connection);
    this.#deps.tableConnections.add(connection);
    if (table !== undefined) session.access.seat.moveTo(table);
    connection.open();
  }

  /** Sends the error and closes the socket. A timer destroys the socket in any case, because the client might never close it. */
  #refuse(socket: ClientSocket, text = TOO_MANY_CLIENTS): void {
    this.#deps.statistics.rejectedConnections++;
    socket.on("error", () => socket.destroy());
    // If too many refused sockets are still open, close this one without an error reply. With TLS the limit is lower, because
    // MAX_SURPLUS of the same file descriptors are reserved for handshakes beyond `maxclients`.
    if (this.#refusedCount >= MAX_REFUSED - (this.#deps.tls.mode === "disabled" ? 0 : MAX_SURPLUS)) {
      socket.destroy();
      return;
    }
    this.#refusedCount++;
    const timer = this.#deps.clock.after(REFUSED_MS, () => socket.destroy());
    socket.on("close", () => {
      this.#refusedCount--;
      timer.cancel();
    });
    socket.resume();
    socket.write(errorReply(text));
    socket.end();
  }

  readonly #forget = (connection: Connection): void => {
    this.#connections.delete(connection);
    this.#secure.delete(connection);
    this.#deps.clients.remove(connection);
    this.#deps.tableConnections.remove(connection);
    if (this.#connections.size === 0) this.#onEmpty?.();
  };

  readonly #sweep = (): void => {
    const { clock, statistics, settings } = this.#deps;
    statistics.tick();
    const nowMs = clock.monotonicMs();
    for (const connection of [...this.#connections]) connection.sweep(nowMs, settings.idleMs);
    this.#deps.connection.memory.tick();
  };
}
