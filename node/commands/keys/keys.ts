/** The commands over keys of any type: existence, deletion, types. Databases, expiry, SCAN and the like: own files. */

import { LiveRecord } from "../../datatypes/record.ts";
import type { View } from "../../engine/transaction.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { ALL_KEYS, type CommandExtras, defineCommands, NO_KEYS, ONE_KEY } from "../table/command-rows.ts";
import { databaseCommands } from "./databases.ts";
import { dumpCommands } from "./dump.ts";
import { expireCommands } from "./expire.ts";
import { objectCommands } from "./object.ts";
import { renameCommands } from "./rename.ts";
import { scanCommands } from "./scan.ts";
import { typeName } from "./type-name.ts";

const record = new LiveRecord();
/** Live keys that RANDOMKEY draws one of: enough that the gaps between hashes even out, few enough to be read at once. */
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

function executeExists({ argv, reply, tx }: DataContext): void {
  let count = 0;
  for (let i = 1; i < argv.count; i++) if (record.findArgument(tx, argv, i)) count++;
  reply.integer(count);
}

function executeType({ argv, reply, tx }: DataContext): void {
  reply.simple(record.findArgument(tx, argv, 1) ? typeName(record.type) : "none");
}

/**
 * Takes some live keys in a row, by hash from a random one on and round the slot's end, and draws one of them: each
 * key of a small slot is as likely as any other, and in a large one no key is much likelier for the gap before it.
 */
function executeRandomkey({ reply, tx }: DataContext): void {
  const keys: Buffer[] = [];
  let unseen = tx.recordCount();
  const visit = (key: View, value: View) => {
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

const SUM_OF_KEYS: CommandExtras = { fanOut: { over: "keys", join: "sum" } };
const ANY_OF_LEADERS: CommandExtras = { fanOut: { over: "leaders", join: "anyValue" } };

export const keyCommands: readonly DataCommand[] = [
  ...defineCommands("generic", [
    ["del", -2, ["write"], ALL_KEYS, executeDelete, SUM_OF_KEYS],
    ["unlink", -2, ["write", "fast"], ALL_KEYS, executeDelete, SUM_OF_KEYS],
    ["exists", -2, ["readonly", "fast"], ALL_KEYS, executeExists, SUM_OF_KEYS],
    ["touch", -2, ["readonly", "fast"], ALL_KEYS, executeExists, SUM_OF_KEYS],
    ["type", 2, ["readonly", "fast"], ONE_KEY, executeType],
    ["randomkey", 1, ["readonly", "random"], NO_KEYS, executeRandomkey, ANY_OF_LEADERS],
  ]),
  ...databaseCommands,
  ...expireCommands,
  ...renameCommands,
  ...scanCommands,
  ...objectCommands,
  ...dumpCommands,
];
