/**
 * XINFO describes a stream, its groups and their consumers. Streams have no radix tree here. `radix-tree-keys` counts the blocks
 * of entries ("nodes") that approximate trimming uses, and `radix-tree-nodes` is that count plus one.
 */

import type { Argv } from "../../base/argv.ts";
import { NEVER_ACTIVE, type StreamGroup } from "../../datatypes/stream/consumer-group.ts";
import { formatId } from "../../datatypes/stream/id.ts";
import { progressOf } from "../../datatypes/stream/lag.ts";
import { Stream } from "../../datatypes/stream/stream.ts";
import { ERRORS, wrongSubcommandText } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { READ } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { noGroupText, withErrorText } from "./stream-arguments.ts";
import { lastAttemptMs } from "./stream-consumers.ts";
import { replyEntries, replyEntryAt, replyId } from "./stream-reply.ts";

const stream = new Stream();
const FULL = optionWord("full");
const COUNT = optionWord("count");
const DEFAULT_FULL_COUNT = 10;

/** A value in an XINFO reply. Undefined is written as nil, and a function is called to write the value. */
type Fact = number | bigint | string | Buffer | undefined | (() => void);

function replyFacts(reply: ReplyWriter, facts: Readonly<Record<string, Fact>>): void {
  const named = Object.entries(facts);
  reply.map(named.length);
  for (const [name, fact] of named) {
    reply.bulkText(name);
    if (fact === undefined) reply.nil();
    else if (typeof fact === "function") fact();
    else if (typeof fact === "string") reply.bulkText(fact);
    else if (typeof fact === "object") reply.bulk(fact);
    else reply.integer(fact);
  }
}

function describeStream(): Record<string, Fact> {
  const nodeCount = stream.countNodes();
  return {
    length: stream.length,
    "radix-tree-keys": nodeCount,
    "radix-tree-nodes": nodeCount + 1,
    "last-generated-id": formatId(stream.lastId),
    "max-deleted-entry-id": formatId(stream.maxDeletedId),
    "entries-added": stream.entriesAdded,
    "recorded-first-entry-id": formatId(stream.firstId()),
  };
}

function describeProgress(group: StreamGroup): Record<string, Fact> {
  const { entriesRead, lag } = progressOf(stream, group);
  return { "last-delivered-id": formatId(group.lastId), "entries-read": entriesRead, lag };
}

function replyEntryOrNil(reply: ReplyWriter, rank: number): void {
  if (stream.entries.seek(rank)) replyEntryAt(reply, stream.entries.cursor);
  else reply.nil();
}

/** Returns the XINFO fields for the pending entries of a group or of one consumer: their count, and the first `maxCount` of them. */
function describePending(reply: ReplyWriter, group: StreamGroup, shown: { maxCount: number; owner?: number }) {
  const count = group.countPending(shown.owner);
  const pending = (): void => {
    let left = Math.min(count, shown.maxCount);
    reply.array(left);
    for (const { id, owner, deliveredMs, deliveryCount } of group.pending(0n, shown.owner)) {
      reply.array(shown.owner === undefined ? 4 : 3);
      replyId(reply, id);
      if (shown.owner === undefined) reply.bulk(group.nameOf(owner));
      reply.integer(deliveredMs);
      reply.integer(deliveryCount);
      if (--left === 0) break;
    }
  };
  return { "pel-count": count, pending };
}

function replyFullGroup(context: DataContext, group: StreamGroup, maxCount: number): void {
  const { reply } = context;
  replyFacts(reply, {
    name: group.name,
    ...describeProgress(group),
    ...describePending(reply, group, { maxCount }),
    consumers: () => {
      reply.array(group.countConsumers());
      for (const consumer of group.consumers()) {
        const { name, number: owner, seenMs, activeMs } = consumer;
        const times = reply.isRedis74
          ? { "seen-time": lastAttemptMs(context, group, consumer), "active-time": activeMs }
          : { "seen-time": seenMs };
        replyFacts(reply, { name, ...times, ...describePending(reply, group, { maxCount, owner }) });
      }
    },
  });
}

