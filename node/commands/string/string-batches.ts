/** The string commands over several keys: MGET, MSET, MSETNX. The first two are split when their slots differ. */

import type { Argv } from "../../base/argv.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { stringSize, visitStringInSteps, writeString } from "../../datatypes/string.ts";
import { RECORD_STRING } from "../../engine/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { wrongArityText } from "../../resp/error-texts.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataContext } from "../table/command.ts";
import { ALL_KEYS, defineCommands, keyRange } from "../table/command-rows.ts";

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

const KEYS_OF_PAIRS = keyRange(1, -1, 2);

export const stringBatchCommands = defineCommands("string", [
  [
    "mget",
    -2,
    ["readonly", "fast"],
    ALL_KEYS,
    inSteps(() => new LiveRecord(), executeMget),
    { fanOut: { over: "keys", join: "array" } },
  ],
  ["mset", -3, ["write", "denyoom"], KEYS_OF_PAIRS, executeMset, { fanOut: { over: "keys", join: "ok" } }],
  ["msetnx", -3, ["write", "denyoom"], KEYS_OF_PAIRS, executeMsetnx],
]);
