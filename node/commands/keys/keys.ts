/** Commands for keys of any type, such as EXISTS, DEL and TYPE. The commands for databases, expiry and SCAN have their own files. */

import { LiveRecord } from "../../datatypes/record.ts";
import type { View } from "../../engine/transaction.ts";
import { removeEvents } from "../events/event-rules.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { type CommandExtras, defineCommands } from "../table/command-rows.ts";
import { INSPECT, REMOVE } from "../table/key-access.ts";
import { allKeys, NO_KEYS, oneKey } from "../table/keys.ts";
import { databaseCommands } from "./databases.ts";
import { dumpCommands } from "./dump.ts";
import { expireCommands } from "./expire.ts";
import { objectCommands } from "./object.ts";
import { renameCommands } from "./rename.ts";
import { scanCommands } from "./scan.ts";
import { typeName } from "./type-name.ts";

const record = new LiveRecord("header");
/** TOUCH brings its keys into the cache. */
const touched = new LiveRecord("cached");
/**
 * RANDOMKEY reads this many live keys after a random hash, and picks one. That is few enough to read at once.
 * Taking just the first key would favour keys that follow a wide gap between hashes.
 */
const RANDOM_CANDIDATES = 32;

function executeDelete({ argv, reply, tx }: DataContext): void {
  let count = 0;
  for (let i = 1; i < argv.count; i++) {
    if (!record.findArgument(tx, argv, i)) continue;
    record.delete(tx);
    count++;
  }
  reply.integer(count);
}

function countExisting({ argv, reply, tx }: DataContext, found: LiveRecord): void {
  let count = 0;
  for (let i = 1; i < argv.count; i++) if (found.findArgument(tx, argv, i)) count++;
  reply.integer(count);
}

function executeType({ argv, reply, tx }: DataContext): void {
  reply.simple(record.findArgument(tx, argv, 1) ? typeName(record.type) : "none");
}

/**
 * RANDOMKEY within one slot. It reads up to RANDOM_CANDIDATES live keys from a random hash on, and picks one of them.
 * The read wraps around at the slot's end, so in a small slot all keys are equally likely.
 * In a large slot, a key that follows a wide gap between hashes is slightly more likely.
 */
function executeRandomkey({ reply, tx }: DataContext): void {
  const keys: Buffer[] = [];
  let unseen = tx.isApproximate ? Number.POSITIVE_INFINITY : tx.recordCount();
  let first: Buffer | undefined;
  const visit = (key: View, value: View) => {
    // The scan ends when it comes round to its first key, which an approximate count cannot tell.
    if (first?.compare(key.buf, key.start, key.end) === 0) unseen = 0;
    first ??= Buffer.from(key.buf.subarray(key.start, key.end));
    if (unseen <= 0) return false;
    unseen--;
    if (record.read(tx, value)) keys.push(Buffer.from(key.buf.subarray(key.start, key.end)));
    return unseen > 0 && keys.length < RANDOM_CANDIDATES;
  };
  if (unseen > 0) tx.scanRecords(tx.random.nextUint32(), visit);
  if (unseen > 0 && keys.length < RANDOM_CANDIDATES) tx.scanRecords(0, visit);
  const drawn = keys.length > 0 ? keys[tx.random.nextBelow(keys.length)] : undefined;
  if (drawn) reply.bulk(drawn);
  else reply.nil();
}

const SUM_OF_KEYS: CommandExtras = { fanOut: { over: "keys", join: "sum", neverFails: true } };
const ANY_OF_LEADERS: CommandExtras = { fanOut: { over: "leaders", join: "anyValue" } };

export const keyCommands: readonly DataCommand[] = [
  ...defineCommands("generic", [
    {
      name: "del",
      arity: -2,
      flags: ["write"],
      keys: allKeys(REMOVE),
      execute: executeDelete,
      ...SUM_OF_KEYS,
      events: removeEvents,
      need: "header",
      traits: ["quick"],
      docs: "1.0.0 | O(N) for N keys | Deletes keys; what a large value took is given back in the background.",
    },
    {
      name: "unlink",
      arity: -2,
      flags: ["write", "fast"],
      keys: allKeys(REMOVE),
      execute: executeDelete,
      ...SUM_OF_KEYS,
      events: removeEvents,
      need: "header",
      docs: "4.0.0 | O(N) for N keys | Deletes keys; the same as DEL, which never waits for the space either.",
    },
    {
      name: "exists",
      arity: -2,
      flags: ["readonly", "fast"],
      keys: allKeys(INSPECT),
      execute: (context) => countExisting(context, record),
      ...SUM_OF_KEYS,
      need: "header",
      traits: ["noTouch"],
      docs: "1.0.0 | O(N) for N keys | Counts the keys that exist; one named twice counts twice.",
    },
    {
      name: "touch",
      arity: -2,
      flags: ["readonly", "fast"],
      keys: allKeys(INSPECT),
      execute: (context) => countExisting(context, touched),
      ...SUM_OF_KEYS,
      need: "cached",
      docs: "3.2.1 | O(N) for N keys | Counts the keys that exist and marks them as used.",
    },
    {
      name: "type",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: oneKey(INSPECT),
      execute: executeType,
      need: "header",
      traits: ["noTouch"],
      docs: "1.0.0 | O(1) | Returns the type of the value at a key.",
    },
    {
      name: "randomkey",
      arity: 1,
      flags: ["readonly", "random"],
      keys: NO_KEYS,
      execute: executeRandomkey,
      ...ANY_OF_LEADERS,
      docs: "1.0.0 | O(1) | Returns some key.",
    },
  ]),
  ...databaseCommands,
  ...expireCommands,
  ...renameCommands,
  ...scanCommands,
  ...objectCommands,
  ...dumpCommands,
];
