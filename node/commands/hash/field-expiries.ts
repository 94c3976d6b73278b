/**
 * The commands that set, read and remove the expiries of hash fields, and HGETDEL, which shares their syntax.
 * Fields are processed in order. If a field is named twice, the second occurrence sees the effect of the first.
 */

import type { Argv } from "../../base/argv.ts";
import type { Steps } from "../../base/steps.ts";
import type { Span } from "../../datatypes/collections/field-expiry-tree.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import {
  isPast,
  MILLISECONDS,
  mayExpireAt,
  SECONDS,
  type TimeUnit,
  UNIX_MILLISECONDS,
  UNIX_SECONDS,
} from "../../datatypes/expiry.ts";
import { forEachAhead } from "../../datatypes/lookahead.ts";
import type { FieldChange, Transaction } from "../../engine/transaction.ts";
import { openCollection, openToPut } from "../elements/open-collection.ts";
import type { EventRule } from "../events/key-events.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { CommandDocs, DataContext } from "../table/command.ts";
import { type DataRow, defineCommands } from "../table/command-rows.ts";
import { READ, READ_AND_DELETE, READ_AND_UPDATE, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import {
  type FieldList,
  type FieldOptions,
  HGETEX_SYNTAX,
  HSETEX_SYNTAX,
  pinExpireTime,
  pinOptionTime,
  readExpireRequest,
  readFieldList,
  readFieldOptions,
} from "./field-arguments.ts";

/** The replies for one field. */
const NO_FIELD = -2;
const NO_EXPIRY = -1;
const NOT_CHANGED = 0;
const CHANGED = 1;
const DELETED = 2;
/**
 * The work that `isPauseDue` is charged for changing one field's expiry.
 * Its three tree writes take as long as copying this many bytes.
 */
const CHANGE_BYTES = 768;

const makeHash = (): Hash => new Hash();

function spanOf(argv: Argv, index: number): Span {
  return { buf: argv.buf, start: argv.start(index), end: argv.end(index) };
}

/** Replies with an array, for which `visit` writes one element per field. Then stores the changes that `visit` made to the hash. */
function* answerFields(
  { argv, reply, tx }: DataContext,
  { hash, fields, isRead }: { readonly hash: Hash; readonly fields: FieldList | string; readonly isRead?: boolean },
  visit: (field: Span, isFound: boolean) => void,
): Steps {
  if (typeof fields === "string") {
    reply.error(fields);
    return;
  }
  reply.array(fields.end - fields.first);
  const lookUp = (i: number) => hash.probe(spanOf(argv, i), isRead ? "read" : "change");
  yield* forEachAhead({ tx, from: fields.first, to: fields.end, readsEach: 2, lookUp }, (i) => {
    const field = spanOf(argv, i);
    const start = reply.length;
    visit(field, hash.find(field.buf, field.start, field.end));
    return CHANGE_BYTES + field.end - field.start + reply.length - start;
  });
  hash.close();
}

function deleteField(tx: Transaction, hash: Hash, { buf, start, end }: Span): void {
  hash.remove(buf, start, end);
  tx.noteFieldChange?.("deleted");
}

/** Sets the expiry of the field that was just found, or deletes the field if `atMs` has passed. Returns the reply code. */
function expireField(tx: Transaction, hash: Hash, { field, atMs }: { field: Span; atMs: number }): number {
  if (isPast(atMs, tx.nowMs)) {
    deleteField(tx, hash, field);
    return DELETED;
  }
  hash.setExpiry(field, atMs);
  tx.noteDeadline?.(atMs);
  tx.noteFieldChange?.("scheduled");
  return CHANGED;
}

/** Removes the expiry of the field that was just found. Returns the reply code. */
function persistField(tx: Transaction, hash: Hash, field: Span): number {
  if (hash.expireAtMs === 0) return NO_EXPIRY;
  hash.setExpiry(field, 0);
  tx.noteFieldChange?.("persisted");
  return CHANGED;
}

function* executeExpire(context: DataContext, hash: Hash, unit: TimeUnit): Steps {
  if (!openCollection(context, hash)) return;
  const { argv, reply, tx } = context;
  const request = readExpireRequest(argv, unit, tx.nowMs);
  if (typeof request === "string") {
    reply.error(request);
    return;
  }
  const { atMs, condition } = request;
  yield* answerFields(context, { hash, fields: request }, (field, isFound) => {
    if (!isFound) reply.integer(NO_FIELD);
    else if (!mayExpireAt(condition, hash.expireAtMs, atMs)) reply.integer(NOT_CHANGED);
    else reply.integer(expireField(tx, hash, { field, atMs }));
  });
}

function* executeTtl(context: DataContext, hash: Hash, { unitMs, isRelative }: TimeUnit): Steps {
  if (!openCollection(context, hash)) return;
  const { argv, reply, tx } = context;
  const baseMs = isRelative ? tx.nowMs : 0;
  yield* answerFields(context, { hash, fields: readFieldList(argv, 2), isRead: true }, (_, isFound) => {
    if (!isFound) reply.integer(NO_FIELD);
    else reply.integer(hash.expireAtMs === 0 ? NO_EXPIRY : Math.ceil((hash.expireAtMs - baseMs) / unitMs));
  });
}

function* executeHpersist(context: DataContext, hash: Hash): Steps {
  if (!openCollection(context, hash)) return;
  const { argv, reply, tx } = context;
  yield* answerFields(context, { hash, fields: readFieldList(argv, 2) }, (field, isFound) => {
    reply.integer(isFound ? persistField(tx, hash, field) : NO_FIELD);
  });
}

function* executeHgetdel(context: DataContext, hash: Hash): Steps {
  if (!openCollection(context, hash)) return;
  const { argv, reply, tx } = context;
  yield* answerFields(context, { hash, fields: readFieldList(argv, 2) }, (field, isFound) => {
    if (!isFound) return reply.nil();
    reply.bulk(hash.value.buf, hash.value.start, hash.value.end);
    deleteField(tx, hash, field);
  });
}

function* executeHgetex(context: DataContext, hash: Hash): Steps {
  if (!openCollection(context, hash)) return;
  const { argv, reply, tx } = context;
  const options = readFieldOptions(argv, HGETEX_SYNTAX, tx.nowMs);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  const { atMs, hasTimeWord: isPersisting } = options;
  yield* answerFields(context, { hash, fields: options }, (field, isFound) => {
    if (!isFound) return reply.nil();
    reply.bulk(hash.value.buf, hash.value.start, hash.value.end);
    if (atMs !== undefined) expireField(tx, hash, { field, atMs });
    else if (isPersisting) persistField(tx, hash, field);
  });
}

function* executeHsetex(context: DataContext, hash: Hash): Steps {
  const { argv, reply, tx } = context;
  const options = readFieldOptions(argv, HSETEX_SYNTAX, tx.nowMs);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  if (!openToPut(context, hash)) return;
  const isAllowed = yield* meetsCondition(argv, hash, options);
  if (isAllowed) yield* setFields(context, hash, options);
  reply.integer(Number(isAllowed));
}

/** FNX wants none of the fields to exist, and FXX all of them. */
function* meetsCondition(argv: Argv, hash: Hash, { first, end, condition }: FieldOptions): Steps<boolean> {
  if (condition === undefined) return true;
  const lookUp = (i: number) => hash.probe(spanOf(argv, i), "read");
  return yield* forEachAhead({ tx: hash.tx, from: first, to: end, step: 2, lookUp }, (i) => {
    const isMet = hash.find(argv.buf, argv.start(i), argv.end(i)) === (condition === "fxx");
    return isMet && argv.lengthOf(i);
  });
}

function* setFields({ argv, tx }: DataContext, hash: Hash, options: FieldOptions): Steps {
  const { atMs, hasTimeWord: isKeeping } = options;
  const isDeleting = atMs !== undefined && isPast(atMs, tx.nowMs);
  const lookUp = (i: number) => hash.probe(spanOf(argv, i), "store");
  yield* forEachAhead({ tx, from: options.first, to: options.end, step: 2, readsEach: 2, lookUp }, (i) => {
    const field = spanOf(argv, i);
    const keptMs = isKeeping && hash.find(field.buf, field.start, field.end) ? hash.expireAtMs : 0;
    if (isDeleting) deleteField(tx, hash, field);
    else hash.store(field, spanOf(argv, i + 1), atMs ?? keptMs);
    return CHANGE_BYTES + argv.lengthOf(i) + argv.lengthOf(i + 1);
  });
  hash.close();
  tx.noteFieldChange?.("set");
  if (atMs === undefined || isDeleting) return;
  tx.noteDeadline?.(atMs);
  tx.noteFieldChange?.("scheduled");
}

/** The keyspace event for each kind of field change, in the order in which a command emits them. */
const EVENTS: readonly (readonly [FieldChange, string])[] = [
  ["set", "hset"],
  ["scheduled", "hexpire"],
  ["persisted", "hpersist"],
  ["deleted", "hdel"],
];

const fieldEvents: EventRule = (run) => {
  const story = run.at(1);
  // An HSETEX with an expiry in the past stores nothing if the key is missing.
  // Redis instead creates the hash and deletes it again. Emit `new` and `del` to match its events.
  const isPassing = story?.fieldChanges?.has("set") === true && !story.wasLive && !story.isLive;
  if (isPassing) run.made(story);
  for (const [change, event] of EVENTS) if (story?.fieldChanges?.has(change)) run.change("h", event, story);
  if (isPassing) run.emit("g", "del", story);
  else run.deleted(story);
};

function expireRow(name: string, unit: TimeUnit, docs: CommandDocs): DataRow {
  const pinTime = (argv: Argv, nowMs: number) => pinExpireTime(argv, unit, nowMs);
  return {
    name,
    arity: -6,
    flags: ["write", "denyoom", "fast"],
    keys: oneKey(UPDATE),
    execute: inSteps(makeHash, (context, hash) => executeExpire(context, hash, unit), { pinTime }),
    events: fieldEvents,
    docs,
  };
}

function ttlRow(name: string, unit: TimeUnit, docs: CommandDocs): DataRow {
  const execute = inSteps(makeHash, (context, hash) => executeTtl(context, hash, unit));
  return { name, arity: -5, flags: ["readonly", "fast"], keys: oneKey(READ), execute, docs };
}

const EACH = "O(N) where N is the number of fields";

export const fieldExpiryCommands = defineCommands("hash", [
  expireRow("hexpire", SECONDS, `7.4.0 | ${EACH} | Makes fields expire in so many seconds.`),
  expireRow("hpexpire", MILLISECONDS, `7.4.0 | ${EACH} | Makes fields expire in so many milliseconds.`),
  expireRow("hexpireat", UNIX_SECONDS, `7.4.0 | ${EACH} | Makes fields expire at a Unix time in seconds.`),
  expireRow("hpexpireat", UNIX_MILLISECONDS, `7.4.0 | ${EACH} | Makes fields expire at a Unix time in milliseconds.`),
  ttlRow("httl", SECONDS, `7.4.0 | ${EACH} | The seconds until fields expire.`),
  ttlRow("hpttl", MILLISECONDS, `7.4.0 | ${EACH} | The milliseconds until fields expire.`),
  ttlRow("hexpiretime", UNIX_SECONDS, `7.4.0 | ${EACH} | When fields expire, as Unix times in seconds.`),
  ttlRow("hpexpiretime", UNIX_MILLISECONDS, `7.4.0 | ${EACH} | When fields expire, as Unix times in milliseconds.`),
  {
    name: "hpersist",
    arity: -5,
    flags: ["write", "fast"],
    keys: oneKey(UPDATE),
    execute: inSteps(makeHash, executeHpersist),
    events: fieldEvents,
    docs: `7.4.0 | ${EACH} | Removes the expiries of fields.`,
  },
  {
    name: "hgetdel",
    arity: -5,
    flags: ["write", "fast"],
    keys: oneKey(READ_AND_DELETE),
    execute: inSteps(makeHash, executeHgetdel),
    events: fieldEvents,
    docs: `8.0.0 | ${EACH} | Reads the values of fields and removes them.`,
  },
  {
    name: "hgetex",
    arity: -5,
    flags: ["write", "fast"],
    keys: oneKey(READ_AND_UPDATE),
    execute: inSteps(makeHash, executeHgetex, {
      pinTime: (argv, nowMs) => pinOptionTime(argv, HGETEX_SYNTAX, nowMs),
    }),
    events: fieldEvents,
    docs: `8.0.0 | ${EACH} | Reads the values of fields, and sets or removes their expiries.`,
  },
  {
    name: "hsetex",
    arity: -6,
    flags: ["write", "denyoom", "fast"],
    keys: oneKey(UPDATE),
    execute: inSteps(makeHash, executeHsetex, {
      pinTime: (argv, nowMs) => pinOptionTime(argv, HSETEX_SYNTAX, nowMs),
    }),
    events: fieldEvents,
    docs: `8.0.0 | ${EACH} | Gives fields their values and an expiry.`,
  },
]);
