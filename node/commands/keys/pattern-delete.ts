/**
 * Parses Pika's PKPATTERNMATCHDEL, which calls/multi-slot/pattern-walk.ts executes.
 * This file also defines the internal command DELOFTYPE,
 * which deletes those of the given keys in one slot that have a given type.
 * The deletions are logged as plain DELs.
 *
 *     PKPATTERNMATCHDEL pattern [type] [max]
 *     DELOFTYPE recordType key [key …]           only between nodes
 *
 * Source: PKPatternMatchDelCmd (github.com/OpenAtomFoundation/pika). It takes `type` in Pika 3.5.5, and `max` in 4.0.1.
 */

import type { Argv } from "../../base/argv.ts";
import { assert, present } from "../../base/assert.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { readClampedInteger } from "../argument-reader.ts";
import { NO_EVENTS } from "../events/event-rules.ts";
import type { CommandRunner, DataCommand, DataContext } from "../table/command.ts";
import { createRecord, defineCommands } from "../table/command-rows.ts";
import { REMOVE } from "../table/key-access.ts";
import { keyRange, WHOLE_TABLE } from "../table/keys.ts";
import { keyCommands } from "./keys.ts";
import { typeNamed } from "./type-name.ts";

/** The default and the largest `max`, as in Pika. */
const MAX_DELETED_KEYS = 100;
/** An upper bound for the length of a type name. */
const MAX_TYPE_BYTES = 16;
const UNKNOWN_TYPE =
  "ERR invalid DB for 'pkpatternmatchdel': the type must be one that TYPE returns, such as string or hash";
const BAD_MAX = `${ERRORS.notInteger}: max must be from 1 to ${MAX_DELETED_KEYS}`;
const FIRST_KEY = 2;
const FACTS = { scope: "data", group: "generic" } as const;
const DEL = present(
  keyCommands.find(({ name }) => name === "del"),
  "the command del",
);
const record = new LiveRecord();

export interface PatternDelete {
  readonly pattern: Buffer;
  /** A record type, or undefined for all. */
  readonly type: number | undefined;
  readonly maxCount: number;
}

/** Parses the arguments of PKPATTERNMATCHDEL. Returns the request or an error text. */
export function readPatternDelete(argv: Argv): PatternDelete | string {
  if (argv.count > 4) return ERRORS.syntax;
  const word = argv.count > 2 ? argv.view(2).toString("latin1", 0, MAX_TYPE_BYTES) : "";
  const hasType = argv.count === 4 || /^[a-z]/i.test(word);
  const type = hasType ? typeNamed(word) : undefined;
  if (type === 0) return UNKNOWN_TYPE;
  const maxAt = hasType ? 3 : 2;
  const maxCount = maxAt < argv.count ? (readClampedInteger(argv, maxAt) ?? 0) : MAX_DELETED_KEYS;
  return maxCount < 1 || maxCount > MAX_DELETED_KEYS ? BAD_MAX : { pattern: argv.view(1), type, maxCount };
}

/**
 * Builds the command that deletes `keys` of one slot, in the same database as `asked`.
 * If `type` is given, the command skips keys whose type has changed meanwhile.
 */
export function deletionOf(asked: Argv, type: number | undefined, keys: readonly Buffer[]): [DataCommand, Argv] {
  if (type === undefined) return [DEL, asked.derive("DEL", ...keys)];
  return [deleteOfTypeCommand, asked.derive("DELOFTYPE", type, ...keys)];
}

function refuseInSlot({ reply }: DataContext): void {
  reply.error(ERRORS.notInTransaction);
}

/** The keys that the last execution of `typeFilter` has selected. */
const selected: Buffer[] = [];

/**
 * Fills `selected` with the keys of a DELOFTYPE that have the requested type, and writes no reply.
 * Unlike TYPE, it counts no keyspace hit and announces no `keymiss`.
 */
const typeFilter: DataCommand = createRecord(
  {
    name: "deloftype",
    arity: -3,
    flags: ["readonly"],
    traits: ["uncountedLookups", "noTouch"],
    execute({ argv, tx }: DataContext): void {
      const type = readClampedInteger(argv, 1);
      selected.length = 0;
      for (let i = FIRST_KEY; i < argv.count; i++) {
        if (record.findArgument(tx, argv, i) && record.type === type) selected.push(argv.view(i));
      }
    },
    docs: "7.0.0 | O(N) for N keys | Selects the keys that have a type.",
  },
  FACTS,
);

function deleteOfType(run: CommandRunner, argv: Argv, reply: ReplyWriter): void {
  run.call(typeFilter, argv, reply);
  const keys = selected.splice(0);
  if (keys.length === 0) reply.integer(0);
  else assert(run.call(DEL, argv.derive("DEL", ...keys), reply), "the keys of DELOFTYPE are in its slot");
}

export const deleteOfTypeCommand: DataCommand = createRecord(
  {
    name: "deloftype",
    arity: -3,
    flags: ["write"],
    keys: keyRange(REMOVE, { first: FIRST_KEY, last: -1 }),
    execute: refuseInSlot,
    program: deleteOfType,
    docs: "7.0.0 | O(N) for N keys | Deletes those of the keys that have a type.",
  },
  FACTS,
);

export const patternDeleteCommands = defineCommands("generic", [
  {
    name: "pkpatternmatchdel",
    arity: -2,
    flags: ["write", "nomulti"],
    keys: WHOLE_TABLE,
    execute: refuseInSlot,
    fanOut: { over: "matches" },
    events: NO_EVENTS,
    traits: ["deletesAnyKey"],
    categories: ["dangerous"],
    docs: "1.0.0 | O(N) for all calls until it returns 0, where N is the number of keys of the table. With ordered keys, a few seeks for each slot plus the keys that have the prefix | Pika's: deletes up to 100 keys that match a pattern.",
  },
]);
