/**
 * XREAD and XREADGROUP. A blocking read that finds no entries returns BLOCK, and changes nothing.
 * To record that the consumer has polled, the caller then runs the separate writes that `takeNotes` returns.
 *
 * When a key of a blocked read is written, the read runs again for that key alone. XREADGROUP is logged in this single-key form.
 */

import { Argv } from "../../base/argv.ts";
import { assert, present } from "../../base/assert.ts";
import type { StreamGroup } from "../../datatypes/stream/consumer-group.ts";
import { formatId, MAX_ID, type StreamId } from "../../datatypes/stream/id.ts";
import { Stream } from "../../datatypes/stream/stream.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { replaceTimeout } from "../blocking/blocking-timeout.ts";
import { missesAllKeys } from "../events/event-rules.ts";
import { viewsOf } from "../multi-slot/slot-effects.ts";
import { BLOCK, type DataContext, type EffectRule } from "../table/command.ts";
import { type CommandExtras, defineCommands } from "../table/command-rows.ts";
import { READ, READ_IN_GROUP } from "../table/key-access.ts";
import { levelOf } from "../table/levels.ts";
import { leaveUnlogged } from "../table/unlogged.ts";
import { INVALID_ID, isSign, noKeyOrGroupText, readStreamId } from "./stream-arguments.ts";
import { admitConsumer, emptyClaimOf, showsEmptyVisit, visit } from "./stream-consumers.ts";
import { deliverAgain, deliverNew } from "./stream-delivery.ts";
import { consumerEvents } from "./stream-events.ts";
import { hasBlockOption, RESUMED, type ReadRequest, readRequest, streamsKeys } from "./stream-read-request.ts";
import { replyEntries } from "./stream-reply.ts";

const stream = new Stream();
/** The id that represents `>`. Redis also uses the largest id for this. */
const UNDELIVERED = MAX_ID;
/** The default COUNT for a stream read that has blocked and is then woken, as in Redis. */
export const WOKEN_COUNT = 1000;
const NO_KEYS: ReadonlySet<number> = new Set();

function notWithGroupText(sign: "$" | "+"): string {
  return `ERR The ${sign} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The ${sign} ID would just return an empty result set.`;
}

const UNDELIVERED_WITHOUT_GROUP =
  "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.";

/** The resolved start ids of the last read that returned BLOCK. Undefined unless that read used `$` or `+`. */
let blockedStart: string | undefined;
/**
 * The write commands which record that a consumer has polled, left by the last read that returned BLOCK.
 * `takeNotes` returns and clears them.
 */
let blockedNotes: readonly Argv[] = [];
/**
 * The argument indexes of the keys in which the last XREADGROUP found no entries, and changed nothing that clients can see.
 * When a read over several slots is logged as single-key commands, these keys are left out.
 */
let unshownKeys: ReadonlySet<number> = NO_KEYS;

/** Opens and checks the key at `keyIndex`. Returns the id after which to read, or an error text. */
function readStart(
  { argv, reply, tx }: DataContext,
  request: Pick<ReadRequest, "groupIndex" | "keyCount" | "isResumed">,
  keyIndex: number,
): StreamId | string {
  const { groupIndex } = request;
  const idIndex = keyIndex + request.keyCount;
  if (!stream.open(tx, argv, keyIndex) && !request.isResumed) return ERRORS.wrongType;
  if (groupIndex > 0 && stream.findGroup(argv.view(groupIndex)) === undefined) {
    return `${noKeyOrGroupText(argv, keyIndex, groupIndex)} in XREADGROUP with GROUP option`;
  }
  if (isSign(argv, idIndex, ">")) return groupIndex > 0 ? UNDELIVERED : UNDELIVERED_WITHOUT_GROUP;
  const isFromLast = isSign(argv, idIndex, "+");
  if (!isFromLast && !isSign(argv, idIndex, "$")) return readStreamId(argv, idIndex) ?? INVALID_ID;
  if (groupIndex > 0) return isFromLast && !reply.isRedis74 ? INVALID_ID : notWithGroupText(isFromLast ? "+" : "$");
  if (!stream.exists) return 0n;
  return isFromLast && stream.length > 0 ? stream.entries.idAt(stream.length - 1) - 1n : stream.lastId;
}

