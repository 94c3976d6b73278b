/**
 * Decides which commands may be dispatched while earlier commands of the connection have no reply yet.
 * A command that must wait for those replies costs a pipeline one round trip to the leader.
 */

import type { Argv } from "../../base/argv.ts";
import type { Command } from "../../commands/table/command.ts";
import type { Client } from "../client.ts";
import type { Session } from "../commands/session.ts";

/** Whether the connection's lane can begin another call now, within its limits on the replies that are owed to the client. */
export function hasRoomForCall({ session: { lane }, queue }: Client): boolean {
  return !lane.isHeldUp && lane.window.hasRoomBeside(queue.callCount);
}

/** Whether a session command may run ahead of pending replies. Its own reply still leaves after them. */
export function mayRunEarly(client: Client, command: Command<Session>, argv: Argv): boolean {
  const { transaction, access, lane } = client.session;
  if (command.isExec) return transaction.isSingleCall && hasRoomForCall(client);
  // Tracking clients take the reply to PING or ECHO as proof that they have the invalidations of their earlier writes.
  if (lane.origin !== undefined && (command.name === "ping" || command.name === "echo")) return false;
  if (command.name !== "select") return command.traits.includes("pipelined");
  // Each call carries its database. But a reply is counted, tracked and limited in the connection's current table.
  const place = access.findSelected(argv.text(1), access.database);
  return typeof place === "string" || place.tableName === access.table.name;
}
