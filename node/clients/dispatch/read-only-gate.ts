/**
 * Refuses writes to read-only tables early, on the client's node. The real enforcement is in the slots (shard/slot-shard.ts).
 * These checks cover writes that would not fail there right away: those queued by MULTI,
 * split over several leaders, or already blocked.
 */

import { type Command, isPlainWrite } from "../../commands/table/command.ts";
import { readOnlyText } from "../../shard/read-only-text.ts";
import type { Client } from "../client.ts";
import type { Session } from "../commands/session.ts";

/** The error for a write to a read-only table. Undefined for every other command or table. */
export function refusalAsWrite({ session }: Client, command: Command<Session>): string | undefined {
  const { table } = session.access;
  return table.isReadOnly && command.scope === "data" && isPlainWrite(command) ? readOnlyText(table) : undefined;
}

/**
 * Unblocks, with an error, the clients whose table is now read-only and whose blocked command is a write,
 * such as BLPOP or XREADGROUP.
 */
export function releaseBlockedWriters(clients: Iterable<Client>): void {
  for (const { blocking } of [...clients]) {
    const blocked = blocking?.blockedCommand;
    if (blocked?.table.isReadOnly && blocked.command.isWrite) blocking?.unblock({ error: readOnlyText(blocked.table) });
  }
}
