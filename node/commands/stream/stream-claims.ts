/**
 * XCLAIM and XAUTOCLAIM transfer pending entries to another consumer.
 * If an entry was deleted from the stream, they remove it from the pending list instead.
 */

import type { Argv } from "../../base/argv.ts";
import { missFrom, visitAhead } from "../../datatypes/lookahead.ts";
import type { Pending, StreamGroup } from "../../datatypes/stream/consumer-group.ts";
import type { StreamId } from "../../datatypes/stream/id.ts";
import { Stream } from "../../datatypes/stream/stream.ts";
import { View } from "../../engine/transaction.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger, readInteger } from "../argument-reader.ts";
import { missesFirstKey } from "../events/event-rules.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { DELETE_FROM, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { levelOf } from "../table/levels.ts";
import { leaveUnlogged } from "../table/unlogged.ts";
import {
  INVALID_ID,
  openGroup,
  readBound,
  readStreamId,
  readStreamIds,
  showArgument,
  withErrorText,
} from "./stream-arguments.ts";
import { admitConsumer, showsEmptyVisit, visit } from "./stream-consumers.ts";
import { consumerEvents } from "./stream-events.ts";
import { replyCounted, replyEntryOf, replyId } from "./stream-reply.ts";

const stream = new Stream();
const entry = new View();
const FORCE = optionWord("force");
const JUSTID = optionWord("justid");
const IDLE = optionWord("idle");
const TIME = optionWord("time");
const RETRYCOUNT = optionWord("retrycount");
const LASTID = optionWord("lastid");
const COUNT = optionWord("count");
const GROUP_INDEX = 2;
const CONSUMER_INDEX = 3;
const DEFAULT_COUNT = 100;
const MAX_COUNT = (2n ** 63n - 1n) / 16n;
/** XAUTOCLAIM examines at most COUNT times this many pending entries. */
const ATTEMPTS_PER_CLAIM = 10;

/** Claims entries for the consumer in argument 3 during one command. The public fields are the command's options. */
class Claims {
  minIdleMs = 0;
  isIdOnly = false;
  isForced = false;
  deliveredMs: number;
  /**
   * The RETRYCOUNT option, which sets the delivery count of every claimed entry.
   * If it is negative, each entry's count is incremented instead, except with JUSTID.
   */
  deliveryCount = -1n;
  lastId: StreamId = 0n;
  readonly #context: DataContext;
  #owner: number | undefined;

  constructor(context: DataContext) {
    this.#context = context;
    this.deliveredMs = context.tx.nowMs;
  }

  isDue({ deliveredMs }: Pending): boolean {
    return this.minIdleMs <= 0 || this.#context.tx.nowMs - deliveredMs >= this.minIdleMs;
  }

