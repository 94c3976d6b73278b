/**
 * How a command is written down: as one row, from which its record (command.ts) is made when the program starts.
 *
 *     ["mget", -2, ["readonly", "fast"], ALL_KEYS, executeMget, { fanOut: { over: "keys", join: "array" } }],
 */

import type { CommandDocs, CommandFlag, DataCommand, ElementSlicing, KeySpec } from "./command.ts";
import { DATA_COMMAND_DOCS } from "./command-docs.ts";

export const NO_KEYS: KeySpec = { kind: "none" };
export const ONE_KEY = keyRange(1, 1);
export const TWO_KEYS = keyRange(1, 2);
export const ALL_KEYS = keyRange(1, -1);
/** The key behind a subcommand's name, as in `OBJECT ENCODING key`. */
export const SUBCOMMAND_KEY = keyRange(2, 2);

/** The keys at every `step`-th argument from `first` to `last`. A negative `last` counts from the end. */
export function keyRange(first: number, last: number, step = 1): KeySpec {
  return { kind: "range", first, last, step };
}

/** The fields that only some commands have. A new one is named here and copied in `createRecord`. */
export type CommandExtras = Pick<
  DataCommand,
  "fanOut" | "program" | "slicing" | "laterOption" | "timeoutMs" | "overKey" | "replyTimeout" | "reading"
>;

/** The extras of a write that takes any number of elements. */
export function byElements(width: 1 | 2, reply: ElementSlicing["reply"]): CommandExtras {
  return { slicing: { width, reply } };
}

type Row<Name, Execute> = readonly [
  name: Name,
  arity: number,
  flags: readonly CommandFlag[],
  keys: KeySpec,
  execute: Execute,
  extras?: CommandExtras,
];

type DataRow = Row<keyof typeof DATA_COMMAND_DOCS, DataCommand["execute"]>;

type Group = DataCommand["group"];

/** The records of data commands that belong to one group, and came with one feature level. */
export function defineCommands(group: Group, rows: readonly DataRow[], level = 1): readonly DataCommand[] {
  return rows.map((row) => createRecord(row, { scope: "data", group, level, docs: DATA_COMMAND_DOCS[row[0]] }));
}

interface RowFacts<Scope> {
  readonly scope: Scope;
  readonly group: Group;
  readonly level?: number;
  readonly docs: CommandDocs;
}

/**
 * The record of a row. Every record comes from this one literal and has every field, so V8 gives them all the same
 * hidden class, and the code that reads them for each request stays monomorphic.
 */
export function createRecord<const Scope, Execute>(
  [name, arity, flags, keys, execute, extras = {}]: Row<string, Execute>,
  { scope, group, level = 1, docs }: RowFacts<Scope>,
) {
  const [since = "", complexity = "", summary = ""] = docs.split(" | ");
  return {
    scope,
    name,
    arity,
    flags,
    keys,
    execute,
    fanOut: extras.fanOut,
    program: extras.program,
    slicing: extras.slicing,
    laterOption: extras.laterOption,
    timeoutMs: extras.timeoutMs,
    overKey: extras.overKey,
    replyTimeout: extras.replyTimeout,
    reading: extras.reading,
    group,
    level,
    since,
    complexity,
    summary,
  };
}
