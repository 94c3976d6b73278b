/**
 * The commands that build a stream which is too large for one RESTORE. No command sets the time at which a consumer was last
 * seen, so that becomes the time of the restore. Memory grows with the groups and consumers only.
 *
 * XCLAIM takes only ids that the stream has. A pending id whose entry was deleted or trimmed therefore gets a placeholder
 * entry, which is removed after the claims.
 */

import { present } from "../../node/base/assert.ts";
import type { DumpedKey } from "../../node/commands/keys/dump-rdb.ts";
import { Stream } from "../../node/datatypes/stream.ts";
import { FieldReader } from "../../node/datatypes/stream-entries.ts";
import type { Pending, StreamGroup } from "../../node/datatypes/stream-group.ts";
import { formatId, MAX_ID, readId, type StreamId } from "../../node/datatypes/stream-id.ts";
import type { Command } from "../../operator/redis/connection.ts";
import type { Reply } from "../../operator/redis/reply-parser.ts";
import { fieldsOf, itemsOf } from "../../operator/redis/server.ts";
import { expectCount, type Pieces } from "./batch-writer.ts";

const PAST_ALL_IDS = MAX_ID + 1n;

export function* buildStream(key: Buffer, value: DumpedKey): Pieces {
  const stream = openStream(value);
  const names = Array.from(stream.groups(), ({ name }) => Buffer.from(name));
  const groupsOf = () => names.map((name) => present(openStream(value).findGroup(name), "a group that was listed"));
  const { length, lastId, maxDeletedId, entriesAdded } = stream;
  const firstId = stream.firstId();
  let placeholderCount = 0;
  for (const { id, fields } of walkIds(stream, groupsOf())) {
    if (fields === undefined) placeholderCount++;
    yield ["XADD", key, formatId(id), ...(fields ?? ["", ""])];
  }
  const counts: string[] = [];
  for (const group of groupsOf()) {
    counts.push(`${group.countConsumers()} ${group.countPending()}`);
    yield* buildGroup(key, group);
  }
  if (placeholderCount > 0) {
    // Unlike XDEL, trimming leaves the largest deleted id at 0-0, to which XSETID cannot set it back.
    yield length === 0 ? ["XTRIM", key, "MAXLEN", 0] : ["XTRIM", key, "MINID", formatId(firstId)];
    for (const { id, fields } of length === 0 ? [] : walkIds(stream, groupsOf())) {
      if (fields === undefined && id > firstId) yield ["XDEL", key, formatId(id)];
    }
  }
  const deletedId = formatId(maxDeletedId < lastId ? maxDeletedId : lastId);
  yield ["XSETID", key, formatId(lastId), "ENTRIESADDED", String(entriesAdded), "MAXDELETEDID", deletedId];
  const hasGroups = (reply: Reply) => {
    const groups = itemsOf(reply).map(fieldsOf);
    return String(groups.map((group) => `${group.get("consumers")} ${group.get("pending")}`)) === String(counts);
  };
  const hasIds = (reply: Reply) => {
    const info = fieldsOf(reply);
    const isLastRight = String(info.get("last-generated-id")) === formatId(lastId);
    return isLastRight && info.get("entries-added") === Number(entriesAdded);
  };
  return [
    expectCount(["XLEN", key], length),
    { command: ["XINFO", "GROUPS", key], isRight: hasGroups },
    { command: ["XINFO", "STREAM", key], isRight: hasIds },
  ];
}

/** Each walk needs a handle of its own. */
function openStream({ tx, record }: DumpedKey): Stream {
  const stream = new Stream(record);
  stream.load(tx);
  return stream;
}

/** The entries and the pending ids without an entry, by ascending id. */
function* walkIds(
  { entries }: Stream,
  groups: readonly StreamGroup[],
): Generator<{ readonly id: StreamId; readonly fields?: readonly Buffer[] }> {
  const pending = mergePending(groups);
  const nextPending = () => pending.next().value ?? PAST_ALL_IDS;
  const field = new FieldReader();
  let pendingId = nextPending();
  for (let isThere = entries.seek(0); isThere; isThere = entries.cursor.next()) {
    const id = readId(entries.cursor.key.buf, entries.cursor.key.start);
    for (; pendingId <= id; pendingId = nextPending()) if (pendingId < id) yield { id: pendingId };
    const fields: Buffer[] = [];
    for (let left = field.open(entries.cursor.value); left > 0; left--) {
      field.next();
      fields.push(field.buf.subarray(field.start, field.end));
    }
    yield { id, fields };
  }
  for (; pendingId < PAST_ALL_IDS; pendingId = nextPending()) yield { id: pendingId };
}

/** Each id that is pending in any of the groups, once and in ascending order. */
function* mergePending(groups: readonly StreamGroup[]): Generator<StreamId, undefined> {
  const idOf = (walk: Generator<Pending>): StreamId => walk.next().value?.id ?? PAST_ALL_IDS;
  const heads = groups.map((group) => group.pending(0n)).map((walk) => ({ walk, id: idOf(walk) }));
  for (;;) {
    const least = heads.reduce((id, head) => (head.id < id ? head.id : id), PAST_ALL_IDS);
    if (least === PAST_ALL_IDS) return;
    yield least;
    for (const head of heads) if (head.id === least) head.id = idOf(head.walk);
  }
}

function* buildGroup(key: Buffer, group: StreamGroup): Generator<Command> {
  const { name } = group;
  yield ["XGROUP", "CREATE", key, name, formatId(group.lastId), "MKSTREAM", "ENTRIESREAD", String(group.entriesRead)];
  const consumers = new Map(Array.from(group.consumers(), (one) => [one.number, Buffer.from(one.name)] as const));
  for (const consumer of consumers.values()) yield ["XGROUP", "CREATECONSUMER", key, name, consumer];
  for (const { id, owner, deliveredMs, deliveryCount } of group.pending(0n)) {
    const consumer = present(consumers.get(owner), "the consumer of a pending entry");
    const delivery = ["TIME", deliveredMs, "RETRYCOUNT", String(deliveryCount)];
    yield ["XCLAIM", key, name, consumer, 0, formatId(id), ...delivery, "FORCE", "JUSTID"];
  }
}
