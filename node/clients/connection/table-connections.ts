/**
 * Counts a node's connections by table and enforces `quota.maxConnections`.
 * On a node at `maxclients`, this module also chooses which connection to close to admit a new login.
 *
 * Invariants
 * 1. A connection counts for the table that it entered last, even after RESET. Until it enters a table, it is anonymous.
 *    The administrator's connections count for no table, and are never closed here.
 * 2. A connection of table A is closed to admit one of table B only if B is below its guaranteed minimum (GUARANTEED_PART).
 *    Afterwards, A must still have at least as many connections as B.
 */

import type { Clock } from "../../base/clock.ts";
import type { TableView } from "../../calls/tables.ts";
import type { Statistics } from "../admin/statistics.ts";
import type { TableSeat } from "../auth/access.ts";
import type { Client } from "../client.ts";
import type { TlsGate } from "./tls-gate.ts";

export const TOO_MANY_CLIENTS = "ERR max number of clients reached";
/** How long a connection to a full node may take to log in. */
export const LOGIN_MS = 2_000;
/** How long a refused connection stays open, so that the client can read the error. */
export const REFUSED_MS = 1_000;
/**
 * The extra connections allowed above `quota.maxConnections` while a table is being restored.
 * A restore has seven parallel streams, and each opens up to two connections to a node.
 */
const RESTORE_CONNECTIONS = 32;
/**
 * The fraction of `maxclients` that each table is guaranteed on a full node.
 * It is small, because the guarantee is met by closing other tables' connections.
 */
const GUARANTEED_PART = 1 / 10;
const MIN_GUARANTEED = 8;

export interface TableConnectionsDeps {
  readonly clock: Clock;
  readonly statistics: Pick<Statistics, "rejectedConnections">;
}

/**
 * A view of the new connections that are still in TLS detection or in the handshake.
 * They count towards `maxclients`, like connections that have not logged in.
 */
type Screened = Pick<TlsGate, "placeCount" | "oldestPlaceMs" | "dropOldestPlace">;

class Seat implements TableSeat {
  table: TableView | undefined = undefined;
  readonly client: Client;
  readonly moveTo: TableSeat["moveTo"];

  constructor(client: Client, move: (seat: Seat, table: TableView | undefined) => string | undefined) {
    this.client = client;
    this.moveTo = (table) => move(this, table);
  }
}

export class TableConnections {
  /** Connections that were closed to make room for a login. */
  displacedCount = 0;
  readonly #deps: TableConnectionsDeps;
  readonly #seats = new Map<Client, Seat>();
  /** The connections that have not entered a table yet, oldest first. */
  readonly #anonymous = new Set<Seat>();
  /** The connections of each table. A table without connections has no entry. */
  readonly #byTable = new Map<TableView, Set<Seat>>();

  constructor(deps: TableConnectionsDeps) {
    this.#deps = deps;
  }

  /** The number of tables that have connections. */
  get tableCount(): number {
    return this.#byTable.size;
  }

  countOf(table: TableView): number {
    return this.#byTable.get(table)?.size ?? 0;
  }

  add(client: Client): void {
    const seat = new Seat(client, this.#move);
    this.#seats.set(client, seat);
    this.#anonymous.add(seat);
    client.session.access.seat = seat;
  }

  remove(client: Client): void {
    const seat = this.#seats.get(client);
    if (seat !== undefined) this.#leave(seat);
    this.#seats.delete(client);
  }

  /** If the table has reached its `quota.maxConnections`, counts a rejection and returns the error text. */
  refuseOverQuota(table: TableView): string | undefined {
    const { maxConnections, name } = table;
    const extraCount = table.isRestoring ? RESTORE_CONNECTIONS : 0;
    if (maxConnections === undefined || this.countOf(table) < maxConnections + extraCount) return undefined;
    table.counts.addRejectedConnection();
    return `${TOO_MANY_CLIENTS} for table '${name}': its quota.maxConnections allows ${maxConnections} at each node`;
  }

  /**
   * On a node at `maxclients`, closes one connection to make room for a client of `table`.
   * Returns false if none may be closed, for example because `table` already has its guaranteed number of connections.
   */
  makeRoomFor(table: TableView, maxClients: number, screened: Screened): boolean {
    const [oldest] = this.#anonymous;
    const connectedMs = oldest?.client.connectedMs ?? Number.POSITIVE_INFINITY;
    const isOverdue = this.#deps.clock.monotonicMs() - Math.min(connectedMs, screened.oldestPlaceMs) > LOGIN_MS;
    const count = this.countOf(table);
    if (!isOverdue && count >= Math.max(MIN_GUARANTEED, GUARANTEED_PART * maxClients)) return false;
    const anonymousCount = this.#anonymous.size + screened.placeCount;
    const largest = this.#findLargest();
    if (isOverdue || (anonymousCount > 0 && anonymousCount >= largest.size)) {
      if (screened.oldestPlaceMs < connectedMs) screened.dropOldestPlace();
      else oldest?.client.close("the node has reached maxclients, and this connection has not logged in");
    } else if (largest.size > count + 1) {
      findMostIdle(largest).close("the node has reached maxclients, and its table has the most connections");
    } else return false;
    this.displacedCount++;
    return true;
  }

  #findLargest(): ReadonlySet<Seat> {
    return this.#byTable.values().reduce((most, seats) => (seats.size > most.size ? seats : most), new Set<Seat>());
  }

  readonly #move = (seat: Seat, table: TableView | undefined): string | undefined => {
    if ((table !== undefined && table === seat.table) || !this.#seats.has(seat.client)) return undefined;
    const refusal = table && this.refuseOverQuota(table);
    if (refusal !== undefined) {
      this.#deps.statistics.rejectedConnections++;
      // Commands pipelined after the failed login must not run in the connection's previous table.
      // Each still gets an error, because some libraries report a failure only when their whole handshake has replies.
      seat.client.refuseAll(refusal, REFUSED_MS);
      return refusal;
    }
    this.#leave(seat);
    seat.table = table;
    if (table !== undefined) this.#byTable.set(table, (this.#byTable.get(table) ?? new Set<Seat>()).add(seat));
    else if (!seat.client.session.access.isAdmin) this.#anonymous.add(seat);
    return undefined;
  };

  #leave(seat: Seat): void {
    this.#anonymous.delete(seat);
    if (seat.table === undefined) return;
    const seats = this.#byTable.get(seat.table);
    seats?.delete(seat);
    if (seats?.size === 0) this.#byTable.delete(seat.table);
  }
}

/**
 * Returns the best connection to close.
 * It prefers those for which `isInUse` is false, and then the one that has been idle longest.
 */
function findMostIdle(seats: ReadonlySet<Seat>): Client {
  return seats
    .values()
    .map(({ client }) => client)
    .reduce((best, client) => {
      const order = Number(isInUse(client)) - Number(isInUse(best)) || client.lastActiveMs - best.lastActiveMs;
      return order < 0 ? client : best;
    });
}

function isInUse({ queue, session, bufferUse }: Client): boolean {
  const { transaction } = session;
  if (session.isSubscribed || session.isMonitor || transaction.isOpen || transaction.isWatching) return true;
  return !queue.isEmpty || bufferUse.inputBytes + bufferUse.outputBytes > 0;
}
