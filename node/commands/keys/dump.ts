/**
 * DUMP and RESTORE: they convert between values and payloads that other tables,
 * other clusters and Redis accept (docs/formats/dump.md).
 * DUMP writes Redis's format (dump-rdb.ts). RESTORE also reads this project's own, older "first format" (dump-values.ts).
 */

import type { Argv } from "../../base/argv.ts";
import { RDB_FOOTER_BYTES, readRdbVersionInSteps } from "../../base/bytes/rdb-payload.ts";
import { PAUSE_BYTES, type Steps } from "../../base/steps.ts";
import { DumpReader } from "../../datatypes/dump/dump-format.ts";
import { RdbReader, RefusedPayload, refuseUnless } from "../../datatypes/dump/rdb-reader.ts";
import { isKnownRdbVersion, isLaterRdbVersion, isTypeOfVersion } from "../../datatypes/dump/rdb-versions.ts";
import { isPast, MILLISECONDS, toAbsoluteMs, UNIX_MILLISECONDS } from "../../datatypes/expiry.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readInteger } from "../argument-reader.ts";
import type { EventRule } from "../events/key-events.ts";
import { type AtCommit, inSteps } from "../steps/in-steps.ts";
import { roomCheckOf } from "../steps/work-memory.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { OVERWRITE, READ } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { levelOf } from "../table/levels.ts";
import { checkLaterType, checkRdbValue, dumpAsRdb, type StoreValue } from "./dump-rdb.ts";
import { createSizeGuard } from "./dump-room.ts";
import { firstFormatOf } from "./dump-values.ts";

const REPLACE = optionWord("REPLACE");
const ABSTTL = optionWord("ABSTTL");
const IDLETIME = optionWord("IDLETIME");
const FREQ = optionWord("FREQ");
const PAYLOAD_INDEX = 3;
const MAX_FREQUENCY = 255;

function* executeDump(context: DataContext, record: LiveRecord): Steps {
  const { argv, reply, tx } = context;
  if (!record.findArgument(tx, argv, 1)) {
    reply.nil();
    return;
  }
  const payload = yield* dumpAsRdb({ tx, argv, record, hasActiveTimes: reply.isRedis74 });
  reply.bulkBegin(payload.length, 0);
  for (let at = 0; at < payload.length; at += PAUSE_BYTES) {
    if (at > 0) yield;
    reply.raw(payload, at, Math.min(payload.length, at + PAUSE_BYTES));
  }
  reply.bulkEnd();
}

interface RestoreOptions {
  isReplacing: boolean;
  isAbsolute: boolean;
}

/** Parses the options of RESTORE. Returns them or an error text. IDLETIME and FREQ are validated and then ignored. */
function readRestoreOptions(argv: Argv): RestoreOptions | string {
  const options = { isReplacing: false, isAbsolute: false };
  let hint = 0;
  for (let i = 4; i < argv.count; i++) {
    const hasMore = i + 1 < argv.count;
    if (isWord(argv, i, REPLACE)) options.isReplacing = true;
    else if (isWord(argv, i, ABSTTL)) options.isAbsolute = true;
    else if (hasMore && isWord(argv, i, IDLETIME) && hint !== 2) {
      const value = readInteger(argv, ++i);
      if (value === undefined) return ERRORS.notInteger;
      if (value < 0) return ERRORS.invalidIdleTime;
      hint = 1;
    } else if (hasMore && isWord(argv, i, FREQ) && hint !== 1) {
      const value = readInteger(argv, ++i);
      if (value === undefined) return ERRORS.notInteger;
      if (value < 0 || value > MAX_FREQUENCY) return ERRORS.invalidFrequency;
      hint = 2;
    } else return ERRORS.syntax;
  }
  return options;
}

