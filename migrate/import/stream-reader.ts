/** Reads a stream from a server in pages. It leaves out entries that are added, or delivered to a group, after reading has begun. */

import { formatId, MAX_ID, makeId, type StreamId } from "../../node/datatypes/stream/id.ts";
import type { Command } from "../../operator/redis/command-socket.ts";
import type { Reply } from "../../operator/redis/reply-parser.ts";
import { fieldsOf, itemsOf, type Server, stringsOf } from "../../operator/redis/server.ts";
import type { ServerFacts } from "../../operator/redis/survey.ts";
import type { Claim, SourceEntry, SourceGroup, SourceStream } from "../../operator/redis/writer/stream-builder.ts";
import { LARGEST_REPLY_BYTES, Pacer } from "./value-reader.ts";

export interface StreamKey {
  readonly source: Server;
  readonly facts: ServerFacts;
  readonly key: Buffer;
}

export interface Group {
  readonly name: Buffer;
  readonly lastId: StreamId;
  /** The group's `entries-read` counter, or -1 if the server does not know it. */
  readonly entriesRead: number;
  readonly consumerCount: number;
  readonly pendingCount: number;
  /** The number of entries that the group has not read yet. It is counted while the entries are copied, and only for Kvrocks. */
  unreadCount: number;
}

export async function readServerStream(stream: StreamKey): Promise<SourceStream> {
  const { source, facts, key } = stream;
  const readInfo = async () => fieldsOf(await source.call(["XINFO", "STREAM", key], LARGEST_REPLY_BYTES));
  const isKvrocks = facts.product === "Kvrocks";
  const first = await readInfo();
  // Skip XINFO GROUPS if the stream has no groups. Always send it to Kvrocks, which does not report the number of groups.
  const groups = isKvrocks || Number(first.get("groups")) > 0 ? await readGroups(stream) : [];
  const lastPendingIds = await Promise.all(groups.map((group) => readLastPendingId(stream, group)));
  // Read the stream's last id again after the groups. Otherwise a group's position could lie beyond the last copied entry.
  const info = groups.length === 0 ? first : await readInfo();
  const lastId = toId(info.get("last-generated-id"));
  const entriesAdded = Number(info.get("entries-added") ?? 0);
  // Kvrocks does not update `entries-read` as a group reads, so compute it from the unread entries.
  const entriesReadOf = (group: Group) =>
    isKvrocks && group.lastId !== 0n ? Math.max(-1, entriesAdded - group.unreadCount) : group.entriesRead;
  return {
    isLive: true,
    lastId,
    counters: info.has("entries-added")
      ? { entriesAdded: BigInt(entriesAdded), maxDeletedId: toId(info.get("max-deleted-entry-id")) }
      : undefined,
    hasProducers: Number(info.get("pids-tracked")) > 0,
    groups: groups.map((group, index) => ({
      ...readMembers(stream, group, lastPendingIds[index] as StreamId),
      lastId: group.lastId,
      entriesRead: () => BigInt(entriesReadOf(group)),
    })),
    async *entries() {
      for await (const entries of readEntries(stream, lastId)) {
        for (const group of isKvrocks ? groups : [])
          group.unreadCount += entries.filter(({ id }) => id > group.lastId).length;
        yield entries;
      }
    },
  };
}

export async function readGroups({ source, facts, key }: StreamKey): Promise<Group[]> {
  // The original Pika has no consumer groups, and does not implement XINFO GROUPS.
  if (facts.product === "Pika") return [];
  const groups = itemsOf(await source.call(["XINFO", "GROUPS", key], LARGEST_REPLY_BYTES)).map(fieldsOf);
  return groups.map((fields) => ({
    name: fields.get("name") as Buffer,
    lastId: toId(fields.get("last-delivered-id")),
    entriesRead: Number(fields.get("entries-read") ?? -1),
    consumerCount: Number(fields.get("consumers")),
    pendingCount: Number(fields.get("pending")),
    unreadCount: 0,
  }));
}

