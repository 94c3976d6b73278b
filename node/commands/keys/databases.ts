/** The commands over whole databases of a slot, and MOVE, which takes a key from one to another. */

import type { Argv } from "../../base/argv.ts";
import { giveValue } from "../../datatypes/move-value.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { DATABASE_COUNT } from "../../meta/databases.ts";
import { NEW_COMMANDS_LEVEL } from "../../meta/protocol-version.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { type CommandExtras, defineCommands, NO_KEYS, ONE_KEY } from "../table/command-rows.ts";

const source = new LiveRecord();
const target = new LiveRecord();
const ASYNC = optionWord("ASYNC");
const SYNC = optionWord("SYNC");
const NOT_32_BITS = "ERR value is out of range, value must between -2147483648 and 2147483647";

/** Argument `index` as an integer of 32 bits, or the error text. */
function readIndex(argv: Argv, index: number): number | string {
  const value = readClampedInteger(argv, index);
  if (value === undefined) return ERRORS.notInteger;
  return value === (value | 0) ? value : NOT_32_BITS;
}

function isDatabase(value: number): boolean {
  return value >= 0 && value < DATABASE_COUNT;
}

/** Argument `index` as the number of a database that clients may use, or the error text. */
export function readDatabase(argv: Argv, index: number): number | string {
  const value = readIndex(argv, index);
  return typeof value === "string" || isDatabase(value) ? value : ERRORS.invalidDatabase;
}

function executeMove({ argv, reply, tx }: DataContext): void {
  const from = tx.database;
  const to = readDatabase(argv, 2);
  if (typeof to === "string" || to === from) {
    reply.error(typeof to === "string" ? to : ERRORS.sameObject);
    return;
  }
  const isThere = source.findArgument(tx, argv, 1);
  tx.database = to;
  const isMoved = isThere && !target.findArgument(tx, argv, 1);
  if (isMoved) giveValue(tx, source, target);
  tx.database = from;
  if (isMoved) source.deleteKeepingTrees(tx);
  reply.integer(Number(isMoved));
}

function executeSwapdb({ argv, reply, tx }: DataContext): void {
  const one = readIndex(argv, 1);
  const other = readIndex(argv, 2);
  if (typeof one === "string") reply.error("ERR invalid first DB index");
  else if (typeof other === "string") reply.error("ERR invalid second DB index");
  else if (!isDatabase(one) || !isDatabase(other)) reply.error(ERRORS.invalidDatabase);
  else {
    tx.swapDatabases(one, other);
    reply.ok();
  }
}

function executeFlush({ argv, reply, tx }: DataContext, what: "flushDatabase" | "flushAll"): void {
  const isMode = argv.count === 2 && (isWord(argv, 1, ASYNC) || isWord(argv, 1, SYNC));
  if (argv.count > 1 && !isMode) {
    reply.error(ERRORS.syntax);
    return;
  }
  tx[what]();
  reply.ok();
}

function executeDbsize({ reply, tx }: DataContext): void {
  reply.integer(tx.recordCount());
}

function executeExpiring({ reply, tx }: DataContext): void {
  reply.integer(tx.expiringCount());
}

/** The two counts of every database in one reply, so that INFO asks each slot once. */
function executeKeyspace({ reply, tx }: DataContext): void {
  const selected = tx.database;
  reply.array(2 * DATABASE_COUNT);
  for (let database = 0; database < DATABASE_COUNT; database++) {
    tx.database = database;
    reply.integer(tx.recordCount());
    reply.integer(tx.expiringCount());
  }
  tx.database = selected;
}

const SUM_OF_LEADERS: CommandExtras = { fanOut: { over: "leaders", join: "sum" } };
const SUMS_OF_LEADERS: CommandExtras = { fanOut: { over: "leaders", join: "sums" } };
const OK_OF_LEADERS: CommandExtras = { fanOut: { over: "leaders", join: "ok" } };

export const databaseCommands: readonly DataCommand[] = [
  ...defineCommands("server", [
    ["dbsize", 1, ["readonly", "fast"], NO_KEYS, executeDbsize, SUM_OF_LEADERS],
    ["pika|expiring", 2, ["readonly", "fast"], NO_KEYS, executeExpiring, SUM_OF_LEADERS],
    ["flushdb", -1, ["write"], NO_KEYS, (context) => executeFlush(context, "flushDatabase"), OK_OF_LEADERS],
    ["flushall", -1, ["write"], NO_KEYS, (context) => executeFlush(context, "flushAll"), OK_OF_LEADERS],
  ]),
  ...defineCommands(
    "server",
    [
      ["pika|keyspace", 2, ["readonly", "fast"], NO_KEYS, executeKeyspace, SUMS_OF_LEADERS],
      ["swapdb", 3, ["write", "fast"], NO_KEYS, executeSwapdb, OK_OF_LEADERS],
    ],
    NEW_COMMANDS_LEVEL,
  ),
  ...defineCommands("generic", [["move", 3, ["write", "fast"], ONE_KEY, executeMove]], NEW_COMMANDS_LEVEL),
];