function* executeRestore(context: DataContext, record: LiveRecord): Steps<AtCommit | void> {
  const { argv, reply, tx } = context;
  const options = readRestoreOptions(argv);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  if (record.findArgument(tx, argv, 1) && !options.isReplacing) {
    reply.error(ERRORS.busyKey);
    return;
  }
  const ttl = readInteger(argv, 2);
  if (ttl === undefined || ttl < 0) {
    reply.error(ttl === undefined ? ERRORS.notInteger : ERRORS.invalidTtl);
    return;
  }
  const store = yield* checkPayload(context, record);
  if (typeof store === "string") {
    reply.error(store);
    return;
  }
  context.forgetPolls?.(tx.database, argv.view(1));
  const unit = options.isAbsolute ? UNIX_MILLISECONDS : MILLISECONDS;
  const expiryFrom = (nowMs: number) => (ttl === 0 ? 0 : (toAbsoluteMs(ttl, unit, nowMs) ?? Number.MAX_SAFE_INTEGER));
  const expireAtMs = expiryFrom(tx.nowMs);
  if (expireAtMs !== 0 && isPast(expireAtMs, tx.nowMs)) record.delete(tx);
  else yield* store(expireAtMs);
  reply.ok();
  // If RESTORE ran in steps, its log entry has a later time than `tx`. A replay counts a relative TTL from the entry's time.
  // So return a hook that recomputes the expiry at the commit.
  return (later) => {
    const laterMs = expiryFrom(later.nowMs);
    if (laterMs !== expireAtMs && record.findArgument(later, argv, 1)) record.writeExpiry(later, laterMs);
  };
}

/**
 * Validates the payload. Returns a function that stores its value, or an error text.
 * This project's own format is tried before Redis's, so that old logs replay with the same result.
 */
function* checkPayload(context: DataContext, record: LiveRecord): Steps<StoreValue | string> {
  const { argv, tx } = context;
  const reader = DumpReader.open(argv.buf, argv.start(PAYLOAD_INDEX), argv.end(PAYLOAD_INDEX));
  if (reader === undefined) return yield* checkRdbPayload(context, record);
  const value = firstFormatOf(reader.type);
  if (value === undefined || !value.isValid(reader)) return ERRORS.badDumpData;
  reader.rewind();
  return function* (expireAtMs) {
    value.restore(tx, argv, { reader, expireAtMs, level: levelOf(context) });
    yield;
  };
}

function* checkRdbPayload(context: DataContext, record: LiveRecord): Steps<StoreValue | string> {
  const { argv, reply, tx } = context;
  const start = argv.start(PAYLOAD_INDEX);
  const end = argv.end(PAYLOAD_INDEX);
  const version = yield* readRdbVersionInSteps(argv.buf, start, end);
  if (version === undefined || !isKnownRdbVersion(version)) return ERRORS.badDump;
  const level = levelOf(context);
  if (!hasReplayRule(level, "restoreRedisFormat")) return ERRORS.badDump;
  if (isLaterRdbVersion(version) && !hasReplayRule(level, "restoreLaterVersions")) return ERRORS.badDump;
  const admit = createSizeGuard(end - start, reply);
  const reader = new RdbReader({ buf: argv.buf, start, end: end - RDB_FOOTER_BYTES }, admit);
  try {
    const hasActiveTimes = hasReplayRule(level, "consumerVisits");
    const key = { tx, argv, record, level, hasActiveTimes, checkRoom: roomCheckOf(context) };
    const type = reader.u8();
    if (!isTypeOfVersion(type, version)) {
      refuseUnless(hasReplayRule(level, "restoreOlderFooters"));
      yield* checkLaterType(type, version, reader);
    }
    return yield* checkRdbValue(key, type, reader);
  } catch (thrown) {
    if (thrown instanceof RefusedPayload) return thrown.message;
    throw thrown;
  }
}

const restoreEvents: EventRule = (run) => {
  const story = run.at(1);
  if (!story?.isLive) return run.deleted(story);
  run.made(story);
  run.emit("g", "restore", story);
};

export const dumpCommands = defineCommands("generic", [
  {
    name: "dump",
    arity: 2,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: inSteps(() => new LiveRecord(), executeDump),
    docs: "2.6.0 | O(N) where N is the size of the value | Returns the value of a key as a payload for RESTORE, in Redis's format.",
  },
  {
    name: "restore",
    arity: -4,
    flags: ["write", "denyoom"],
    keys: oneKey(OVERWRITE),
    execute: inSteps(() => new LiveRecord(), executeRestore),
    events: restoreEvents,
    categories: ["dangerous"],
    docs: "2.6.0 | O(N) where N is the size of the value | Makes a key of a payload that DUMP gave, here or in Redis.",
  },
]);