  /** Claims an entry of the stream and writes it to the reply. An entry that was not pending starts with a delivery count of 1. */
  take(group: StreamGroup, id: StreamId, before: Pending | undefined): void {
    const { reply } = this.#context;
    this.#owner ??= visit(this.#context, group, { nameIndex: CONSUMER_INDEX, outcome: "active" });
    const counted = (before?.deliveryCount ?? 1n) + (this.isIdOnly ? 0n : 1n);
    const deliveryCount = this.deliveryCount < 0n ? counted : this.deliveryCount;
    group.putPending({ id, owner: this.#owner, deliveredMs: this.deliveredMs, deliveryCount }, before);
    if (this.isIdOnly) replyId(reply, id);
    else replyEntryOf(reply, stream.entries, id);
  }

  /**
   * Ends the command by saving the stream's consumer groups.
   * If nothing was claimed, it may still update the consumer's last-seen time.
   */
  finish(group: StreamGroup): void {
    const context = this.#context;
    if (this.#owner === undefined && hasReplayRule(levelOf(context), "consumerVisits")) {
      const isIdle =
        !stream.hasEditedGroups && !showsEmptyVisit(context, group, { keyIndex: 1, nameIndex: CONSUMER_INDEX });
      if (!(isIdle && leaveUnlogged(context))) visit(context, group, { nameIndex: CONSUMER_INDEX, outcome: "empty" });
    }
    stream.saveGroups();
  }
}

/** Reads XCLAIM's options from argument `first` on into `claims`. Returns an error text, or undefined. */
function readClaimOptions({ argv, tx }: DataContext, first: number, claims: Claims): string | undefined {
  for (let at = first; at < argv.count; at++) {
    const hasValue = at + 1 < argv.count;
    if (isWord(argv, at, FORCE)) claims.isForced = true;
    else if (isWord(argv, at, JUSTID)) claims.isIdOnly = true;
    else if (hasValue && isWord(argv, at, LASTID)) {
      const id = readStreamId(argv, ++at);
      if (id === undefined) return INVALID_ID;
      claims.lastId = id;
    } else if (hasValue && [IDLE, TIME, RETRYCOUNT].some((word) => isWord(argv, at, word))) {
      const value = readInteger(argv, at + 1);
      if (value === undefined) return `ERR Invalid ${argv.text(at).toUpperCase()} option argument for XCLAIM`;
      if (isWord(argv, at, RETRYCOUNT)) claims.deliveryCount = BigInt(value);
      else {
        const timeMs = isWord(argv, at, IDLE) ? tx.nowMs - Number(value) : Number(value);
        claims.deliveredMs = timeMs < 0 || timeMs > tx.nowMs ? tx.nowMs : timeMs;
      }
      at++;
    } else return `ERR Unrecognized XCLAIM option '${showArgument(argv, at)}'`;
  }
  return undefined;
}

/** Claims those of `ids` that the options allow, and returns how many it claimed. */
function claimEach(group: StreamGroup, ids: readonly StreamId[], claims: Claims): number {
  let count = 0;
  const lookUp = (id: StreamId) => {
    stream.entries.missAlso(id);
    group.readToChange(id);
  };
  visitAhead(ids, { tx: stream.entries.tree.tx, lookUp }, (id) => {
    const pending = group.findPending(id);
    if (!stream.entries.find(id, entry)) {
      if (pending !== undefined) group.deletePending(pending);
    } else if (pending === undefined ? claims.isForced : claims.isDue(pending)) {
      claims.take(group, id, pending);
      count++;
    }
  });
  return count;
}

function executeXclaim(context: DataContext): string | void {
  const { argv, reply } = context;
  const group = openGroup(context, stream);
  if (typeof group === "string") return group;
  const minIdleMs = readClampedInteger(argv, 4);
  if (minIdleMs === undefined) return "ERR Invalid min-idle-time argument for XCLAIM";
  const claims = new Claims(context);
  claims.minIdleMs = minIdleMs;
  const ids = readStreamIds(argv, 5);
  const error = readClaimOptions(context, 5 + ids.length, claims);
  if (error !== undefined) return error;
  admitConsumer(context, stream, GROUP_INDEX);
  if (claims.lastId > group.lastId) {
    group.lastId = claims.lastId;
    group.store();
  }
  replyCounted(reply, () => claimEach(group, ids, claims));
  claims.finish(group);
}

interface Sweep {
  readonly first: StreamId;
  /** The COUNT of XAUTOCLAIM. Pending entries that were deleted from the stream count towards it, just like claimed entries. */
  readonly maxCount: number;
}

function readSweep(argv: Argv, claims: Claims): Sweep | string {
  const minIdleMs = readClampedInteger(argv, 4);
  if (minIdleMs === undefined) return "ERR Invalid min-idle-time argument for XAUTOCLAIM";
  claims.minIdleMs = minIdleMs;
  const first = readBound(argv, 5, "start");
  if (typeof first === "string") return first;
  let maxCount = DEFAULT_COUNT;
  for (let at = 6; at < argv.count; at++) {
    if (isWord(argv, at, JUSTID)) claims.isIdOnly = true;
    else if (at + 1 < argv.count && isWord(argv, at, COUNT)) {
      const count = readInteger(argv, ++at);
      if (count === undefined || count < 1 || count > MAX_COUNT) return "ERR COUNT must be > 0";
      maxCount = Number(count);
    } else return ERRORS.syntax;
  }
  return { first, maxCount };
}

/**
 * Selects the pending entries to claim (`due`) and those deleted from the stream (`gone`).
 * It changes nothing, because a change would invalidate the iterator. `next` is the cursor for the next call, or 0 at the end.
 */
function chooseSwept(group: StreamGroup, { first, maxCount }: Sweep, claims: Claims) {
  const due: Pending[] = [];
  const gone: Pending[] = [];
  let attemptsLeft = ATTEMPTS_PER_CLAIM * maxCount;
  for (const pending of group.pending(first)) {
    if (attemptsLeft-- === 0 || due.length + gone.length === maxCount) return { due, gone, next: pending.id };
    try {
      if (!stream.entries.find(pending.id, entry)) gone.push(pending);
      else if (claims.isDue(pending)) due.push(pending);
    } catch (thrown) {
      const next = group.pending(pending.id);
      const lookUp = () => stream.entries.missAlso((next.next().value ?? pending).id);
      throw missFrom(thrown, due.length + gone.length, { tx: stream.entries.tree.tx, from: 0, to: maxCount, lookUp });
    }
  }
  return { due, gone, next: 0n };
}

function executeXautoclaim(context: DataContext): string | void {
  const { argv, reply } = context;
  const claims = new Claims(context);
  const sweep = readSweep(argv, claims);
  if (typeof sweep === "string") return sweep;
  const group = openGroup(context, stream);
  if (typeof group === "string") return group;
  admitConsumer(context, stream, GROUP_INDEX);
  const { due, gone, next } = chooseSwept(group, sweep, claims);
  reply.array(3);
  replyId(reply, next);
  reply.array(due.length);
  const lookUp = ({ id }: Pending) => group.readToChange(id);
  visitAhead(due, { tx: context.tx, lookUp }, (pending) => claims.take(group, pending.id, pending));
  reply.array(gone.length);
  for (const pending of gone) {
    group.deletePending(pending);
    replyId(reply, pending.id);
  }
  claims.finish(group);
}

export const streamClaimCommands = defineCommands("stream", [
  {
    name: "xclaim",
    arity: -6,
    flags: ["write", "fast"],
    keys: oneKey(UPDATE),
    execute: withErrorText(executeXclaim),
    traits: ["addsConsumer"],
    events: consumerEvents,
    misses: missesFirstKey,
    docs: "5.0.0 | O(log(N)) for each id, where N is the number of entries and pending entries | Gives pending entries to another consumer.",
  },
  {
    name: "xautoclaim",
    arity: -6,
    flags: ["write", "fast"],
    keys: oneKey(DELETE_FROM),
    execute: withErrorText(executeXautoclaim),
    traits: ["addsConsumer"],
    events: consumerEvents,
    misses: missesFirstKey,
    docs: "6.2.0 | O(C*log(N)) where C is the count and N the number of entries and pending entries | Gives a consumer the next pending entries that have been idle for long enough.",
  },
]);
