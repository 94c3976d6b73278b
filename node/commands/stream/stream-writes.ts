/** The commands that change the entries of a stream: XADD, XDEL, XTRIM, and XSETID for its counters. */

import type { Argv } from "../../base/argv.ts";
import { visitAhead } from "../../datatypes/lookahead.ts";
import { MAX_ID, makeId, msOfId, parseId, type StreamId } from "../../datatypes/stream/id.ts";
import { Stream } from "../../datatypes/stream/stream.ts";
import { ERRORS, wrongArityText } from "../../resp/error-texts.ts";
import { isWord, optionWord, readInteger } from "../argument-reader.ts";
import { always, counted, when } from "../events/event-rules.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { DELETE_FROM, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { levelOf } from "../table/levels.ts";
import { leaveUnlogged } from "../table/unlogged.ts";
import { INVALID_ID, isSign, readIdText, readStreamId, readStreamIds, withErrorText } from "./stream-arguments.ts";
import { xaddEvents } from "./stream-events.ts";
import { replyId } from "./stream-reply.ts";
import { Trimming } from "./stream-trimming.ts";

const stream = new Stream();
const NOMKSTREAM = optionWord("nomkstream");
const ENTRIESADDED = optionWord("entriesadded");
const MAXDELETEDID = optionWord("maxdeletedid");

/** The id argument of XADD: `*` (any), `<ms>-*` (inMs), or a complete id (exact). */
type WantedId = { readonly form: "any" } | { readonly form: "inMs" | "exact"; readonly id: StreamId };

const ANY_ID: WantedId = { form: "any" };

interface Addition {
  readonly trimming: Trimming;
  readonly mayCreate: boolean;
  readonly wanted: WantedId;
  readonly firstField: number;
}

function readWantedId(argv: Argv, index: number): WantedId | undefined {
  if (isSign(argv, index, "*")) return ANY_ID;
  const text = readIdText(argv, index);
  const form = text.endsWith("-*") ? "inMs" : "exact";
  const id = parseId(form === "inMs" ? `${text.slice(0, -1)}0` : text, 0n);
  return id === undefined ? undefined : { form, id };
}

function readAddition(argv: Argv, level: number): Addition | string {
  const trimming = new Trimming(level);
  let mayCreate = true;
  let at = 2;
  while (at < argv.count) {
    const next = trimming.readOption(argv, at);
    if (typeof next === "string") return next;
    if (next > at) at = next;
    else if (isWord(argv, at, NOMKSTREAM)) {
      mayCreate = false;
      at++;
    } else break;
  }
  const wanted = at < argv.count ? readWantedId(argv, at) : ANY_ID;
  if (wanted === undefined) return INVALID_ID;
  const error = trimming.check(false);
  if (error !== undefined) return error;
  const fieldCount = argv.count - at - 1;
  if (fieldCount < 2 || fieldCount % 2 !== 0) return wrongArityText("xadd");
  if (wanted.form === "exact" && wanted.id === 0n) return "ERR The ID specified in XADD must be greater than 0-0";
  return { trimming, mayCreate, wanted, firstField: at + 1 };
}

/** Returns the id of the next entry, or the error. */
function chooseId(wanted: WantedId, lastId: StreamId, nowMs: number): StreamId | string {
  if (lastId === MAX_ID) return "ERR The stream has exhausted the last possible ID, unable to add more items";
  const least = wanted.form === "any" ? makeId(BigInt(nowMs), 0n) : wanted.id;
  if (least > lastId) return least;
  const next = lastId + 1n;
  if (wanted.form === "any" || (wanted.form === "inMs" && msOfId(next) === msOfId(least))) return next;
  return "ERR The ID specified in XADD is equal or smaller than the target stream top item";
}

function executeXadd(context: DataContext): string | void {
  const { argv, reply, tx } = context;
  const addition = readAddition(argv, levelOf(context));
  if (typeof addition === "string") return addition;
  if (!stream.open(tx, argv, 1)) return ERRORS.wrongType;
  if (!stream.exists && !addition.mayCreate) return reply.nil();
  const id = chooseId(addition.wanted, stream.exists ? stream.lastId : 0n, tx.nowMs);
  if (typeof id === "string") return id;
  if (!stream.exists) stream.create(tx);
  stream.append(id, { source: argv, first: addition.firstField });
  addition.trimming.apply(stream);
  stream.save();
  replyId(reply, id);
}

function readTrimming(argv: Argv, level: number): Trimming | string {
  const trimming = new Trimming(level);
  for (let at = 2; at < argv.count;) {
    const next = trimming.readOption(argv, at);
    if (typeof next === "string") return next;
    if (next === at) return ERRORS.syntax;
    at = next;
  }
  return trimming.check(true) ?? trimming;
}

