/**
 * Helpers to define session commands. Each command is one row, like a data command (commands/table/command-rows.ts).
 * `keys` is optional, because few session commands take keys.
 */

import type { SessionCommand } from "../../commands/table/command.ts";
import { createRecord, type ReadFlag, type Row } from "../../commands/table/command-rows.ts";
import type { KeySpec } from "../../commands/table/keys.ts";
import type { Session } from "./session.ts";

export type Execute = SessionCommand<Session>["execute"];
export type SessionCommands = readonly SessionCommand<Session>[];

export interface SessionRow extends Row<Execute> {
  readonly flags: readonly ReadFlag[];
  readonly keys?: KeySpec<false>;
}

/** The flags of a command that Redis also allows while it is loading, and on a stale replica. */
export const ANY_TIME: readonly ReadFlag[] = ["loading", "stale"];

/** Turns rows into session commands of one group. */
export function defineSessionCommands(group: SessionCommand["group"], rows: readonly SessionRow[]): SessionCommands {
  return rows.map((row) => createRecord(row, { scope: "session", group }));
}

export const answerOk: Execute = (_session, _argv, reply) => reply.ok();
export const answerEmpty: Execute = (_session, _argv, reply) => reply.array(0);

/** Makes a command that always replies with this error. */
export function refuse(text: string): Execute {
  return (_session, _argv, reply) => reply.error(text);
}
