/** The string commands over several keys: MGET, MSET, MSETNX. The first two are split when their slots differ. */

import type { Argv } from "../../base/argv.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, visitStringInSteps, writeString } from "../../datatypes/string.ts";
import { RECORD_STRING } from "../../engine/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { wrongArityText } from "../../resp/error-texts.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataContext, EffectRule } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { CREATE, OVERWRITE, READ } from "../table/key-access.ts";
import { allKeys, keyRange } from "../table/keys.ts";
import { setPairsEvents } from "./string-events.ts";

const record = new LiveRecord();

function* executeMget({ argv, reply, tx }: DataContext, read: LiveRecord): Steps {
  reply.array(argv.count - 1);
  for (let i = 1; i < argv.count; i++) {
    const isString = read.findArgument(tx, argv, i) && read.type === RECORD_STRING;
    if (!isString) reply.nil();
    else if (!read.isTree) reply.bulk(read.buf, read.payloadStart, read.payloadEnd);
    else {
      reply.bulkBegin(stringSize(read), 0);
      yield* visitStringInSteps(tx, read, (buf, start, end) => reply.raw(buf, start, end));
      reply.bulkEnd();
    }
    if (isPauseDue(isString ? read.payloadSize : 0)) yield;
  }
}

function executeMset({ argv, reply, tx }: DataContext): void {
  if (argv.count % 2 === 0) {
    reply.error(wrongArityText("mset"));
    return;
  }
  storePairs(tx, argv);
  reply.ok();
}

function executeMsetnx({ argv, reply, tx }: DataContext): void {
  if (argv.count % 2 === 0) {
    reply.error(wrongArityText("msetnx"));
    return;
  }
  for (let i = 1; i < argv.count; i += 2) {
    if (record.findArgument(tx, argv, i)) {
      reply.integer(0);
      return;
    }
  }
  storePairs(tx, argv);
  reply.integer(1);
}

function storePairs(tx: Transaction, argv: Argv): void {
  for (let i = 1; i < argv.count; i += 2) {
    record.findArgument(tx, argv, i);
    record.expireAtMs = 0;
    writeString(tx, record, argv.buf, argv.start(i + 1), argv.end(i + 1));
  }
}

const setPairsEffects: EffectRule = ({ argv }) =>
  Array.from({ length: argv.count >>> 1 }, (_, i) => argv.derive("SET", argv.view(2 * i + 1), argv.view(2 * i + 2)));

export const stringBatchCommands = defineCommands("string", [
  {
    name: "mget",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: allKeys(READ),
    execute: inSteps(() => new LiveRecord(), executeMget),
    fanOut: { over: "keys", join: "array" },
    docs: "1.0.0 | O(N) where N is the number of keys | Returns the string values of several keys.",
  },
  {
    name: "mset",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: keyRange(OVERWRITE, { first: 1, last: -1, step: 2 }),
    execute: executeMset,
    fanOut: { over: "keys", join: "ok" },
    events: setPairsEvents,
    effects: setPairsEffects,
    docs: "1.0.1 | O(N) where N is the number of keys | Sets the string values of several keys.",
  },
  {
    name: "msetnx",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: keyRange(CREATE, { first: 1, last: -1, step: 2 }),
    execute: executeMsetnx,
    events: setPairsEvents,
    effects: setPairsEffects,
    docs: "1.0.1 | O(N) where N is the number of keys | Sets the string values of several keys if none of them exists.",
  },
]);