/** Returns the fields of XINFO CONSUMERS for each consumer of the group. */
export async function readConsumers({ source, facts, key }: StreamKey, { name, consumerCount }: Group) {
  const rows = itemsOf(await source.call(["XINFO", "CONSUMERS", key, name], LARGEST_REPLY_BYTES)).map(fieldsOf);
  // Kvrocks wrongly appends the consumers of other groups to the reply, so keep only the first `consumerCount` rows.
  return facts.product === "Kvrocks" ? rows.slice(0, consumerCount) : rows;
}

export function readEntries({ source, key }: StreamKey, lastId: StreamId): AsyncGenerator<SourceEntry[]> {
  const commandFor = (from: string, count: number) => ["XRANGE", key, from, formatId(lastId), "COUNT", count];
  return readByIds(source, lastId, {
    commandFor,
    toItem: ([id, fields]) => ({ id: toId(id), fields: stringsOf(fields) }),
  });
}

/**
 * Yields a group's pending entries up to `lastId`, page by page.
 * `toItem` converts each XPENDING row, which has the id, the consumer, the idle time and the number of deliveries.
 */
export function readPending<Item>(
  { source, key }: StreamKey,
  { group, lastId }: { readonly group: Buffer; readonly lastId: StreamId },
  toItem: (row: readonly Reply[]) => Item,
): AsyncGenerator<Item[]> {
  // The range always ends at `+`, because Kvrocks refuses or misreads any other end.
  const commandFor = (from: string, count: number) => ["XPENDING", key, group, from, "+", count];
  return readByIds(source, lastId, { commandFor, toItem });
}

/** Converts a row of XPENDING. */
export function toClaim([id, consumer, idleMs, deliveryCount]: readonly Reply[]): Claim {
  return {
    id: toId(id),
    consumer: consumer as Buffer,
    deliveryCount: Number(deliveryCount),
    delivery: ["IDLE", Number(idleMs)],
    isReleased: Number(idleMs) < 0,
  };
}

export function toId(reply: Reply | undefined): StreamId {
  const [ms = "", sequence = ""] = String(reply).split("-");
  return makeId(BigInt(ms), BigInt(sequence));
}

/** Returns the id of the group's last pending entry, or 0 if there is none. */
async function readLastPendingId({ source, key }: StreamKey, { name, pendingCount }: Group): Promise<StreamId> {
  if (pendingCount === 0) return 0n;
  const [count, , lastId] = itemsOf(await source.call(["XPENDING", key, name], LARGEST_REPLY_BYTES));
  return count === 0 ? 0n : toId(lastId);
}

function readMembers(stream: StreamKey, group: Group, lastId: StreamId): Omit<SourceGroup, "lastId" | "entriesRead"> {
  const { name } = group;
  return {
    name,
    pendingIds: () => readPending(stream, { group: name, lastId }, ([id]) => toId(id)),
    claims: () => readPending(stream, { group: name, lastId }, toClaim),
    async *consumers() {
      yield (await readConsumers(stream, group)).map((row) => row.get("name") as Buffer);
    },
  };
}

/**
 * Pages through XRANGE or XPENDING up to `lastId`, and yields the rows of each page, converted by `toItem`.
 * The raw reply is not kept in memory while the caller processes a page.
 */
async function* readByIds<Item>(
  source: Server,
  lastId: StreamId,
  how: { commandFor: (from: string, count: number) => Command; toItem: (row: readonly Reply[]) => Item },
): AsyncGenerator<Item[]> {
  const pacer = new Pacer(source);
  let next = 0n;
  const readPage = async () => {
    const from = next === 0n ? "-" : formatId(next);
    const rows = itemsOf(await pacer.read((count) => how.commandFor(from, count))).map(itemsOf);
    next = rows.length < pacer.count ? MAX_ID + 1n : toId(rows.at(-1)?.[0]) + 1n;
    return rows.slice(0, rows.findLastIndex(([id]) => toId(id) <= lastId) + 1).map(how.toItem);
  };
  while (lastId > 0n && next <= lastId) yield await readPage();
}
