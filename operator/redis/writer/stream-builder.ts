/**
 * Recreates a stream in the target with ordinary commands. The source is a server, an RDB file or an archive.
 * Memory use grows with the number of consumer groups, not of entries.
 * Consumers' idle times restart at 0, because no command can set them.
 *
 * Pending entries are recreated with XCLAIM, which accepts only ids that exist in the stream.
 * If a pending entry was deleted or trimmed, a placeholder entry is added for XCLAIM and removed afterwards.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { formatId, MAX_ID, type StreamId } from "../../../node/datatypes/stream/id.ts";
import type { Command } from "../command-socket.ts";
import { fieldsOf, itemsOf } from "../server.ts";
import { isAtLeast, type ServerFacts } from "../survey.ts";
import { lostPieces, type PieceWriter } from "./piece-writer.ts";
import { quote } from "./progress.ts";

/** A sequence of items that is delivered in pages. A reader then needs one `await` per page instead of one per item. */
export type Pages<Item> = AsyncIterable<Iterable<Item>> | Iterable<Iterable<Item>>;

export interface SourceStream {
  /** Whether the stream can change while it is read. If so, two calls of `entries` may return different entries. */
  readonly isLive: boolean;
  readonly lastId: StreamId;
  /** The stream's `entries-added` and `max-deleted-entry-id`. Undefined if the source is older than Redis 7.0. */
  readonly counters: { readonly entriesAdded: bigint; readonly maxDeletedId: StreamId } | undefined;
  /** Whether the stream has idempotent producers (Redis 8), which no command can recreate. */
  readonly hasProducers: boolean;
  readonly groups: readonly SourceGroup[];
  /** The stream's entries, in ascending order of id. */
  entries(): Pages<SourceEntry>;
}

export interface SourceEntry {
  readonly id: StreamId;
  readonly fields: readonly Buffer[];
}

export interface SourceGroup {
  readonly name: Buffer;
  readonly lastId: StreamId;
  /** The group's `entries-read` counter, or -1 if it is unknown. Called after the stream's entries have been read. */
  entriesRead(): bigint;
  /**
   * Yields the ids of the group's pending entries, in ascending order.
   * Keep the pages small, because the iterators of all the stream's groups are open at the same time.
   */
  pendingIds(): Pages<StreamId>;
  consumers(): Pages<Buffer>;
  /** The pending entries, in any order. */
  claims(): Pages<Claim>;
}

export interface Claim {
  readonly id: StreamId;
  readonly consumer: Buffer;
  /**
   * When the entry was last delivered to its consumer, written as an option of XCLAIM.
   * TIME takes a Unix time in ms. IDLE takes the ms that have passed since the delivery.
   */
  readonly delivery: readonly ["TIME" | "IDLE", number | string];
  readonly deliveryCount: number | bigint;
  /** Whether XNACK (Redis 8) has released the entry from its consumer. */
  readonly isReleased?: boolean;
}

interface BuiltEntries {
  /** The number of entries copied from the source. It excludes the temporary entries that are added only for XCLAIM. */
  length: number;
  /**
   * `firstId` is the id of the first entry that was copied from the source.
   * `topId` is the highest id written. It may belong to a placeholder, a temporary entry that was added only for XCLAIM.
   */
  firstId: StreamId;
  topId: StreamId;
  /**
   * The numbers of placeholder entries, which exist only so that XCLAIM accepts their ids.
   * At the end, `trimmedCount` of them are removed with XTRIM, and `deletedCount` with XDEL.
   */
  trimmedCount: number;
  deletedCount: number;
  /**
   * The ids of the placeholders, which XDEL removes at the end. A placeholder is a temporary entry that lets XCLAIM recreate a
   * pending entry whose data was deleted. This list is filled only if `SourceStream.isLive` is set.
   */
  readonly deletedIds: StreamId[];
}

const PAST_ALL_IDS = MAX_ID + 1n;
/**
 * The maximum length of `deletedIds`, the ids that a consumer group still has pending although their entries were deleted.
 * Pending ids beyond this limit are not recreated in the target, and are reported as lost.
 */
const MAX_REMEMBERED_IDS = 100_000;
const TEMPORARY_GROUP = "pika-import";

