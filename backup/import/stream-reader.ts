/**
 * Reads a stream from the source in pieces, as the commands that build it again under another name. What no command can
 * build is reported to `onLoss`. The idle time of consumers starts again at 0.
 */

import { OperatingError } from "../../node/base/errors.ts";
import type { Command } from "../../operator/redis/connection.ts";
import type { Reply } from "../../operator/redis/reply-parser.ts";
import { fieldsOf, itemsOf, type Server, stringsOf } from "../../operator/redis/server.ts";
import { isAtLeast, type ServerFacts } from "../../operator/redis/survey.ts";
import { quote } from "../writer/progress.ts";
import type { Ends, Plan } from "./preflight.ts";
import { LARGEST_REPLY_BYTES, Pacer } from "./value-reader.ts";

interface StreamCopy extends Ends {
  readonly plan: Plan;
  readonly key: Buffer;
  readonly targetKey: Buffer;
  readonly onLoss: (part: string) => void;
}

interface Group {
  readonly name: Buffer;
  readonly lastId: string;
  /** -1 where it is unknown. */
  readonly entriesRead: number;
  /** The entries after `lastId` that were copied so far. */
  unreadCount: number;
}

const LARGEST_SEQUENCE = 2n ** 64n - 1n;

/** The caller must have sent each piece to the target before it asks for the next. */
export async function* readStreamCommands(copy: StreamCopy): AsyncGenerator<readonly Command[]> {
  const { source, plan, key, targetKey, onLoss } = copy;
  const info = fieldsOf(await source.call(["XINFO", "STREAM", key], LARGEST_REPLY_BYTES));
  const lastId = String(info.get("last-generated-id"));
  const isFromKvrocks = plan.source.product === "Kvrocks";
  // Kvrocks does not report the number of groups.
  const groups = isFromKvrocks || Number(info.get("groups")) > 0 ? await readGroups(copy) : [];
  const isForPika = plan.target.product === "Pika";
  if (isForPika && groups.length > 0)
    throw new OperatingError("Refused", "a stream of Pika cannot have consumer groups");
  let lastEntryId: string | undefined;
  const entries = readByIds(source, lastId, (from, count) => ["XRANGE", key, from, lastId, "COUNT", count]);
  for await (const piece of entries) {
    lastEntryId = String(piece.at(-1)?.[0]);
    if (isFromKvrocks) countUnread(groups, piece);
    yield piece.map(([id, fields]) => ["XADD", targetKey, String(id), ...stringsOf(fields)]);
  }
  if (lastEntryId === undefined) {
    if (isForPika) throw new OperatingError("Refused", "a stream of Pika cannot be empty");
    yield* createEmptyStream(targetKey);
  }
  if (Number(info.get("pids-tracked")) > 0) onLoss("its idempotent producers");
  if (isForPika) {
    if (lastEntryId !== lastId) onLoss(`its last id ${lastId}, because Pika has no XSETID`);
    return;
  }
  const hasCounters = info.has("entries-added") && takesStreamCounters(plan.target);
  const added = Number(info.get("entries-added"));
  const counters = ["ENTRIESADDED", added, "MAXDELETEDID", String(info.get("max-deleted-entry-id"))];
  yield [["XSETID", targetKey, lastId, ...(hasCounters ? counters : [])]];
  for (const group of groups) {
    // The `entries-read` of Kvrocks does not follow the group's reads.
    const read = isFromKvrocks && group.lastId !== "0-0" ? Math.max(-1, added - group.unreadCount) : group.entriesRead;
    yield [["XGROUP", "CREATE", targetKey, group.name, group.lastId, ...(hasCounters ? ["ENTRIESREAD", read] : [])]];
    yield* readConsumers(copy, group.name);
  }
}

export function* createEmptyStream(key: Buffer): Generator<readonly Command[]> {
  yield [["XGROUP", "CREATE", key, "pika-import", 0, "MKSTREAM"]];
  yield [["XGROUP", "DESTROY", key, "pika-import"]];
}

/** A read of a consumer's pending entries creates it, also before Redis 6.2 with its CREATECONSUMER. */
export function createConsumer(key: Buffer, group: Buffer, name: Buffer): Command {
  return ["XREADGROUP", "GROUP", group, name, "STREAMS", key, 0];
}

