/** The commands that set, read and remove the expiry of a key. As in Redis, setting a time that has passed deletes the key. */

import type { Argv } from "../../base/argv.ts";
import {
  type ExpireCondition,
  isPast,
  MILLISECONDS,
  mayExpireAt,
  remainingMs,
  SECONDS,
  type TimeUnit,
  toAbsoluteMs,
  toSeconds,
  UNIX_MILLISECONDS,
  UNIX_SECONDS,
} from "../../datatypes/expiry.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { ERRORS, invalidExpireText, unsupportedOptionText } from "../../resp/error-texts.ts";
import { isWord, optionWord, readInteger } from "../argument-reader.ts";
import { counted, expireEvents, when } from "../events/event-rules.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { READ, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";

const record = new LiveRecord();
const header = new LiveRecord("header");
const NX = optionWord("NX");
const XX = optionWord("XX");
const GT = optionWord("GT");
const LT = optionWord("LT");
const NO_CONDITION: ExpireCondition = { nx: false, xx: false, gt: false, lt: false };

const NO_KEY = -2;
const NO_EXPIRY = -1;

/** Parses NX, XX, GT and LT from argument 3 on. Returns the condition or an error text. */
function readCondition(argv: Argv): ExpireCondition | string {
  if (argv.count === 3) return NO_CONDITION;
  const condition = { nx: false, xx: false, gt: false, lt: false };
  for (let i = 3; i < argv.count; i++) {
    if (isWord(argv, i, NX)) condition.nx = true;
    else if (isWord(argv, i, XX)) condition.xx = true;
    else if (isWord(argv, i, GT)) condition.gt = true;
    else if (isWord(argv, i, LT)) condition.lt = true;
    else return unsupportedOptionText(argv.text(i));
  }
  if (condition.nx && (condition.xx || condition.gt || condition.lt)) return ERRORS.expireNxWithOthers;
  if (condition.gt && condition.lt) return ERRORS.expireGtWithLt;
  return condition;
}

function makeExpire(name: string, unit: TimeUnit): (context: DataContext) => void {
  return ({ argv, reply, tx }) => {
    const condition = readCondition(argv);
    if (typeof condition === "string") {
      reply.error(condition);
      return;
    }
    const amount = readInteger(argv, 2);
    const wantedMs = amount === undefined ? undefined : toAbsoluteMs(amount, unit, tx.nowMs);
    if (wantedMs === undefined) {
      reply.error(amount === undefined ? ERRORS.notInteger : invalidExpireText(name));
      return;
    }
    if (!record.findArgument(tx, argv, 1) || !mayExpireAt(condition, record.expireAtMs, wantedMs)) {
      reply.integer(0);
      return;
    }
    if (isPast(wantedMs, tx.nowMs)) record.delete(tx);
    else record.writeExpiry(tx, wantedMs);
    reply.integer(1);
  };
}

/** Returns the implementation of a command such as TTL. `describe` computes the reply from the key's expiry and the current time. */
function makeQuery(describe: (expireAtMs: number, nowMs: number) => number): (context: DataContext) => void {
  return ({ argv, reply, tx }) => {
    if (!header.findArgument(tx, argv, 1)) reply.integer(NO_KEY);
    else if (header.expireAtMs === 0) reply.integer(NO_EXPIRY);
    else reply.integer(describe(header.expireAtMs, tx.nowMs));
  };
}

function remainingSeconds(expireAtMs: number, nowMs: number): number {
  return toSeconds(remainingMs(expireAtMs, nowMs));
}

function executePersist({ argv, reply, tx }: DataContext): void {
  if (!record.findArgument(tx, argv, 1) || record.expireAtMs === 0) {
    reply.integer(0);
    return;
  }
  record.writeExpiry(tx, 0);
  reply.integer(1);
}

export const expireCommands = defineCommands("generic", [
  {
    name: "expire",
    arity: -3,
    flags: ["write", "fast"],
    keys: oneKey(UPDATE),
    execute: makeExpire("expire", SECONDS),
    events: (run) => run.count > 0 && expireEvents(run),
    docs: "1.0.0 | O(1) | Sets the time to live of a key in seconds.",
  },
  {
    name: "pexpire",
    arity: -3,
    flags: ["write", "fast"],
    keys: oneKey(UPDATE),
    execute: makeExpire("pexpire", MILLISECONDS),
    events: (run) => run.count > 0 && expireEvents(run),
    docs: "2.6.0 | O(1) | Sets the time to live of a key in milliseconds.",
  },
  {
    name: "expireat",
    arity: -3,
    flags: ["write", "fast"],
    keys: oneKey(UPDATE),
    execute: makeExpire("expireat", UNIX_SECONDS),
    events: (run) => run.count > 0 && expireEvents(run),
    docs: "1.2.0 | O(1) | Sets the time at which a key expires, in seconds since 1970.",
  },
  {
    name: "pexpireat",
    arity: -3,
    flags: ["write", "fast"],
    keys: oneKey(UPDATE),
    execute: makeExpire("pexpireat", UNIX_MILLISECONDS),
    events: (run) => run.count > 0 && expireEvents(run),
    docs: "2.6.0 | O(1) | Sets the time at which a key expires, in milliseconds since 1970.",
  },
  {
    name: "ttl",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: oneKey(READ),
    execute: makeQuery(remainingSeconds),
    need: "header",
    traits: ["noTouch"],
    docs: "1.0.0 | O(1) | Returns the time to live of a key in seconds.",
  },
  {
    name: "pttl",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: oneKey(READ),
    execute: makeQuery(remainingMs),
    need: "header",
    traits: ["noTouch"],
    docs: "2.6.0 | O(1) | Returns the time to live of a key in milliseconds.",
  },
  {
    name: "expiretime",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: oneKey(READ),
    execute: makeQuery(toSeconds),
    need: "header",
    traits: ["noTouch"],
    docs: "7.0.0 | O(1) | Returns the time at which a key expires, in seconds since 1970.",
  },
  {
    name: "pexpiretime",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: oneKey(READ),
    execute: makeQuery((expireAtMs) => expireAtMs),
    need: "header",
    traits: ["noTouch"],
    docs: "7.0.0 | O(1) | Returns the time at which a key expires, in milliseconds since 1970.",
  },
  {
    name: "persist",
    arity: 2,
    flags: ["write", "fast"],
    keys: oneKey(UPDATE),
    execute: executePersist,
    events: when(counted, "g", "persist"),
    docs: "2.2.0 | O(1) | Removes the expiry of a key.",
  },
]);
