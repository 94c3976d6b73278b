/**
 * Closes the connections whose login would now be refused, after a change of passwords or users. All others stay open.
 * The check runs once for each such change, so commands pay nothing for it.
 */

import type { Tables } from "../../calls/tables.ts";
import type { ClientList } from "../admin/client-list.ts";

/** Call it before any other listener of `tables` is added that asks which tables a connection could enter. */
export function closeRevokedLogins(tables: Tables, clients: ClientList): void {
  const recheck = () => {
    for (const client of [...clients.all()]) {
      const { session } = client;
      const why = session.access.recheck();
      if (why !== undefined) client.close(why);
      // A RESP3 subscriber keeps its subscriptions when it selects another table.
      else if (session.isSubscribed) session.pubsub.closeIfShutOut((table) => session.access.couldEnter(table));
    }
  };
  tables.onPasswordsChange(recheck);
  tables.onUsersChange(recheck);
}
