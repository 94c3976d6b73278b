/**
 * How a command of the connection or the node is written down: as one row, like a data command
 * (commands/table/command-rows.ts). The keys come last, because hardly any of these commands has one.
 */

import type { CommandFlag, KeySpec, SessionCommand } from "../../commands/table/command.ts";
import { createRecord, NO_KEYS } from "../../commands/table/command-rows.ts";
import type { Session } from "./session.ts";
import { SESSION_COMMAND_DOCS } from "./session-docs.ts";

export type Execute = SessionCommand<Session>["execute"];
export type SessionCommands = readonly SessionCommand<Session>[];

type SessionRow = readonly [
  name: keyof typeof SESSION_COMMAND_DOCS,
  arity: number,
  flags: readonly CommandFlag[],
  execute: Execute,
  keys?: KeySpec,
];

/** The flags of a command that Redis also allows while it is loading, and on a stale replica. */
export const ANY_TIME: readonly CommandFlag[] = ["loading", "stale"];

/** The records of session commands that belong to one group, and came with one feature level. */
export function defineSessionCommands(
  group: SessionCommand["group"],
  rows: readonly SessionRow[],
  level = 1,
): SessionCommands {
  return rows.map(([name, arity, flags, execute, keys = NO_KEYS]) =>
    createRecord([name, arity, flags, keys, execute], {
      scope: "session",
      group,
      level,
      docs: SESSION_COMMAND_DOCS[name],
    }),
  );
}

export const answerOk: Execute = (_session, _argv, reply) => reply.ok();
export const answerEmpty: Execute = (_session, _argv, reply) => reply.array(0);

/** Makes a command that always replies with this error. */
export function refuse(text: string): Execute {
  return (_session, _argv, reply) => reply.error(text);
}
