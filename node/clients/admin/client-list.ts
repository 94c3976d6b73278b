/**
 * The list of this node's clients. It implements CLIENT LIST, KILL, UNBLOCK and PAUSE, and owns the ACL log.
 * - A connection sees the clients of every table that it could enter. It can close and pause only the clients of its own table.
 * - The administrator can see, close and pause all clients.
 * - If no administrator password is set, users of `default` can also close and pause the clients of tables without a password.
 */

import { randomInt } from "node:crypto";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { TableId } from "../../meta/ids.ts";
import { AclLog, type RefusedLogin } from "../auth/acl-log.ts";
import type { Client } from "../client.ts";
import type { ClientDirectory, ClientFilter } from "../commands/session.ts";
import type { ClientPause, PauseScope } from "../dispatch/pause.ts";
import type { ClientSession } from "../state/session.ts";
import { countWatchedKeys } from "./info-watches.ts";

/**
 * Returns a random start for this node's client ids.
 * The ids of different nodes must not overlap, because CLIENT TRACKING can name a connection on any node by its id.
 * For two nodes with a million connections each, the chance of an overlap is one in a hundred million.
 */
export function drawFirstClientId(): number {
  return randomInt(2 ** 32, 2 ** 48);
}

export class ClientList {
  readonly aclLog: AclLog;
  readonly #clock: Clock;
  readonly #pause: ClientPause;
  readonly #clients = new Map<number, Client>();
  #lastId: number;

  /** @param deps Client ids count up from `idsFrom`. */
  constructor(clock: Clock, pause: ClientPause, { log, idsFrom }: { readonly log: Logger; readonly idsFrom: number }) {
    this.#lastId = idsFrom;
    this.#clock = clock;
    this.#pause = pause;
    this.aclLog = new AclLog(clock, log);
  }

  get count(): number {
    return this.#clients.size;
  }

  get refusedLoginCount(): number {
    return this.aclLog.counts.auth;
  }

  /** Records a failed login of a connection that exceeded `maxclients` and so has not been admitted as a client. */
  noteRefusedAtDoor(attempt: RefusedLogin, address: string): void {
    this.aclLog.noteLogin({ ...attempt, client: `addr=${address}`, address });
  }

  noteRefusedLogin(id: number, attempt: RefusedLogin): void {
    const client = this.#clients.get(id);
    this.aclLog.noteLogin({ ...attempt, client: this.describe(client), address: client?.address ?? "" });
  }

  /** Returns the client's line of CLIENT LIST, without the newline. */
  describe(client: Client | undefined): string {
    return this.#line(client).trimEnd();
  }