function executeXtrim(context: DataContext): string | void {
  const { argv, reply, tx } = context;
  const trimming = readTrimming(argv, levelOf(context));
  if (typeof trimming === "string") return trimming;
  if (!stream.open(tx, argv, 1)) return ERRORS.wrongType;
  const removed = stream.exists ? trimming.apply(stream) : 0;
  if (removed > 0) stream.save();
  reply.integer(removed);
}

function executeXdel({ argv, reply, tx }: DataContext): string | void {
  if (!stream.open(tx, argv, 1)) return ERRORS.wrongType;
  if (!stream.exists) return reply.integer(0);
  const ids = readStreamIds(argv, 2);
  if (ids.length < argv.count - 2) return INVALID_ID;
  let deleted = 0;
  visitAhead(ids, { tx, lookUp: stream.entries.missAlso }, (id) => {
    if (stream.delete(id)) deleted++;
  });
  if (deleted > 0) stream.save();
  reply.integer(deleted);
}

interface Counters {
  readonly lastId: StreamId;
  entriesAdded?: bigint;
  /** The MAXDELETEDID option. 0 keeps the stream's current value. */
  maxDeletedId: StreamId;
}

function readCounters(argv: Argv): Counters | string {
  const lastId = readStreamId(argv, 2);
  if (lastId === undefined) return INVALID_ID;
  const counters: Counters = { lastId, maxDeletedId: 0n };
  for (let at = 3; at < argv.count; at += 2) {
    if (at + 1 === argv.count) return ERRORS.syntax;
    if (isWord(argv, at, ENTRIESADDED)) {
      const added = readInteger(argv, at + 1);
      if (added === undefined) return ERRORS.notInteger;
      if (added < 0) return "ERR entries_added must be positive";
      counters.entriesAdded = BigInt(added);
    } else if (isWord(argv, at, MAXDELETEDID)) {
      const id = readStreamId(argv, at + 1);
      if (id === undefined) return INVALID_ID;
      if (id > lastId) return "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id";
      counters.maxDeletedId = id;
    } else return ERRORS.syntax;
  }
  return counters;
}

function executeXsetid(context: DataContext): string | void {
  const { argv, reply, tx } = context;
  const counters = readCounters(argv);
  if (typeof counters === "string") return counters;
  if (!stream.open(tx, argv, 1)) return ERRORS.wrongType;
  if (!stream.exists) return ERRORS.noSuchKey;
  const { lastId, entriesAdded, maxDeletedId } = counters;
  if (reply.isRedis74 && lastId < stream.maxDeletedId && leaveUnlogged(context)) {
    return "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id";
  }
  if (stream.countUpTo(lastId) < stream.length) {
    return "ERR The ID specified in XSETID is smaller than the target stream top item";
  }
  if (entriesAdded !== undefined && entriesAdded < stream.length) {
    return "ERR The entries_added specified in XSETID is smaller than the target stream length";
  }
  stream.lastId = lastId;
  stream.entriesAdded = entriesAdded ?? stream.entriesAdded;
  if (maxDeletedId !== 0n) stream.maxDeletedId = maxDeletedId;
  stream.save();
  reply.ok();
}

export const streamWriteCommands = defineCommands("stream", [
  {
    name: "xadd",
    arity: -5,
    flags: ["write", "denyoom", "fast"],
    keys: oneKey(UPDATE),
    execute: withErrorText(executeXadd),
    events: xaddEvents,
    docs: "5.0.0 | O(log(N)) where N is the length of the stream, and the pages that are trimmed | Adds an entry to the end of a stream, and trims the stream if wanted; creates the key if it does not exist.",
  },
  {
    name: "xtrim",
    arity: -4,
    flags: ["write"],
    keys: oneKey(DELETE_FROM),
    execute: withErrorText(executeXtrim),
    events: when(counted, "t", "xtrim"),
    docs: "5.0.0 | O(log(N)+P) where N is the length of the stream and P the number of pages that go | Removes the oldest entries of a stream, down to a length or an id.",
  },
  {
    name: "xdel",
    arity: -3,
    flags: ["write", "fast"],
    keys: oneKey(DELETE_FROM),
    execute: withErrorText(executeXdel),
    events: when(counted, "t", "xdel"),
    docs: "5.0.0 | O(log(N)) for each id, where N is the length of the stream | Removes entries from a stream.",
  },
  {
    name: "xsetid",
    arity: -3,
    flags: ["write", "denyoom", "fast"],
    keys: oneKey(UPDATE),
    execute: withErrorText(executeXsetid),
    events: when(always, "t", "xsetid"),
    docs: "5.0.0 | O(log(N)) where N is the length of the stream | Sets the last id and the counters of a stream.",
  },
]);