/** Writes a stream with its entries and consumer groups. `onLoss` is called for each part of the stream that cannot be recreated. */
export async function buildStream(
  writer: PieceWriter,
  stream: SourceStream,
  onLoss: (part: string) => void,
): Promise<void> {
  const { into } = writer;
  const { lastId, groups } = stream;
  const isForPika = writer.plan.target.product === "Pika";
  if (isForPika && groups.length > 0)
    throw new OperatingError("Refused", "a stream of Pika cannot have consumer groups");
  const built = await addEntries(writer, stream);
  const placeholderCount = built.trimmedCount + built.deletedCount;
  writer.expectedLength = built.length;
  if (built.length + placeholderCount === 0) {
    if (isForPika) throw new OperatingError("Refused", "a stream of Pika cannot be empty");
    await writer.add(["XGROUP", "CREATE", into, TEMPORARY_GROUP, 0, "MKSTREAM"]);
    await writer.add(["XGROUP", "DESTROY", into, TEMPORARY_GROUP]);
  }
  if (stream.hasProducers) onLoss("its idempotent producers");
  if (isForPika) {
    if (built.topId !== lastId) onLoss(`its last id ${formatId(lastId)}, because Pika has no XSETID`);
    return;
  }
  const added = max(stream.counters?.entriesAdded ?? 0n, BigInt(built.length));
  const deletedId = min(stream.counters?.maxDeletedId ?? 0n, lastId);
  const commands = new GroupCommands(into, writer.plan.target);
  const setId = (id: StreamId, entriesAdded: bigint) =>
    writer.add(commands.setLastId(id, { entriesAdded, maxDeletedId: deletedId }));
  // Set ENTRIESADDED before creating the groups, because Redis 8 caps a group's ENTRIESREAD at the stream's ENTRIESADDED.
  await setId(max(lastId, built.topId), max(added, BigInt(built.length + placeholderCount)));
  const counts: GroupCounts[] = [];
  for (const group of groups) counts.push(await addGroup(writer, commands, group));
  if (placeholderCount > 0) {
    await removePlaceholders(writer, stream, built);
    await setId(lastId, added);
  }
  writer.expect(["XINFO", "STREAM", into], (reply) => {
    const info = fieldsOf(reply);
    const hasId = (name: string, id: StreamId) => String(info.get(name)) === formatId(id);
    const hasCounters =
      info.get("entries-added") === Number(added) && (deletedId === 0n || hasId("max-deleted-entry-id", deletedId));
    return hasId("last-generated-id", lastId) && (hasCounters || !takesCounters(writer.plan.target));
  });
  if (groups.length > 0) await verifyGroups(writer, counts, { isLive: stream.isLive, onLoss });
}

/**
 * Whether the target supports the stream counters of Redis 7.0, such as ENTRIESADDED.
 * Such a target also supports XTRIM MINID and XGROUP CREATECONSUMER.
 */
export function takesCounters(target: ServerFacts): boolean {
  return target.product === "Pika cluster" || target.product === "Kvrocks" || isAtLeast(target, 7);
}

/** Builds the commands that set a stream's last id, groups, consumers and pending entries, in the syntax that the target supports. */
export class GroupCommands {
  readonly #key: Buffer;
  readonly #isModern: boolean;

  constructor(key: Buffer, target: ServerFacts) {
    this.#key = key;
    this.#isModern = takesCounters(target);
  }

