/** Sends one command on a new connection, and then closes the connection. */

import type { Words } from "../../support/clients/resp-client.ts";
import { clientPortOf } from "../cluster/ports.ts";
import type { TableSettings } from "../plan/setup.ts";
import { logIn } from "./connection-kinds.ts";

/** Follows at most one MOVED redirection. Throws the same errors as `RespClient.ask`. */
export async function askOnce(table: TableSettings, command: Words, port = clientPortOf(0)): Promise<unknown> {
  const connection = await logIn(port, { table, database: 0, kinds: [] });
  try {
    return await connection.ask(...command);
  } catch (error) {
    const moved = /^MOVED \d+ .*:(\d+)$/.exec((error as Error).message)?.[1];
    if (moved === undefined || port !== clientPortOf(0)) throw error;
    return await askOnce(table, command, Number(moved));
  } finally {
    connection.close();
  }
}
