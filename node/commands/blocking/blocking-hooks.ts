/**
 * Hooks for the command table's rows of blocking commands.
 * They read the timeout, write the reply after a timeout, and rewrite a command for just one of its keys.
 * The single-key form serves a client that waited for several keys, and is the form that is logged.
 */

import type { Argv } from "../../base/argv.ts";
import { readClampedInteger } from "../argument-reader.ts";
import type { CommandExtras } from "../table/command-rows.ts";
import { readTimeoutMs, replaceTimeout } from "./blocking-timeout.ts";

/** BLMOVE and BRPOPLPUSH wait for their first key. */
export const BLOCKING_MOVE: CommandExtras = {
  timeoutMs: (argv) => readTimeoutMs(argv, argv.count - 1),
  withTimeout: (argv, timeoutMs) => replaceTimeout(argv, argv.count - 1, timeoutMs / 1000),
  replyTimeout: (reply) => reply.nilArray(),
};

/** BLPOP, BRPOP, BZPOPMIN and BZPOPMAX wait for any of their keys. */
export const BLOCKING_POP: CommandExtras = { ...BLOCKING_MOVE, overKey: popOverKey };

/** BLMPOP and BZMPOP take their timeout first, and then the number of their keys. */
export const BLOCKING_MULTI_POP: CommandExtras = {
  timeoutMs: (argv) => readTimeoutMs(argv, 1),
  withTimeout: (argv, timeoutMs) => replaceTimeout(argv, 1, timeoutMs / 1000),
  replyTimeout: (reply) => reply.nilArray(),
  overKey: numberedPopOverKey,
};

/** Rewrites `BLPOP key [key …] timeout`, or a command with the same syntax, to pop only from `key`. */
function popOverKey(argv: Argv, key: Buffer): Argv {
  return argv.derive(argv.view(0), key, argv.view(argv.count - 1));
}

/**
 * Rewrites `BLMPOP timeout numkeys key [key …] LEFT|RIGHT [COUNT count]`, or BZMPOP, to pop only from `key`.
 * The arguments must be valid.
 */
function numberedPopOverKey(argv: Argv, key: Buffer): Argv {
  const behind = 3 + (readClampedInteger(argv, 2) ?? 0);
  const options = Array.from({ length: argv.count - behind }, (_, i) => argv.view(behind + i));
  return argv.derive(argv.view(0), argv.view(1), 1, key, ...options);
}