/** Writes the open stream's key and its entries after `key.start`. Returns false and does nothing if there are no new entries. */
function serveStream(context: DataContext, request: ReadRequest, key: { index: number; start: StreamId }): boolean {
  const { argv, reply } = context;
  const group = request.groupIndex > 0 ? stream.findGroup(argv.view(request.groupIndex)) : undefined;
  const isHistory = group !== undefined && key.start !== UNDELIVERED;
  const from = isHistory ? 0 : stream.countUpTo(group?.lastId ?? key.start);
  if (!isHistory && from === stream.length) return false;
  if (reply.protocol === 2) reply.array(2);
  reply.bulk(argv.buf, argv.start(key.index), argv.end(key.index));
  const maxCount = request.maxCount || Number.POSITIVE_INFINITY;
  const positions = { from, to: Math.min(stream.length, from + maxCount) };
  if (group === undefined) {
    replyEntries(reply, stream.entries, positions);
    return true;
  }
  const outcome = isHistory || request.isAcknowledged ? "served" : "active";
  const owner = visit(context, group, { nameIndex: request.groupIndex + 1, outcome });
  if (isHistory) deliverAgain(context, { stream, group, owner }, { first: key.start + 1n, maxCount });
  else deliverNew(context, { stream, group, owner }, { ...positions, isAcknowledged: request.isAcknowledged });
  stream.saveGroups();
  return true;
}

/**
 * Executes an XREAD or XREADGROUP. Returns undefined if it has replied, BLOCK if there is nothing to read, or an error text.
 * All keys are validated first, so an error leaves every consumer group unchanged.
 */
function serve(context: DataContext, request: ReadRequest): typeof BLOCK | string | undefined {
  const { argv, reply, tx } = context;
  const starts: StreamId[] = [];
  let hasOpenStart = false;
  for (let index = request.firstKey; starts.length < request.keyCount; index++) {
    const start = readStart(context, request, index);
    if (typeof start === "string") return start;
    if (request.groupIndex > 0) admitConsumer(context, stream, request.groupIndex);
    starts.push(start);
    hasOpenStart ||= isSign(argv, index + request.keyCount, "$") || isSign(argv, index + request.keyCount, "+");
  }
  const mark = reply.mark();
  const emptyKeys: number[] = [];
  for (const [i, start] of starts.entries()) {
    const index = request.firstKey + i;
    if (request.keyCount > 1) stream.open(tx, argv, index);
    if (!stream.exists || !serveStream(context, request, { index, start })) emptyKeys.push(index);
  }
  const servedCount = request.keyCount - emptyKeys.length;
  if (servedCount === 0) {
    blockedStart = hasOpenStart ? starts.map(formatId).join(" ") : undefined;
    return BLOCK;
  }
  if (notesAttempts(context, request)) noteAttempt(context, request, emptyKeys);
  const header = reply.mark();
  if (reply.protocol === 2) reply.array(servedCount);
  else reply.map(servedCount);
  reply.putBefore(mark, header);
  return undefined;
}

function notesAttempts(context: DataContext, { groupIndex }: ReadRequest): boolean {
  return groupIndex > 0 && hasReplayRule(levelOf(context), "consumerVisits");
}

/** Opens the stream at `keyIndex` again and returns its group, which must be known to exist. */
function reopenGroup({ argv, tx }: DataContext, { groupIndex }: ReadRequest, keyIndex: number): StreamGroup {
  stream.open(tx, argv, keyIndex);
  return present(stream.findGroup(argv.view(groupIndex)), "a group that was checked");
}

function showsAttempt(context: DataContext, request: ReadRequest, keyIndex: number): boolean {
  return showsEmptyVisit(context, reopenGroup(context, request, keyIndex), {
    keyIndex,
    nameIndex: request.groupIndex + 1,
  });
}

