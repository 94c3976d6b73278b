/**
 * The commands that run scripts and manage functions. Each has a `program`, which the node's ScriptHost (node/scripts) runs.
 * Only the commands that a program calls are logged. SCRIPT is not here, because it is a connection command.
 */

import type { Argv } from "../base/argv.ts";
import { assert } from "../base/assert.ts";
import { readClampedInteger } from "./argument-reader.ts";
import { NO_EVENTS } from "./events/event-rules.ts";
import type { ScriptHost } from "./table/command.ts";
import type { DataRow } from "./table/command-rows.ts";
import { defineCommands } from "./table/command-rows.ts";
import { READ, READ_AND_UPDATE } from "./table/key-access.ts";
import { NO_KEYS, searchedKeys, WHOLE_TABLE } from "./table/keys.ts";

const FIRST_KEY = 3;

/** Returns the positions of a script's keys, or undefined if `numkeys` is invalid. Unlike in other commands, `numkeys` may be 0. */
function find(argv: Argv): readonly number[] | undefined {
  const count = argv.count < FIRST_KEY ? undefined : readClampedInteger(argv, FIRST_KEY - 1);
  if (count === undefined || count < 0 || count > argv.count - FIRST_KEY) return undefined;
  const positions: number[] = [];
  for (let i = 0; i < count; i++) positions.push(FIRST_KEY + i);
  return positions;
}

/**
 * The key spec of scripts that may write, as with EVAL.
 * Such a script counts as a write, so it is never forwarded to a leader twice.
 */
const WRITTEN_KEYS = searchedKeys({ find }, [{ access: READ_AND_UPDATE, first: FIRST_KEY - 1, search: "count" }]);
const READ_KEYS = searchedKeys({ find }, [{ access: READ, first: FIRST_KEY - 1, search: "count" }]);

/** Returns the fields of a command's row that delegate to the ScriptHost method of the same name. */
function programOf(name: keyof ScriptHost): Pick<DataRow, "name" | "execute" | "program"> {
  return {
    name,
    execute: () => assert(false, "a program is not executed as a command"),
    program: (run, argv, reply) => run.scripts[name](run, argv, reply),
  };
}

export const scriptCommands = defineCommands("scripting", [
  {
    ...programOf("eval"),
    arity: -3,
    flags: ["write", "stale", "movablekeys"],
    keys: WRITTEN_KEYS,
    events: NO_EVENTS,
    traits: ["script"],
    docs: "2.6.0 | That of the script | Runs a Lua script as one transaction.",
  },
  {
    ...programOf("evalsha"),
    arity: -3,
    flags: ["write", "stale", "movablekeys"],
    keys: WRITTEN_KEYS,
    events: NO_EVENTS,
    traits: ["script"],
    docs: "2.6.0 | That of the script | Runs a script by its SHA-1.",
  },
  {
    ...programOf("eval_ro"),
    arity: -3,
    flags: ["readonly", "stale", "movablekeys"],
    keys: READ_KEYS,
    traits: ["script"],
    docs: "7.0.0 | That of the script | Runs a Lua script that may not write.",
  },
  {
    ...programOf("evalsha_ro"),
    arity: -3,
    flags: ["readonly", "stale", "movablekeys"],
    keys: READ_KEYS,
    traits: ["script"],
    docs: "7.0.0 | That of the script | Runs a script that may not write by its SHA-1.",
  },
  {
    ...programOf("fcall"),
    arity: -3,
    flags: ["write", "stale", "movablekeys"],
    keys: WRITTEN_KEYS,
    events: NO_EVENTS,
    traits: ["script"],
    docs: "7.0.0 | That of the function | Runs a function as one transaction.",
  },
  {
    ...programOf("fcall_ro"),
    arity: -3,
    flags: ["readonly", "stale", "movablekeys"],
    keys: READ_KEYS,
    traits: ["script"],
    docs: "7.0.0 | That of the function | Runs a function that has the flag no-writes.",
  },
  {
    ...programOf("function|load"),
    arity: -3,
    flags: ["write", "denyoom"],
    keys: WHOLE_TABLE,
    events: NO_EVENTS,
    docs: "7.0.0 | O(N) for N bytes of code | Stores a library and registers its functions.",
  },
  {
    ...programOf("function|delete"),
    arity: 3,
    flags: ["write"],
    keys: WHOLE_TABLE,
    events: NO_EVENTS,
    docs: "7.0.0 | O(N) for N functions of the table | Removes a library with its functions.",
  },
  {
    ...programOf("function|flush"),
    arity: -2,
    flags: ["write", "loading", "stale"],
    keys: WHOLE_TABLE,
    events: NO_EVENTS,
    docs: "7.0.0 | O(1) | Removes all libraries of the table.",
  },
  {
    ...programOf("function|restore"),
    arity: -3,
    flags: ["write", "denyoom"],
    keys: WHOLE_TABLE,
    events: NO_EVENTS,
    docs: "7.0.0 | O(N) for N bytes of code | Stores the libraries of a payload of FUNCTION DUMP.",
  },
  {
    ...programOf("function|list"),
    arity: -2,
    flags: [],
    keys: NO_KEYS,
    docs: "7.0.0 | O(N) for N functions of the table | Describes the libraries of the table.",
  },
  {
    ...programOf("function|dump"),
    arity: 2,
    flags: [],
    keys: NO_KEYS,
    docs: "7.0.0 | O(N) for N bytes of code | Returns all libraries of the table in Redis's format.",
  },
]);