/** Whether XSETID takes ENTRIESADDED, and XGROUP CREATE takes ENTRIESREAD. */
export function takesStreamCounters(facts: ServerFacts): boolean {
  return ["Pika cluster", "Kvrocks"].includes(facts.product) || isAtLeast(facts, 7);
}

/** Reports the pending entries of a group that XCLAIM has not rebuilt as they were. All claims must have been sent. */
export async function reportPendingLosses(
  { target, targetKey, onLoss }: Pick<StreamCopy, "target" | "targetKey" | "onLoss">,
  group: Buffer,
  { pendingCount, releasedCount }: { readonly pendingCount: number; readonly releasedCount: number },
): Promise<void> {
  if (pendingCount === 0) return;
  // XCLAIM ignores an id that the stream does not have.
  const [claimedCount] = itemsOf(await target.call(["XPENDING", targetKey, group], LARGEST_REPLY_BYTES));
  const lostCount = pendingCount - Number(claimedCount);
  const of = `of the ${pendingCount} pending entries of group ${quote(group)}`;
  if (lostCount > 0) onLoss(`${lostCount} ${of}, which were deleted or trimmed from the stream`);
  if (releasedCount > 0) onLoss(`the release by XNACK of ${releasedCount} ${of}`);
}

export async function readGroups({ source, key }: Pick<StreamCopy, "source" | "key">): Promise<Group[]> {
  const groups = itemsOf(await source.call(["XINFO", "GROUPS", key], LARGEST_REPLY_BYTES)).map(fieldsOf);
  return groups.map((fields) => ({
    name: fields.get("name") as Buffer,
    lastId: String(fields.get("last-delivered-id")),
    entriesRead: Number(fields.get("entries-read") ?? -1),
    unreadCount: 0,
  }));
}

function countUnread(groups: readonly Group[], entries: readonly (readonly Reply[])[]): void {
  const ids = entries.map(([id]) => toNumber(String(id)));
  for (const group of groups) {
    const lastId = toNumber(group.lastId);
    group.unreadCount += ids.filter((id) => id > lastId).length;
  }
}

/** An id as one number of 128 bits. */
export function toNumber(id: string): bigint {
  const [ms = 0n, sequence = 0n] = id.split("-").map(BigInt);
  return (ms << 64n) + sequence;
}

async function* readConsumers(copy: StreamCopy, group: Buffer): AsyncGenerator<readonly Command[]> {
  const { source, key, targetKey } = copy;
  const consumers = itemsOf(await source.call(["XINFO", "CONSUMERS", key, group], LARGEST_REPLY_BYTES));
  for (const consumer of consumers) yield [createConsumer(targetKey, group, fieldsOf(consumer).get("name") as Buffer)];
  let pendingCount = 0;
  let releasedCount = 0;
  for await (const piece of readByIds(source, "", (from, count) => ["XPENDING", key, group, from, "+", count])) {
    pendingCount += piece.length;
    releasedCount += piece.filter(([, , idleMs]) => Number(idleMs) < 0).length;
    yield piece.map(([id, consumer, idleMs, deliveries]) => [
      ...["XCLAIM", targetKey, group, consumer as Buffer, 0, String(id)],
      ...["IDLE", Number(idleMs), "RETRYCOUNT", Number(deliveries), "FORCE", "JUSTID"],
    ]);
  }
  await reportPendingLosses(copy, group, { pendingCount, releasedCount });
}

/** Pieces of a range whose rows begin with their ids. */
export async function* readByIds(source: Server, lastId: string, commandFor: (from: string, count: number) => Command) {
  const pacer = new Pacer(source);
  for (let from = "-"; ; ) {
    const rows = itemsOf(await pacer.read((count) => commandFor(from, count))).map(itemsOf);
    if (rows.length > 0) yield rows;
    const id = String(rows.at(-1)?.[0]);
    if (rows.length < pacer.count || id === lastId) return;
    const [ms = 0n, sequence = 0n] = id.split("-").map(BigInt);
    from = sequence === LARGEST_SEQUENCE ? `${ms + 1n}-0` : `${ms}-${sequence + 1n}`;
  }
}
