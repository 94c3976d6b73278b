/** XPENDING and XACK: the entries that a group's consumers were given and have not acknowledged. */

import type { Argv } from "../../base/argv.ts";
import { visitAhead } from "../../datatypes/lookahead.ts";
import type { StreamGroup } from "../../datatypes/stream/consumer-group.ts";
import type { StreamId } from "../../datatypes/stream/id.ts";
import { Stream } from "../../datatypes/stream/stream.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { missesFirstKey, NO_EVENTS } from "../events/event-rules.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { READ, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import {
  type IdInterval,
  INVALID_ID,
  openGroup,
  readInterval,
  readStreamIds,
  withErrorText,
} from "./stream-arguments.ts";
import { replyCounted, replyId } from "./stream-reply.ts";

const stream = new Stream();
const IDLE = optionWord("idle");

function executeXack({ argv, reply, tx }: DataContext): string | void {
  if (!stream.open(tx, argv, 1)) return ERRORS.wrongType;
  const group = stream.findGroup(argv.view(2));
  if (group === undefined) return reply.integer(0);
  const ids = readStreamIds(argv, 3);
  if (ids.length < argv.count - 3) return INVALID_ID;
  let count = 0;
  const lookUp = (id: StreamId) => group.readToChange(id);
  visitAhead(ids, { tx, lookUp }, (id) => {
    const pending = group.findPending(id);
    if (pending === undefined) return;
    group.deletePending(pending);
    count++;
  });
  stream.saveGroups();
  reply.integer(count);
}

interface Selection extends IdInterval {
  /** The IDLE option. 0 selects entries with any idle time. */
  readonly minIdleMs: number;
  readonly maxCount: number;
  readonly consumer: Buffer | undefined;
}

/** Reads `[IDLE ms] start end count [consumer]`. Like Redis, it ignores up to two extra arguments. */
function readSelection(argv: Argv): Selection | string {
  if (argv.count < 6 || argv.count > 9) return ERRORS.syntax;
  const hasIdle = isWord(argv, 3, IDLE);
  const minIdleMs = hasIdle ? readClampedInteger(argv, 4) : 0;
  if (minIdleMs === undefined) return ERRORS.notInteger;
  const at = hasIdle ? 5 : 3;
  if (at + 3 > argv.count) return ERRORS.syntax;
  const maxCount = readClampedInteger(argv, at + 2);
  if (maxCount === undefined) return ERRORS.notInteger;
  const interval = readInterval(argv, at, at + 1);
  if (typeof interval === "string") return interval;
  return { ...interval, minIdleMs, maxCount, consumer: at + 3 < argv.count ? argv.view(at + 3) : undefined };
}

function replySummary(reply: ReplyWriter, group: StreamGroup): void {
  const [first] = group.pending(0n);
  reply.array(4);
  reply.integer(group.countPending());
  if (first === undefined) {
    reply.nil();
    reply.nil();
    reply.nilArray();
    return;
  }
  replyId(reply, first.id);
  replyId(reply, group.lastPendingId());
  replyCounted(reply, () => {
    let ownerCount = 0;
    for (const { name, number } of group.consumers()) {
      const count = group.countPending(number);
      if (count === 0) continue;
      reply.array(2);
      reply.bulk(name);
      reply.bulkText(String(count));
      ownerCount++;
    }
    return ownerCount;
  });
}

/** Writes the selected pending entries, and returns their number. */
function replySelected({ reply, tx }: DataContext, group: StreamGroup, selection: Selection): number {
  const { first, last, minIdleMs, maxCount } = selection;
  const consumer = selection.consumer && group.findConsumer(selection.consumer);
  if (maxCount <= 0 || (selection.consumer !== undefined && consumer === undefined)) return 0;
  let count = 0;
  for (const { id, owner, deliveredMs, deliveryCount } of group.pending(first, consumer?.number)) {
    if (id > last) break;
    const idleMs = tx.nowMs - deliveredMs;
    if (minIdleMs !== 0 && idleMs < minIdleMs) continue;
    reply.array(4);
    replyId(reply, id);
    reply.bulk(consumer?.name ?? group.nameOf(owner));
    reply.integer(Math.max(0, idleMs));
    reply.integer(deliveryCount);
    if (++count === maxCount) break;
  }
  return count;
}

function executeXpending(context: DataContext): string | void {
  const { argv, reply } = context;
  const selection = argv.count === 3 ? undefined : readSelection(argv);
  if (typeof selection === "string") return selection;
  const group = openGroup(context, stream);
  if (typeof group === "string") return group;
  if (selection === undefined) replySummary(reply, group);
  else replyCounted(reply, () => replySelected(context, group, selection));
}

export const streamPendingCommands = defineCommands("stream", [
  {
    name: "xack",
    arity: -4,
    flags: ["write", "fast"],
    keys: oneKey(UPDATE),
    execute: withErrorText(executeXack),
    events: NO_EVENTS,
    misses: missesFirstKey,
    docs: "5.0.0 | O(log(N)) for each id, where N is the number of pending entries | Acknowledges pending entries of a group.",
  },
  {
    name: "xpending",
    arity: -3,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: withErrorText(executeXpending),
    docs: "5.0.0 | O(M*log(N)) where N is the number of pending entries and M of those looked at, or of consumers | Lists or sums up the pending entries of a group.",
  },
]);
