/** Commands that act on whole numbered databases within one slot, such as FLUSHDB. Also MOVE, which moves a key between databases. */

import type { Argv } from "../../base/argv.ts";
import { giveValue } from "../../datatypes/move-value.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { DATABASE_COUNT } from "../../meta/tables/databases.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { NO_EVENTS, transferEvents } from "../events/event-rules.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { type CommandExtras, defineCommands } from "../table/command-rows.ts";
import { READ_AND_UPDATE } from "../table/key-access.ts";
import { NO_KEYS, oneKey, WHOLE_TABLE } from "../table/keys.ts";

const source = new LiveRecord();
const target = new LiveRecord();
const ASYNC = optionWord("ASYNC");
const SYNC = optionWord("SYNC");
const NOT_32_BITS = "ERR value is out of range, value must between -2147483648 and 2147483647";

/** Returns argument `index` as an integer of 32 bits, or the error text. */
function readIndex(argv: Argv, index: number): number | string {
  const value = readClampedInteger(argv, index);
  if (value === undefined) return ERRORS.notInteger;
  return value === (value | 0) ? value : NOT_32_BITS;
}

function isDatabase(value: number): boolean {
  return value >= 0 && value < DATABASE_COUNT;
}

/** Returns argument `index` as the number of a database that clients may use, or the error text. */
export function readDatabase(argv: Argv, index: number): number | string {
  const value = readIndex(argv, index);
  return typeof value === "string" || isDatabase(value) ? value : ERRORS.invalidDatabase;
}

function executeMove({ argv, reply, tx, forgetPolls }: DataContext): void {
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
  if (isMoved) forgetPolls?.(to, argv.view(1));
  reply.integer(Number(isMoved));
}

function executeSwapdb({ argv, reply, tx, forgetPolls }: DataContext): void {
  const one = readIndex(argv, 1);
  const other = readIndex(argv, 2);
  if (typeof one === "string") reply.error("ERR invalid first DB index");
  else if (typeof other === "string") reply.error("ERR invalid second DB index");
  else if (!isDatabase(one) || !isDatabase(other)) reply.error(ERRORS.invalidDatabase);
  else {
    tx.swapDatabases(one, other);
    if (one !== other) for (const database of [one, other]) forgetPolls?.(database);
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

/**
 * Replies with the number of keys and of expiring keys for every database, so that INFO needs one request per slot.
 * An approximate slot appends 1 if these counts may be too high, and otherwise 0.
 */
function executeKeyspace({ reply, tx }: DataContext): void {
  const selected = tx.database;
  reply.array(2 * DATABASE_COUNT + (tx.isApproximate ? 1 : 0));
  for (let database = 0; database < DATABASE_COUNT; database++) {
    tx.database = database;
    reply.integer(tx.recordCount());
    reply.integer(tx.expiringCount());
  }
  tx.database = selected;
  if (tx.isApproximate) reply.integer(tx.hasExactCounts ? 0 : 1);
}

const SUM_OF_LEADERS: CommandExtras = { fanOut: { over: "leaders", join: "sum" } };
const SUMS_OF_LEADERS: CommandExtras = { fanOut: { over: "leaders", join: "sums" } };
const OK_OF_LEADERS: CommandExtras = { fanOut: { over: "leaders", join: "ok" } };

export const databaseCommands: readonly DataCommand[] = [
  ...defineCommands("server", [
    {
      name: "dbsize",
      arity: 1,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      execute: executeDbsize,
      ...SUM_OF_LEADERS,
      categories: ["keyspace"],
      docs: "1.0.0 | O(1) for each slot | Counts the keys of the selected database, expired ones that are not collected yet included.",
    },
    {
      name: "pika|expiring",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      execute: executeExpiring,
      ...SUM_OF_LEADERS,
      docs: "1.0.0 | O(1) for each slot | Counts the keys of the selected database that have an expiry, expired ones that are not collected yet included.",
    },
    {
      name: "flushdb",
      arity: -1,
      flags: ["write"],
      keys: WHOLE_TABLE,
      execute: (context) => executeFlush(context, "flushDatabase"),
      ...OK_OF_LEADERS,
      events: NO_EVENTS,
      traits: ["flush"],
      categories: ["keyspace", "dangerous"],
      docs: "1.0.0 | O(1) for each slot | Deletes all keys of the selected database; their space is freed in the background.",
    },
    {
      name: "flushall",
      arity: -1,
      flags: ["write"],
      keys: WHOLE_TABLE,
      execute: (context) => executeFlush(context, "flushAll"),
      ...OK_OF_LEADERS,
      events: NO_EVENTS,
      traits: ["flush"],
      categories: ["keyspace", "dangerous"],
      docs: "1.0.0 | O(1) for each slot | Deletes all keys of all databases of the table.",
    },
    {
      name: "pika|keyspace",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      execute: executeKeyspace,
      ...SUMS_OF_LEADERS,
      traits: ["statistic"],
      docs: "7.0.0 | O(1) for each slot | Returns the number of keys, and of keys with an expiry, for each of the 16 databases, as INFO counts them. With keyCount Approximate, the number of slots whose counts may be too high follows.",
    },
    {
      name: "swapdb",
      arity: 3,
      flags: ["write", "fast"],
      keys: WHOLE_TABLE,
      execute: executeSwapdb,
      ...OK_OF_LEADERS,
      events: NO_EVENTS,
      categories: ["keyspace", "dangerous"],
      docs: "4.0.0 | O(1) for each slot | Exchanges the keys of two databases of the table.",
    },
  ]),
  ...defineCommands("generic", [
    {
      name: "move",
      arity: 3,
      flags: ["write", "fast"],
      keys: oneKey(READ_AND_UPDATE),
      execute: executeMove,
      events: transferEvents("move"),
      traits: ["acrossDatabases"],
      docs: "1.0.0 | O(1) | Moves a key to another database of the table.",
    },
  ]),
];