function noteAttempt(context: DataContext, request: ReadRequest, emptyKeys: readonly number[]): void {
  if (emptyKeys.length > 0) unshownKeys = new Set(emptyKeys.filter((index) => !showsAttempt(context, request, index)));
  for (const index of emptyKeys) {
    visit(context, reopenGroup(context, request, index), { nameIndex: request.groupIndex + 1, outcome: "empty" });
    stream.saveGroups();
  }
}

function executeRead(context: DataContext, isOfGroup: boolean): typeof BLOCK | void {
  const { argv, reply } = context;
  const request = readRequest(argv, isOfGroup, reply.isRedis74);
  unshownKeys = NO_KEYS;
  if (typeof request === "string") return reply.error(request);
  const result = serve(context, request);
  if (typeof result === "string") return reply.error(result);
  if (result !== BLOCK) return;
  const { firstKey, keyCount } = request;
  const keys = notesAttempts(context, request) ? Array.from({ length: keyCount }, (_, i) => firstKey + i) : [];
  const shown = keys.filter((index) => showsAttempt(context, request, index));
  if (request.timeoutMs !== undefined) {
    blockedNotes = shown.map((index) => emptyClaimOf(argv, request.groupIndex, index));
    return BLOCK;
  }
  if (keys.length > 0 && !(shown.length === 0 && leaveUnlogged(context))) noteAttempt(context, request, keys);
  reply.nilArray();
}

function takeNotes(): readonly Argv[] {
  const notes = blockedNotes;
  blockedNotes = [];
  return notes;
}

/** Parses the arguments of a blocked read, which are known to be valid. */
function requestOf(argv: Argv, isOfGroup: boolean): ReadRequest {
  const request = readRequest(argv, isOfGroup);
  assert(typeof request !== "string", "the arguments of a command that waits make sense");
  return request;
}

/** Retries a blocked XREAD. It keeps waiting if its key is missing or has another type. */
function executeWokenRead(context: DataContext): typeof BLOCK | void {
  return serve(context, requestOf(context.argv, false)) === undefined ? undefined : BLOCK;
}

function executeWokenGroupRead(context: DataContext): typeof BLOCK | void {
  const { argv, reply } = context;
  const result = serve(context, requestOf(argv, true));
  if (typeof result !== "string") return result;
  reply.error(reply.isRedis74 ? result : lostGroupText());
}

/** Returns the error for a blocked consumer whose stream or group no longer exists. */
function lostGroupText(): string {
  if (!stream.exists) return "UNBLOCKED the stream key no longer exists";
  return "NOGROUP the consumer group this client was blocked on no longer exists";
}

/**
 * Counts the entries that a read of the stream in argument `keyIndex` would find. The next argument is the id to read after.
 * Returns the count and the resolved id, or an error text.
 * A read of a consumer's own pending entries must never block, so its count is always 1.
 */
export function countReadable(
  context: DataContext,
  { keyIndex, groupIndex, isWoken }: { keyIndex: number; groupIndex: number; isWoken: boolean },
): { count: number; start: string } | string {
  const start = readStart(context, { groupIndex, keyCount: 1, isResumed: isWoken && groupIndex === 0 }, keyIndex);
  if (typeof start === "string") return isWoken && groupIndex > 0 && !context.reply.isRedis74 ? lostGroupText() : start;
  const group = groupIndex > 0 ? stream.findGroup(context.argv.view(groupIndex)) : undefined;
  if (group !== undefined && start !== UNDELIVERED) return { count: 1, start: formatId(start) };
  const count = stream.exists ? stream.length - stream.countUpTo(group?.lastId ?? start) : 0;
  return { count, start: formatId(start) };
}

/** Returns the request's GROUP and NOACK options as arguments. */
function optionsOf(argv: Argv, { groupIndex, isAcknowledged }: ReadRequest): (string | Buffer)[] {
  const group = groupIndex > 0 ? ["GROUP", argv.view(groupIndex), argv.view(groupIndex + 1)] : [];
  return isAcknowledged ? [...group, "NOACK"] : group;
}