/** Parses `FULL [COUNT n]`. Returns the maximum length of each list in the reply, or an error text. */
function readFullCount(argv: Argv): number | string {
  const isWellFormed = isWord(argv, 3, FULL) && (argv.count === 4 || (argv.count === 6 && isWord(argv, 4, COUNT)));
  if (!isWellFormed) return wrongSubcommandText(argv.text(1), "XINFO");
  const count = argv.count === 6 ? readClampedInteger(argv, 5) : DEFAULT_FULL_COUNT;
  if (count === undefined) return ERRORS.notInteger;
  return count < 0 ? DEFAULT_FULL_COUNT : count || Number.POSITIVE_INFINITY;
}

function executeStream(context: DataContext): string | void {
  const { argv, reply } = context;
  if (argv.count === 3) {
    return replyFacts(reply, {
      ...describeStream(),
      groups: stream.countGroups(),
      "first-entry": () => replyEntryOrNil(reply, 0),
      "last-entry": () => replyEntryOrNil(reply, stream.length - 1),
    });
  }
  const maxCount = readFullCount(argv);
  if (typeof maxCount === "string") return maxCount;
  replyFacts(reply, {
    ...describeStream(),
    entries: () => replyEntries(reply, stream.entries, { from: 0, to: Math.min(stream.length, maxCount) }),
    groups: () => {
      reply.array(stream.countGroups());
      for (const group of stream.groups()) replyFullGroup(context, group, maxCount);
    },
  });
}

function executeGroups({ reply }: DataContext): void {
  reply.array(stream.countGroups());
  for (const group of stream.groups()) {
    const counts = { consumers: group.countConsumers(), pending: group.countPending() };
    replyFacts(reply, { name: group.name, ...counts, ...describeProgress(group) });
  }
}

function executeConsumers(context: DataContext): string | void {
  const { argv, reply, tx } = context;
  const group = stream.findGroup(argv.view(3));
  if (group === undefined) return noGroupText(argv);
  reply.array(group.countConsumers());
  const ageOf = (timeMs: number) => (timeMs === NEVER_ACTIVE ? NEVER_ACTIVE : Math.max(0, tx.nowMs - timeMs));
  for (const consumer of group.consumers()) {
    const { name, number, seenMs, activeMs } = consumer;
    const ages = reply.isRedis74
      ? { idle: ageOf(lastAttemptMs(context, group, consumer)), inactive: ageOf(activeMs) }
      : { idle: ageOf(seenMs) };
    replyFacts(reply, { name, pending: group.countPending(number), ...ages });
  }
}

/** Wraps `execute`, so that it runs with the stream in argument 2 open. A missing key or a wrong type gets an error reply. */
function overStream(execute: (context: DataContext) => string | void): (context: DataContext) => void {
  return withErrorText((context) => {
    if (!stream.open(context.tx, context.argv, 2)) return ERRORS.wrongType;
    return stream.exists ? execute(context) : ERRORS.noSuchKey;
  });
}

export const streamInfoCommands = defineCommands("stream", [
  {
    name: "xinfo|stream",
    arity: -3,
    flags: ["readonly"],
    keys: oneKey(READ, 2),
    execute: overStream(executeStream),
    traits: ["showsPolls"],
    docs: "5.0.0 | O(log(N)) where N is the length of the stream; with FULL for each element of the reply | Describes a stream.",
  },
  {
    name: "xinfo|groups",
    arity: 3,
    flags: ["readonly"],
    keys: oneKey(READ, 2),
    execute: overStream(executeGroups),
    docs: "5.0.0 | O(log(N)) for each group, where N is the number of pending entries | Lists the groups of a stream.",
  },
  {
    name: "xinfo|consumers",
    arity: 4,
    flags: ["readonly"],
    keys: oneKey(READ, 2),
    execute: overStream(executeConsumers),
    traits: ["showsPolls"],
    docs: "5.0.0 | O(log(N)) for each consumer, where N is the number of pending entries | Lists the consumers of a group.",
  },
]);
