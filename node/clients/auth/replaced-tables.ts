/**
 * Closes connections that lose their login, tracking or MONITOR when their table is deleted and recreated with the same name.
 * Client libraries set these up only when they connect, so they must be made to reconnect.
 *
 * The connections are closed only once the new table exists, so that the next login succeeds. Until then, their commands get an
 * error. Subscribers and ACL users are closed earlier, when the table is deleted (pubsub/subscriber.ts, user-gate.ts).
 */

import type { Tables, TableView } from "../../calls/tables.ts";
import type { ClientList } from "../admin/client-list.ts";
import type { ClientSession } from "../state/session.ts";
import type { Trackers } from "../tracking/trackers.ts";

export interface ReplacedTablesDeps {
  readonly tables: Tables;
  readonly clients: ClientList;
  readonly trackers: Trackers;
}

export function closeClientsOfReplacedTables(deps: ReplacedTablesDeps): void {
  deps.tables.onEntryChange(() => {
    for (const client of [...deps.clients.all()]) {
      if (isStranded(client.session, deps)) client.close("its table was deleted and created again");
    }
  });
}

function isStranded(session: ClientSession, { tables, trackers }: ReplacedTablesDeps): boolean {
  const { access } = session;
  const successorOf = (table: TableView) => (table.exists ? undefined : tables.named(table.name));
  const isLockedOut = (table: TableView) => {
    const successor = successorOf(table);
    return successor !== undefined && !access.couldEnter(successor);
  };
  if (access.needed.some(isLockedOut)) return true;
  // An ordinary connection switches to the recreated table with its next command.
  // A tracking or MONITOR connection may never send another command, so it must be closed.
  const tracked = trackers.of(session)?.table;
  if (tracked !== undefined && successorOf(tracked) !== undefined) return true;
  return session.isMonitor && !access.isAdmin && access.entered.some((table) => successorOf(table) !== undefined);
}
