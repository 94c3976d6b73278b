/**
 * The commands that run scripts and keep functions. They are programs: what they do is up to the node's ScriptHost
 * (node/scripts), and the log gets only the commands that they call. SCRIPT is among the commands of the connection.
 */

import type { Argv } from "../base/argv.ts";
import { assert } from "../base/assert.ts";
import { NEW_COMMANDS_LEVEL } from "../meta/protocol-version.ts";
import { readClampedInteger } from "./argument-reader.ts";
import type { CommandFlag, KeySpec, ScriptHost } from "./table/command.ts";
import { defineCommands, NO_KEYS } from "./table/command-rows.ts";

const FIRST_KEY = 3;

/** Unlike other commands that count their keys, these may have none. */
const SCRIPT_KEYS: KeySpec = {
  kind: "find",
  find: (argv: Argv) => {
    const count = argv.count < FIRST_KEY ? undefined : readClampedInteger(argv, FIRST_KEY - 1);
    if (count === undefined || count < 0 || count > argv.count - FIRST_KEY) return undefined;
    const positions: number[] = [];
    for (let i = 0; i < count; i++) positions.push(FIRST_KEY + i);
    return positions;
  },
};

/** A script that may write counts as a write, so it is sent to a leader at most once. */
const WRITING: readonly CommandFlag[] = ["write", "stale", "movablekeys"];
const READING: readonly CommandFlag[] = ["readonly", "stale", "movablekeys"];

const ROWS: readonly (readonly [
  name: keyof ScriptHost,
  arity: number,
  flags: readonly CommandFlag[],
  keys: KeySpec,
])[] = [
  ["eval", -3, WRITING, SCRIPT_KEYS],
  ["evalsha", -3, WRITING, SCRIPT_KEYS],
  ["eval_ro", -3, READING, SCRIPT_KEYS],
  ["evalsha_ro", -3, READING, SCRIPT_KEYS],
  ["fcall", -3, WRITING, SCRIPT_KEYS],
  ["fcall_ro", -3, READING, SCRIPT_KEYS],
  ["function|load", -3, ["write", "denyoom"], NO_KEYS],
  ["function|delete", 3, ["write"], NO_KEYS],
  ["function|flush", -2, ["write", "loading", "stale"], NO_KEYS],
  ["function|restore", -3, ["write", "denyoom"], NO_KEYS],
  ["function|list", -2, [], NO_KEYS],
  ["function|dump", 2, [], NO_KEYS],
];

function neverExecuted(): void {
  assert(false, "a program is not executed as a command");
}

export const scriptCommands = defineCommands(
  "scripting",
  ROWS.map(([name, arity, flags, keys]) => [
    name,
    arity,
    flags,
    keys,
    neverExecuted,
    { program: (run, argv, reply) => run.scripts[name](run, argv, reply) },
  ]),
  NEW_COMMANDS_LEVEL,
);
