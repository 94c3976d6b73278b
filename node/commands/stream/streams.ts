/**
 * Implements XLEN, XRANGE and XREVRANGE,
 * and collects the other stream commands from this folder into one list. Source: redis.io/docs/latest/develop/data-types/streams.
 */

import type { Argv } from "../../base/argv.ts";
import { Stream } from "../../datatypes/stream/stream.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { beginPart } from "../steps/reply-part.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { INSPECT, READ } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { readInterval, withErrorText } from "./stream-arguments.ts";
import { streamClaimCommands } from "./stream-claims.ts";
import { streamDeletionCommands } from "./stream-deletions.ts";
import { streamGroupCommands } from "./stream-groups.ts";
import { streamInfoCommands } from "./stream-info.ts";
import { streamPendingCommands } from "./stream-pending.ts";
import { streamReadCommands } from "./stream-reads.ts";
import { replyEntryAt } from "./stream-reply.ts";
import { streamWriteCommands } from "./stream-writes.ts";

const stream = new Stream();
const COUNT = optionWord("count");

function executeXlen({ argv, reply, tx }: DataContext): string | void {
  if (!stream.open(tx, argv, 1)) return ERRORS.wrongType;
  reply.integer(stream.exists ? stream.length : 0);
}

/** Returns the value of the last COUNT option, infinity if there is none, or an error text. */
function readMaxCount(argv: Argv): number | string {
  let maxCount: number | undefined = Number.POSITIVE_INFINITY;
  for (let at = 4; at < argv.count; at += 2) {
    if (at + 1 === argv.count || !isWord(argv, at, COUNT)) return ERRORS.syntax;
    maxCount = readClampedInteger(argv, at + 1);
    if (maxCount === undefined) return ERRORS.notInteger;
  }
  return maxCount;
}

function executeRange(context: DataContext, isReverse: boolean): string | void {
  const { argv, reply, tx } = context;
  const interval = isReverse ? readInterval(argv, 3, 2) : readInterval(argv, 2, 3);
  if (typeof interval === "string") return interval;
  const maxCount = readMaxCount(argv);
  if (typeof maxCount === "string") return maxCount;
  if (!stream.open(tx, argv, 1)) return ERRORS.wrongType;
  if (!stream.exists) return reply.array(0);
  if (maxCount <= 0) return reply.nilArray();
  const { entries } = stream;
  const from = entries.countBelow(interval.first);
  const to = Math.max(from, stream.countUpTo(interval.last));
  const part = beginPart(context, entries, Math.min(to - from, maxCount));
  if (part.from === 0) reply.array(part.count);
  for (let i = part.from; part.has(i); i++) {
    if (i === part.from) entries.seek(isReverse ? to - 1 - i : from + i);
    else if (isReverse) entries.cursor.previous();
    else entries.cursor.next();
    replyEntryAt(reply, entries.cursor);
  }
}

export const streamCommands: readonly DataCommand[] = [
  ...defineCommands("stream", [
    {
      name: "xlen",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: oneKey(INSPECT),
      execute: withErrorText(executeXlen),
      docs: "5.0.0 | O(1) | Returns the number of entries of a stream.",
    },
    {
      name: "xrange",
      arity: -4,
      flags: ["readonly"],
      keys: oneKey(READ),
      execute: withErrorText((context) => executeRange(context, false)),
      docs: "5.0.0 | O(log(N)+M) where N is the length of the stream and M of the reply | Returns the entries of a stream between two ids.",
    },
    {
      name: "xrevrange",
      arity: -4,
      flags: ["readonly"],
      keys: oneKey(READ),
      execute: withErrorText((context) => executeRange(context, true)),
      docs: "5.0.0 | O(log(N)+M) where N is the length of the stream and M of the reply | Returns the entries of a stream between two ids, the newest first.",
    },
  ]),
  ...streamWriteCommands,
  ...streamDeletionCommands,
  ...streamReadCommands,
  ...streamGroupCommands,
  ...streamPendingCommands,
  ...streamClaimCommands,
  ...streamInfoCommands,
];
