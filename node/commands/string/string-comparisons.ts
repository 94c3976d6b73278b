/**
 * The compare-and-delete commands DELEX (Redis 8.4) and DELIFEQ (Valkey 9).
 * Also DIGEST (Redis 8.4), which returns a hash of a string for use in such a comparison.
 */

import type { Steps } from "../../base/steps.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import { ERRORS, wrongArityText } from "../../resp/error-texts.ts";
import { missesFirstKey, removeEvents } from "../events/event-rules.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { byArguments, DELETE_FROM, READ, READ_AND_DELETE, REMOVE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { digestInSteps } from "./string-digest.ts";
import { equalsArgument, meetsCondition, readCondition } from "./value-conditions.ts";

const record = new LiveRecord();

/** Looks up the key. Returns whether to delete it, or an error text. */
type Decision = (context: DataContext) => boolean | string;

const decideDelex: Decision = (context) => {
  const { argv, tx } = context;
  if (argv.count !== 2 && argv.count !== 4) return wrongArityText("delex");
  if (!record.findArgument(tx, argv, 1)) return false;
  if (argv.count === 2) return true;
  if (record.type !== RECORD_STRING) return "ERR Key should be of string type if conditions are specified";
  const condition = readCondition(argv, 2);
  if (condition === undefined) return "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE";
  return meetsCondition(context, record, { condition, index: 3 });
};

const decideDelifeq: Decision = (context) => {
  if (!record.findArgument(context.tx, context.argv, 1)) return false;
  return record.type === RECORD_STRING ? equalsArgument(context, record, 2) : ERRORS.wrongType;
};

function deleting(decide: Decision): (context: DataContext) => void {
  return (context) => {
    const isDeleted = decide(context);
    if (typeof isDeleted === "string") return context.reply.error(isDeleted);
    if (isDeleted) record.delete(context.tx);
    context.reply.integer(isDeleted ? 1 : 0);
  };
}

function* executeDigest({ argv, reply, tx }: DataContext, read: LiveRecord): Steps {
  if (!read.findArgument(tx, argv, 1)) reply.nil();
  else if (read.type !== RECORD_STRING) reply.error(ERRORS.wrongType);
  else reply.bulkText(yield* digestInSteps(tx, read));
}

export const stringComparisonCommands = defineCommands("string", [
  {
    name: "delex",
    arity: -2,
    flags: ["write", "fast"],
    // With a condition such as IFEQ, the reply reveals something about the value, so the user also needs read access.
    keys: oneKey(byArguments((argv) => (argv.count > 2 ? READ_AND_DELETE : REMOVE), DELETE_FROM)),
    execute: deleting(decideDelex),
    events: removeEvents,
    misses: (run) => (run.argv.count === 4 ? missesFirstKey(run) : []),
    docs: "8.4.0 | O(N) where N is the length of the value that is compared | Deletes a key, if wanted only when its string or that string's digest equals or differs from a given one.",
  },
  {
    name: "delifeq",
    arity: 3,
    flags: ["write", "fast"],
    keys: oneKey(READ_AND_DELETE),
    execute: deleting(decideDelifeq),
    events: removeEvents,
    docs: "9.0.0 | O(N) where N is the length of the value | Valkey's: deletes a key if it holds a given string.",
  },
  {
    name: "digest",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: oneKey(READ),
    execute: inSteps(() => new LiveRecord(), executeDigest),
    docs: "8.4.0 | O(N) where N is the length of the value | Returns the XXH3 digest of the string value of a key.",
  },
]);