  /** The number of clients that wait in a blocking command or for the end of CLIENT PAUSE. */
  get blockedCount(): number {
    let count = this.#pause.waitingCount;
    for (const client of this.#clients.values()) if (client.blocking?.isBlocked) count++;
    return count;
  }

  /** Counts clients by their current table, as CLIENT LIST shows it. Tables without clients are left out. */
  countByTable(): ReadonlyMap<TableId, number> {
    const counts = new Map<TableId, number>();
    for (const { session } of this.#clients.values()) {
      const { id } = session.access.table;
      counts.set(id, (counts.get(id) ?? 0) + 1);
    }
    return counts;
  }

  /** A number for the next client, never used again by this process. */
  nextId(): number {
    return ++this.#lastId;
  }

  add(client: Client): void {
    this.#clients.set(client.session.id, client);
  }

  remove(client: Client): void {
    this.#clients.delete(client.session.id);
    this.#pause.forget(client);
  }

  find(id: number): Client | undefined {
    return this.#clients.get(id);
  }

  all(): Iterable<Client> {
    return this.#clients.values();
  }

  /** Returns the operations of the CLIENT command, restricted to the clients that `session` may see or manage. */
  viewOf(session: ClientSession): ClientDirectory {
    return {
      list: (filter) =>
        this.#matching(session, filter)
          .filter((client) => maySee(session, client))
          .map((client) => this.#line(client, session))
          .join(""),
      own: () => this.#line(this.#clients.get(session.id), session),
      kill: (filter) => this.#kill(session, filter),
      unblock: (id, how) => {
        const client = this.#clients.get(id);
        if (!client?.blocking?.isBlocked || !mayGovern(session, client)) return false;
        client.blocking.unblock(how);
        return true;
      },
      pause: (durationMs, what) => this.#pause.begin(pauseScopesOf(session), durationMs, what),
      unpause: () => this.#pause.end(pauseScopesOf(session)),
    };
  }

  #kill(session: ClientSession, filter: ClientFilter): number {
    const killed = this.#matching(session, filter).filter((client) => mayGovern(session, client));
    for (const client of killed) {
      if (client.session === session) session.closeAfterReply();
      else client.close();
    }
    return killed.length;
  }

  #matching(session: ClientSession, filter: ClientFilter): readonly Client[] {
    const nowMs = this.#clock.monotonicMs();
    return [...this.#clients.values()].filter((client) => matches(client, filter, { session, nowMs }));
  }

  /**
   * Formats the CLIENT LIST line of `client`.
   * @param caller The session that asks for the line. The Redis version of the caller's table decides which fields appear.
   */
  #line(client: Client | undefined, caller = client?.session): string {
    if (client === undefined) return "";
    const { session } = client;
    const isRedis74 = caller?.access.table.isRedis74 === true;
    const nowMs = this.#clock.monotonicMs();
    const { inputBytes, outputBytes, pendingCount } = client.bufferUse;
    const fields: Record<string, string | number> = {
      id: session.id,
      addr: client.address,
      laddr: client.localAddress,
      fd: -1,
      name: session.identity.name,
      age: Math.floor((nowMs - client.connectedMs) / 1000),
      idle: Math.floor((nowMs - client.lastActiveMs) / 1000),
      flags: flagsOf(client, this.#pause.isWaiting(client), isRedis74),
      db: session.access.database,
      sub: session.pubsub.count("channel"),
      psub: session.pubsub.count("pattern"),
      ssub: session.pubsub.count("shard"),
      multi: session.transaction.isOpen ? session.transaction.queuedCount : -1,
      ...(isRedis74 && { watch: countWatchedKeys([session]) }),
      qbuf: inputBytes,
      "qbuf-free": 0,
      "argv-mem": 0,
      "multi-mem": 0,
      rbs: 0,
      rbp: 0,
      obl: 0,
      oll: pendingCount,
      omem: outputBytes,
      "tot-mem": inputBytes + outputBytes,
      events: "r",
      cmd: client.lastCommand,
      user: session.access.userName,
      redir: session.tracking.state?.redirectId ?? -1,
      resp: session.protocol,
      "lib-name": session.identity.libraryName,
      "lib-ver": session.identity.libraryVersion,
      table: session.access.table.name,
    };
    const text = Object.entries(fields).map(([name, value]) => `${name}=${value}`);
    return `${text.join(" ")}\n`;
  }
}

function flagsOf(client: Client, isPaused: boolean, isRedis74: boolean): string {
  const { state } = client.session.tracking;
  let flags = client.session.isMonitor ? "O" : "";
  if (client.session.isSubscribed) flags += "P";
  if (client.blocking?.isBlocked || isPaused) flags += "b";
  if (client.session.transaction.isOpen) flags += "x";
  if (state !== undefined) flags += `t${state.isRedirectBroken ? "R" : ""}${state.isBroadcast ? "B" : ""}`;
  if (client.session.isReadOnly) flags += "r";
  if (client.session.isNoEvict) flags += "e";
  if (client.session.isNoTouch && isRedis74) flags += "T";
  return flags === "" ? "N" : flags;
}

function pauseScopesOf({ access }: ClientSession): readonly PauseScope[] {
  return access.isAdmin ? ["every"] : access.governed().map(({ id }) => id);
}

function maySee(session: ClientSession, client: Client): boolean {
  return mayGovern(session, client) || session.access.couldEnter(client.session.access.owner);
}

/** Whether the session may close or unblock `client`. Only an administrator may do so to another administrator. */
function mayGovern({ access }: ClientSession, client: Client): boolean {
  const other = client.session.access;
  return access.isAdmin || (!other.isAdmin && access.governs(other.owner));
}

function matches(client: Client, filter: ClientFilter, caller: { session: ClientSession; nowMs: number }): boolean {
  if (filter.ids !== undefined && !filter.ids.includes(client.session.id)) return false;
  if (filter.address !== undefined && client.address !== filter.address) return false;
  if (filter.localAddress !== undefined && client.localAddress !== filter.localAddress) return false;
  if (filter.user !== undefined && client.session.access.userName !== filter.user) return false;
  if (filter.type !== undefined && filter.type !== (client.session.isSubscribed ? "pubsub" : "normal")) return false;
  const ageMs = caller.nowMs - client.connectedMs;
  if (filter.maxAgeSeconds !== undefined && ageMs < 1000 * filter.maxAgeSeconds) return false;
  return !(filter.isSelfSkipped === true && client.session === caller.session);
}