function overKey(argv: Argv, key: Buffer, isOfGroup: boolean): Argv {
  const request = requestOf(argv, isOfGroup);
  const { maxCount, firstKey, keyCount } = request;
  let index = firstKey;
  while (key.compare(argv.buf, argv.start(index), argv.end(index)) !== 0) index++;
  return argv.derive(
    argv.view(0),
    ...optionsOf(argv, request),
    "COUNT",
    maxCount || WOKEN_COUNT,
    "STREAMS",
    key,
    argv.view(index + keyCount),
  );
}

/** Builds the XREAD that resumes a blocked read. `start` holds the resolved ids, separated by spaces. */
function withStart(argv: Argv, start: string): Argv {
  const ids = start.split(" ");
  const kept = Array.from({ length: argv.count - ids.length - 1 }, (_, i) => argv.view(i + 1));
  const resumed = Argv.join([argv.view(0), RESUMED, ...kept, ...ids.map((id) => Buffer.from(id))]);
  resumed.database = argv.database;
  return resumed;
}

function waitOf(isOfGroup: boolean): CommandExtras {
  return {
    timeoutMs: (argv) => {
      const request = readRequest(argv, isOfGroup);
      return typeof request === "string" ? request : (request.timeoutMs ?? 0);
    },
    withTimeout: (argv, timeoutMs) => replaceTimeout(argv, requestOf(argv, isOfGroup).timeoutIndex, timeoutMs),
    replyTimeout: (reply) => reply.nilArray(),
    overKey: (argv, key) => overKey(argv, key, isOfGroup),
    reading: {
      asksToWait: hasBlockOption,
      takeNotes,
      executeWoken: isOfGroup ? executeWokenGroupRead : executeWokenRead,
      queueOf: (argv) => (isOfGroup ? `group ${argv.text(2)}` : `behind ${argv.text(argv.count - 1)}`),
      start: isOfGroup ? undefined : { resolved: () => blockedStart, apply: withStart },
    },
  };
}

const readGroupsEffects: EffectRule = ({ argv, tx }) => {
  const request = readRequest(argv, true);
  if (typeof request === "string") return [];
  const { firstKey, keyCount } = request;
  const changed = new Set(tx.changes.map(({ key }) => key.toString("latin1")));
  // Leave out the BLOCK option. With it, a read that finds no entries would change nothing,
  // but it must record that the consumer polled.
  const head = [argv.view(0), ...optionsOf(argv, request), "COUNT", request.maxCount, "STREAMS"];
  return viewsOf(argv, firstKey, firstKey + keyCount).flatMap((key, i) =>
    changed.has(key.toString("latin1")) && !unshownKeys.has(firstKey + i)
      ? [argv.derive(...head, key, argv.view(firstKey + keyCount + i))]
      : [],
  );
};

export const streamReadCommands = defineCommands("stream", [
  {
    name: "xread",
    arity: -4,
    flags: ["readonly", "blocking", "movablekeys"],
    keys: streamsKeys(READ, 1),
    execute: (context) => executeRead(context, false),
    ...waitOf(false),
    docs: "5.0.0 | O(log(N)+M) for each stream, where N is its length and M that of the reply | Returns the entries behind an id of each of several streams; waits for one if wanted.",
  },
  {
    name: "xreadgroup",
    arity: -7,
    flags: ["write", "blocking", "movablekeys"],
    keys: streamsKeys(READ_IN_GROUP, 4),
    execute: (context) => executeRead(context, true),
    ...waitOf(true),
    traits: ["addsConsumer"],
    events: consumerEvents,
    misses: missesAllKeys,
    effects: readGroupsEffects,
    docs: "5.0.0 | O(M*log(N)) where M is the number of entries returned and N of entries and pending entries | Gives a consumer entries that are new to its group, or its pending ones again; waits for one if wanted.",
  },
]);