  setLastId(id: StreamId, counters: SourceStream["counters"]): Command {
    const command = ["XSETID", this.#key, formatId(id)];
    if (counters === undefined || !this.#isModern) return command;
    return [...command, "ENTRIESADDED", String(counters.entriesAdded), "MAXDELETEDID", formatId(counters.maxDeletedId)];
  }

  placeGroup(
    action: "CREATE" | "SETID",
    group: { readonly name: Buffer; readonly lastId: StreamId; readonly entriesRead: bigint | number },
  ): Command {
    const entriesRead = this.#isModern ? ["ENTRIESREAD", String(group.entriesRead)] : [];
    return ["XGROUP", action, this.#key, group.name, formatId(group.lastId), ...entriesRead];
  }

  destroyGroup(group: Buffer): Command {
    return ["XGROUP", "DESTROY", this.#key, group];
  }

  /**
   * Returns the command that creates a consumer in a group.
   * A target older than Redis 7.0 gets XREADGROUP, which creates the consumer as a side effect.
   * With the id 0, that command reads only the consumer's own pending entries, so it consumes nothing.
   */
  createConsumer(group: Buffer, consumer: Buffer): Command {
    if (this.#isModern) return ["XGROUP", "CREATECONSUMER", this.#key, group, consumer];
    return ["XREADGROUP", "GROUP", group, consumer, "STREAMS", this.#key, 0];
  }

  deleteConsumer(group: Buffer, consumer: Buffer): Command {
    return ["XGROUP", "DELCONSUMER", this.#key, group, consumer];
  }

  claim(group: Buffer, { id, consumer, delivery, deliveryCount }: Claim): Command {
    const options = [...delivery, "RETRYCOUNT", String(deliveryCount), "FORCE", "JUSTID"];
    return ["XCLAIM", this.#key, group, consumer, 0, formatId(id), ...options];
  }

  acknowledge(group: Buffer, id: StreamId): Command {
    return ["XACK", this.#key, group, formatId(id)];
  }
}

async function addEntries(writer: PieceWriter, stream: SourceStream): Promise<BuiltEntries> {
  const built: BuiltEntries = { length: 0, firstId: 0n, topId: 0n, trimmedCount: 0, deletedCount: 0, deletedIds: [] };
  await walkIds(stream, (id, fields) => {
    if (fields !== undefined) {
      if (built.length++ === 0) built.firstId = id;
    } else if (built.length === 0 && takesCounters(writer.plan.target)) built.trimmedCount++;
    else if (built.deletedIds.length === MAX_REMEMBERED_IDS) return undefined;
    else {
      built.deletedCount++;
      if (stream.isLive) built.deletedIds.push(id);
    }
    built.topId = id;
    return writer.add(["XADD", writer.into, formatId(id), ...(fields ?? ["", ""])]);
  });
  return built;
}

async function removePlaceholders(writer: PieceWriter, stream: SourceStream, built: BuiltEntries): Promise<void> {
  const { length, firstId, trimmedCount } = built;
  // Remove the placeholders before the first real entry with XTRIM instead of XDEL.
  // XDEL would raise the stream's `max-deleted-entry-id`, and XSETID cannot set that id back to 0-0.
  if (trimmedCount > 0) {
    await writer.add(["XTRIM", writer.into, ...(length === 0 ? ["MAXLEN", 0] : ["MINID", formatId(firstId)])]);
  }
  const remove = (id: StreamId) => writer.add(["XDEL", writer.into, formatId(id)]);
  for (const id of built.deletedIds) await remove(id);
  if (stream.isLive || built.deletedCount === 0) return;
  await walkIds(stream, (id, fields) => (fields || (trimmedCount > 0 && id < firstId) ? undefined : remove(id)));
}

/**
 * Calls `visit` once for each id that has an entry or is pending in a group, in ascending order.
 * `fields` is undefined for a pending id whose entry no longer exists.
 */
async function walkIds(
  stream: SourceStream,
  visit: (id: StreamId, fields?: readonly Buffer[]) => Promise<unknown> | undefined,
): Promise<void> {
  let heads = stream.groups.map((group) => ({ ids: flatten(group.pendingIds()), id: -1n }));
  let pendingId = -1n;
  const advance = async () => {
    for (const head of heads) if (head.id === pendingId) head.id = (await head.ids.next()).value ?? PAST_ALL_IDS;
    heads = heads.filter(({ id }) => id !== PAST_ALL_IDS);
    pendingId = heads.reduce((least, { id }) => min(least, id), PAST_ALL_IDS);
  };
  await advance();
  for await (const page of stream.entries()) {
    for (const { id, fields } of page) {
      for (; pendingId <= id; await advance()) if (pendingId < id) await visit(pendingId);
      const sending = visit(id, fields);
      if (sending) await sending;
    }
  }
  for (; pendingId < PAST_ALL_IDS; await advance()) await visit(pendingId);
}

async function* flatten<Item>(pages: Pages<Item>): AsyncGenerator<Item, undefined> {
  for await (const page of pages) for (const item of page) yield item;
}

interface GroupCounts {
  readonly name: Buffer;
  consumers: number;
  pending: number;
  released: number;
}

async function addGroup(writer: PieceWriter, commands: GroupCommands, group: SourceGroup): Promise<GroupCounts> {
  const { name } = group;
  const counts = { name, consumers: 0, pending: 0, released: 0 };
  await writer.add(commands.placeGroup("CREATE", { name, lastId: group.lastId, entriesRead: group.entriesRead() }));
  for await (const consumer of flatten(group.consumers())) {
    counts.consumers++;
    await writer.add(commands.createConsumer(name, consumer));
  }
  for await (const page of group.claims()) {
    for (const claim of page) {
      counts.pending++;
      if (claim.isReleased) counts.released++;
      await writer.add(commands.claim(name, claim));
    }
  }
  return counts;
}

async function verifyGroups(
  writer: PieceWriter,
  groups: readonly GroupCounts[],
  { isLive, onLoss }: { readonly isLive: boolean; readonly onLoss: (part: string) => void },
): Promise<void> {
  const [reply] = await writer.flush([["XINFO", "GROUPS", writer.into]]);
  const rows = itemsOf(reply).map(fieldsOf);
  const byName = new Map(rows.map((row) => [(row.get("name") as Buffer).toString("latin1"), row]));
  for (const { name, consumers, pending, released } of groups) {
    const row = byName.get(name.toString("latin1"));
    // The target's counts may differ from the source's in two ways:
    // - More consumers: XCLAIM creates any consumer that the source did not list.
    // - Fewer pending entries: the source may have deleted entries during the copy,
    //   and XCLAIM ignores ids that are not in the stream.
    const lostCount = pending - Number(row?.get("pending"));
    if (!(Number(row?.get("consumers")) >= consumers) || (lostCount !== 0 && !isLive)) throw lostPieces();
    const of = `of the ${countOf(pending, "pending entry")} of group ${quote(name)}`;
    if (lostCount > 0) onLoss(`${lostCount} ${of}, which were deleted or trimmed from the stream`);
    if (released > 0) onLoss(`the release by XNACK of ${released} ${of}`);
  }
}

function min(one: bigint, other: bigint): bigint {
  return one < other ? one : other;
}

function max(one: bigint, other: bigint): bigint {
  return one > other ? one : other;
}
