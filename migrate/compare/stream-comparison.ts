/**
 * Compares two streams page by page: entries, ids, counters, consumer groups, consumers and pending entries.
 * Idle times are not compared. They depend on each server's clock, and no command can set a consumer's idle time.
 */

import { formatId, MAX_ID, type StreamId } from "../../node/datatypes/stream/id.ts";
import type { Reply } from "../../operator/redis/reply-parser.ts";
import { fieldsOf } from "../../operator/redis/server.ts";
import { quote } from "../../operator/redis/writer/progress.ts";
import type { SourceEntry } from "../../operator/redis/writer/stream-builder.ts";
import {
  type Group,
  readConsumers,
  readEntries,
  readGroups,
  readPending,
  type StreamKey,
  toId,
} from "../import/stream-reader.ts";
import { LARGEST_REPLY_BYTES } from "../import/value-reader.ts";
import { findFirstMismatch, type Mismatch } from "./first-mismatch.ts";
import {
  askBoth,
  type Both,
  contrast,
  type Difference,
  differ,
  identityOf,
  mapBoth,
  otherSide,
  SIDES,
} from "./sides.ts";

type Info = ReadonlyMap<string, Reply | undefined>;

export async function compareStreams(
  streams: Both<StreamKey>,
  { skipsGroups }: { readonly skipsGroups: boolean },
): Promise<Difference | undefined> {
  const infos = await askBoth(async (side) => {
    const { source: server, key } = streams[side];
    return fieldsOf(await server.call(["XINFO", "STREAM", key], LARGEST_REPLY_BYTES));
  });
  const difference = (await compareEntries(streams, infos)) ?? compareCounters(infos);
  if (difference !== undefined || skipsGroups) return difference;
  // Kvrocks needs two exceptions. Its groups must always be listed, because XINFO STREAM does not count them.
  // Its `entries-read` is not compared, because reads do not update it.
  const hasKvrocks = SIDES.some((side) => streams[side].facts.product === "Kvrocks");
  if (!hasKvrocks && SIDES.every((side) => infos[side].get("groups") === 0)) return undefined;
  // Compare `entries-read` only if no entry was ever removed. After a removal, versions of Redis compute it differently.
  const isWhole = SIDES.every((side) => infos[side].get("entries-added") === infos[side].get("length"));
  // Do not compare `entries-read` if either side is a table. A table corrects that counter from the group's last delivered id.
  const hasTable = SIDES.some((side) => streams[side].facts.product === "Pika cluster");
  const entryCount = isWhole && !hasKvrocks && !hasTable ? Number(infos.source.get("length")) : undefined;
  return await compareGroups(streams, entryCount);
}

/**
 * Returns the first difference between the consumer groups of two streams.
 * @param entryCount the number of entries that were ever added. If undefined, the groups' `entries-read` is not compared.
 */
async function compareGroups(
  streams: Both<StreamKey>,
  entryCount: number | undefined,
): Promise<Difference | undefined> {
  const groups = await askBoth((side) => readGroups(streams[side]));
  const lone = findLoneName(mapBoth((side) => groups[side].map(({ name }) => name)));
  if (lone) return differ("groups", `group ${quote(lone.name)} is only in the ${lone.side}`, { element: lone.name });
  const inTarget = new Map(groups.target.map((group) => [identityOf(group.name), group]));
  for (const group of groups.source) {
    const pair = { source: group, target: inTarget.get(identityOf(group.name)) as Group };
    const text =
      comparePositions(pair, entryCount) ??
      (await compareConsumers(streams, pair)) ??
      (await comparePending(streams, pair));
    if (text !== undefined) return differ("groups", `group ${quote(group.name)}: ${text}`, { element: group.name });
  }
  return undefined;
}

async function compareEntries(streams: Both<StreamKey>, infos: Both<Info>): Promise<Difference | undefined> {
  const mismatch = await findFirstMismatch<SourceEntry>(
    mapBoth((side) => readEntries(streams[side], toId(infos[side].get("last-generated-id")))),
    isSameEntry,
  );
  return mismatch && describeEntryMismatch(mismatch);
}

export function isSameEntry(source: SourceEntry, target: SourceEntry): boolean {
  return source.id === target.id && indexOfMismatch(source.fields, target.fields) < 0;
}

export function describeEntryMismatch(mismatch: Mismatch<SourceEntry>): Difference {
  const { id, side } = locate(mismatch);
  if (side !== undefined) return differ("value", `entry ${id} is only in the ${side}`, { element: id });
  const fields = mapBoth((each) => (mismatch[each] as SourceEntry).fields);
  const at = indexOfMismatch(fields.source, fields.target) & ~1;
  const pairs = mapBoth((each) => fields[each].slice(at, at + 2));
  const text = `entry ${id} has ${contrast(pairs, (pair) => pair.map(quote).join(" = ") || "no more fields")}`;
  return differ("value", text, { element: id, values: [...pairs.source, ...pairs.target] });
}

