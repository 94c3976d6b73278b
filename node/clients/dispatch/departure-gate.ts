/**
 * Prevents a blocked pop from taking an element for a client that has already disconnected.
 * The race: a client in BLPOP disconnects, and then another client sends LPUSH.
 * If they are on different I/O threads, the LPUSH can reach the command thread first.
 * So while a table has blocked clients on this node, commands such as LPUSH wait until every I/O thread has polled its sockets.
 * A client waits at most once per read from its socket.
 */

import type { TableId } from "../../meta/ids.ts";
import type { Client } from "../client.ts";
import type { SocketHost } from "../connection/client-socket.ts";
import type { CommandPlan } from "./command-plan.ts";

export class DepartureGate {
  readonly #sockets: Pick<SocketHost, "catchUp">;
  /** The clients that have blocked, by table. `#hasBlocked` lazily removes those that are no longer blocked. */
  readonly #blocked = new Map<TableId, Set<Client>>();

  constructor(sockets: Pick<SocketHost, "catchUp">) {
    this.#sockets = sockets;
  }

  noteBlocked(client: Client): void {
    if (this.#sockets.catchUp === undefined) return;
    this.#blocked.getOrInsertComputed(client.session.access.table.id, () => new Set()).add(client);
  }

  /** Removes a client that has closed. */
  forget(client: Client): void {
    if (client.blocking === undefined) return;
    for (const clients of this.#blocked.values()) clients.delete(client);
  }

  /**
   * Returns whether a command that can wake blocked clients, such as LPUSH, must wait until the I/O threads have polled their
   * sockets. The poll reveals blocked clients that have disconnected. If this returns true, `client` is woken after the poll.
   */
  holds(client: Client, plan: CommandPlan): boolean {
    const { access, transaction } = client.session;
    if (!client.hasNewInput || !this.#hasBlocked(access.table.id)) return false;
    if (plan.command.isExec && !transaction.queued.some((one) => one.plan.mayServeBlocked)) return false;
    this.#sockets.catchUp?.(() => {
      client.hasNewInput = false;
      client.wake();
    });
    return true;
  }

  #hasBlocked(table: TableId): boolean {
    const clients = this.#blocked.get(table);
    if (clients === undefined) return false;
    for (const client of clients) {
      if (client.blocking?.blockedCommand !== undefined) return true;
      clients.delete(client);
    }
    this.#blocked.delete(table);
    return false;
  }
}
