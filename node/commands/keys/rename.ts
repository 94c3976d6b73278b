/** RENAME, RENAMENX and COPY move or copy a value, with its expiry, to another key of the same slot. */

import type { Argv } from "../../base/argv.ts";
import type { Steps } from "../../base/steps.ts";
import { copyValue, moveValue } from "../../datatypes/move-value.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { storesBytes } from "../../engine/format/record-format.ts";
import { storedBytesOfByteTree } from "../../engine/trees/tree-pages.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isSameArgument, isWord, optionWord } from "../argument-reader.ts";
import { missesFirstKey, transferEvents } from "../events/event-rules.ts";
import { inSteps } from "../steps/in-steps.ts";
import { requireMemory } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { CREATE, OVERWRITE, READ, READ_AND_DELETE } from "../table/key-access.ts";
import { joinKeys, oneKey } from "../table/keys.ts";
import { levelOf } from "../table/levels.ts";
import { readDatabase } from "./databases.ts";
import { treeBytesOf } from "./stored-key.ts";

const makeRecords = () => ({ source: new LiveRecord(), target: new LiveRecord() });
const { source, target } = makeRecords();
const DB = optionWord("DB");
const REPLACE = optionWord("REPLACE");

function executeRename({ argv, reply, tx, forgetPolls }: DataContext): void {
  if (!source.findArgument(tx, argv, 1)) {
    reply.error(ERRORS.noSuchKey);
    return;
  }
  if (!isSameArgument(argv, 1, 2)) {
    target.findArgument(tx, argv, 2);
    moveValue(tx, source, target);
    forgetPolls?.(tx.database, argv.view(2));
  }
  reply.ok();
}

function executeRenamenx({ argv, reply, tx, forgetPolls }: DataContext): void {
  if (!source.findArgument(tx, argv, 1)) {
    reply.error(ERRORS.noSuchKey);
    return;
  }
  if (isSameArgument(argv, 1, 2) || target.findArgument(tx, argv, 2)) {
    reply.integer(0);
    return;
  }
  moveValue(tx, source, target);
  forgetPolls?.(tx.database, argv.view(2));
  reply.integer(1);
}

/** Parses the options of COPY. Returns them or an error text. */
function readCopyOptions(argv: Argv, from: number, level: number): { isReplacing: boolean; to: number } | string {
  let isReplacing = false;
  let to = from;
  for (let i = 3; i < argv.count; i++) {
    if (isWord(argv, i, REPLACE)) isReplacing = true;
    else if (isWord(argv, i, DB) && i + 1 < argv.count) {
      const database = readDatabase(argv, ++i);
      if (typeof database === "string") return database;
      if (database !== 0 && !hasReplayRule(level, "copyToDatabase")) return ERRORS.syntax;
      to = database;
    } else return ERRORS.syntax;
  }
  return { isReplacing, to };
}

/** Returns the size of the tree data that COPY must copy. This excludes the holes of a string, which are not stored. */
function storedBytesOf(record: LiveRecord): number {
  const hasByteTree = record.isTree && storesBytes(record.type);
  return hasByteTree ? storedBytesOfByteTree(record.buf, record.payloadStart) : treeBytesOf(record);
}

function* executeCopy(context: DataContext, { source, target }: ReturnType<typeof makeRecords>): Steps {
  const { argv, reply, tx, forgetPolls } = context;
  const from = tx.database;
  const options = readCopyOptions(argv, from, levelOf(context));
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  if (options.to === from && isSameArgument(argv, 1, 2)) {
    reply.error(ERRORS.sameObject);
    return;
  }
  const isThere = source.findArgument(tx, argv, 1);
  tx.database = options.to;
  const isCopied = isThere && (!target.findArgument(tx, argv, 2) || options.isReplacing);
  if (isCopied && tx.mayShareTrees !== true) requireMemory(reply, "copy", storedBytesOf(source));
  if (isCopied) forgetPolls?.(options.to, argv.view(2));
  if (isCopied) yield* copyValue(tx, source, target);
  tx.database = from;
  reply.integer(Number(isCopied));
}

export const renameCommands = defineCommands("generic", [
  {
    name: "rename",
    arity: 3,
    flags: ["write"],
    keys: joinKeys(oneKey(READ_AND_DELETE), oneKey(OVERWRITE, 2)),
    execute: executeRename,
    traits: ["grows"],
    events: transferEvents("rename"),
    docs: "1.0.0 | O(1) | Gives a key another name; what had that name is deleted.",
  },
  {
    name: "renamenx",
    arity: 3,
    flags: ["write", "fast"],
    keys: joinKeys(oneKey(READ_AND_DELETE), oneKey(CREATE, 2)),
    execute: executeRenamenx,
    traits: ["grows"],
    events: transferEvents("rename"),
    docs: "1.0.0 | O(1) | Gives a key another name that no key has.",
  },
  {
    name: "copy",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: joinKeys(oneKey(READ), oneKey(OVERWRITE, 2)),
    execute: inSteps(makeRecords, executeCopy),
    events: transferEvents("copy"),
    misses: missesFirstKey,
    traits: ["acrossDatabases"],
    docs: "6.2.0 | O(N) where N is the size of the value | Copies the value of a key to another key.",
  },
]);