function compareCounters(infos: Both<Info>): Difference | undefined {
  for (const name of ["last-generated-id", "length", "entries-added", "max-deleted-entry-id"]) {
    const values = mapBoth((side) => String(infos[side].get(name)));
    // Skip a counter that one side does not know. Redis before 7.0 lacks `entries-added` and `max-deleted-entry-id`.
    // A `max-deleted-entry-id` of 0-0 is skipped too, because commands cannot restore that value in a rebuilt stream.
    const isUnknown = (side: keyof typeof infos) =>
      !infos[side].has(name) || (name === "max-deleted-entry-id" && values[side] === "0-0");
    if (values.source !== values.target && !SIDES.some(isUnknown))
      return differ("value", `its ${name} is ${contrast(values)}`);
  }
  const producers = mapBoth((side) => Number(infos[side].get("pids-tracked") ?? 0));
  if (producers.source === producers.target) return undefined;
  return differ("value", `its number of idempotent producers is ${contrast(producers)}`);
}

function comparePositions(groups: Both<Group>, entryCount: number | undefined): string | undefined {
  if (groups.source.lastId !== groups.target.lastId)
    return `its last-delivered-id is ${contrast(groups, ({ lastId }) => formatId(lastId))}`;
  if (entryCount === undefined) return undefined;
  // Cap `entries-read` at the number of entries, as Redis 8 does. -1 means that the server does not know the count.
  const counts = mapBoth((side) => Math.min(groups[side].entriesRead, entryCount));
  const isEqual = counts.source === counts.target || counts.source < 0 || counts.target < 0;
  return isEqual ? undefined : `its entries-read is ${contrast(counts)}`;
}

async function compareConsumers(streams: Both<StreamKey>, groups: Both<Group>): Promise<string | undefined> {
  if (SIDES.every((side) => groups[side].consumerCount === 0)) return undefined;
  const rows = await askBoth((side) => readConsumers(streams[side], groups[side]));
  const lone = findLoneName(mapBoth((side) => rows[side].map((row) => row.get("name") as Buffer)));
  return lone && `consumer ${quote(lone.name)} is only in the ${lone.side}`;
}

interface Pending {
  readonly id: StreamId;
  readonly consumer: Buffer;
  readonly deliveryCount: number;
}

async function comparePending(streams: Both<StreamKey>, groups: Both<Group>): Promise<string | undefined> {
  if (SIDES.every((side) => groups[side].pendingCount === 0)) return undefined;
  const toPending = ([id, consumer, , count]: readonly Reply[]): Pending => ({
    id: toId(id),
    consumer: consumer as Buffer,
    deliveryCount: Number(count),
  });
  const mismatch = await findFirstMismatch<Pending>(
    mapBoth((side) => readPending(streams[side], { group: groups[side].name, lastId: MAX_ID }, toPending)),
    (one, other) =>
      one.id === other.id && one.consumer.equals(other.consumer) && one.deliveryCount === other.deliveryCount,
  );
  if (mismatch === undefined) return undefined;
  const { id, side } = locate(mismatch);
  if (side !== undefined) return `entry ${id} is pending only in the ${side}`;
  const pair = mapBoth((each) => mismatch[each] as Pending);
  return pair.source.consumer.equals(pair.target.consumer)
    ? `pending entry ${id} has the delivery count ${contrast(pair, ({ deliveryCount }) => String(deliveryCount))}`
    : `pending entry ${id} belongs to ${contrast(pair, ({ consumer }) => quote(consumer))}`;
}

/**
 * Explains the first mismatch between two lists that are sorted by id.
 * If the two ids differ, the lower one exists on one side only, so it returns that id and that side.
 * If they are equal, it returns the id without a `side`.
 */
function locate({ source, target }: Mismatch<{ readonly id: StreamId }>) {
  const ids = { source: source?.id ?? MAX_ID + 1n, target: target?.id ?? MAX_ID + 1n };
  const side = SIDES.find((each) => ids[each] < ids[otherSide(each)]);
  return { id: formatId(ids[side ?? "source"]), side };
}

function findLoneName(names: Both<readonly Buffer[]>) {
  for (const side of SIDES) {
    const others = new Set(names[otherSide(side)].map(identityOf));
    const name = names[side].find((each) => !others.has(identityOf(each)));
    if (name !== undefined) return { name, side };
  }
  return undefined;
}

/** Returns the first index at which the lists differ, or -1 if they are equal. */
function indexOfMismatch(one: readonly Buffer[], other: readonly Buffer[]): number {
  const index = one.findIndex((item, at) => other[at]?.equals(item) !== true);
  return index < 0 && other.length > one.length ? one.length : index;
}
