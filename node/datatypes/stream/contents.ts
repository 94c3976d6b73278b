/** Converts a stored stream to plain JavaScript objects for DUMP, and back for RESTORE. id.ts defines the form of the ids. */

import { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import type { Transaction } from "../../engine/transaction.ts";
import type { LiveRecord } from "../record.ts";
import { type ConsumerTimes, NEVER_ACTIVE, type StreamGroup } from "./consumer-group.ts";
import { FieldReader } from "./entries.ts";
import { readId, type StreamId } from "./id.ts";
import { countAddedUpTo } from "./lag.ts";
import { Stream } from "./stream.ts";

export interface StreamContents {
  /** The entries in ascending id order. They can be iterated more than once. */
  readonly entries: Iterable<EntryContents>;
  /** The number of entries. `writeStreamContents` refuses the stream if this does not match `entries`. */
  readonly length: number;
  readonly lastId: StreamId;
  /** The id of the first entry, or 0 where there is none. `writeStreamContents` ignores it. */
  readonly firstId: StreamId;
  readonly maxDeletedId: StreamId;
  /** The number of entries ever added, as an unsigned 64-bit integer. */
  readonly entriesAdded: bigint;
  /** The groups. `readStreamContents` sorts them by name, and `writeStreamContents` accepts any order. */
  readonly groups: readonly GroupContents[];
}

export interface EntryContents {
  readonly id: StreamId;
  /** Field, value, field, value, and so on: at least one pair. */
  readonly fields: readonly Buffer[];
}

export interface GroupContents {
  readonly name: Buffer;
  readonly lastId: StreamId;
  /**
   * The group's read counter as a signed 64-bit integer, or -1 if unknown.
   * If it is omitted, as in a dump of Redis 6, `writeStreamContents` estimates it.
   */
  readonly entriesRead?: bigint | undefined;
  /** The pending entries. `readStreamContents` sorts them by id, and `writeStreamContents` accepts any order. */
  readonly pending: readonly PendingContents[];
  /** The consumers. `readStreamContents` sorts them by name, and `writeStreamContents` accepts any order. */
  readonly consumers: readonly ConsumerContents[];
}

export interface PendingContents {
  readonly id: StreamId;
  /** The index of the entry's consumer in the group's `consumers`. */
  readonly consumerIndex: number;
  /** The time of the last delivery, in ms since 1970. It is clamped to [0, 2^53) when stored. */
  readonly deliveredMs: number;
  /** How often the entry was delivered, as an unsigned 64-bit integer. */
  readonly deliveryCount: bigint;
}

export interface ConsumerContents {
  readonly name: Buffer;
  /** The consumer's seen time (see `ConsumerTimes`), in ms since 1970. It is clamped to [0, 2^53) when stored. */
  readonly seenMs: number;
  /** When the consumer last tried to read or claim entries. Defaults to `seenMs`. */
  readonly triedMs?: number;
  /** When an entry last became pending for the consumer, or a negative value for never. Defaults to `seenMs`. */
  readonly activeMs?: number;
}

/**
 * Returns the contents of the stream in `record`, which are the same on every replica. The buffers are views, valid until the
 * transaction ends or the stream changes. Walking the entries reads pages, so it may throw MISS.
 */
export function readStreamContents(tx: Transaction, record: LiveRecord): StreamContents {
  const stream = new Stream(record);
  stream.load(tx);
  return {
    entries: { [Symbol.iterator]: () => readEntries(stream) },
    length: stream.length,
    lastId: stream.lastId,
    firstId: stream.firstId(),
    maxDeletedId: stream.maxDeletedId,
    entriesAdded: BigInt.asUintN(64, stream.entriesAdded),
    groups: Array.from(stream.groups(), readGroup),
  };
}

/**
 * Replaces the value of `record` with a stream, and keeps `record.expireAtMs`.
 * Returns false and changes nothing if the contents are invalid:
 * - The ids do not ascend, or exceed `lastId`.
 * - An entry does not consist of complete field-value pairs.
 * - A name or a pending id occurs twice.
 * - A pending entry has no consumer.
 */
export function* writeStreamContents(tx: Transaction, record: LiveRecord, contents: StreamContents): Steps<boolean> {
  const { groups } = contents;
  if (!(yield* areEntriesValid(contents)) || !areNamesDistinct(groups) || !groups.every(isGroupValid)) return false;
  const stream = new Stream(record);
  stream.create(tx);
  for (const { id, fields } of contents.entries) {
    const source = Argv.join(fields);
    stream.append(id, { source, first: 0 });
    if (isPauseDue(source.sizeBytes())) yield;
  }
  stream.lastId = contents.lastId;
  stream.maxDeletedId = contents.maxDeletedId;
  stream.entriesAdded = contents.entriesAdded;
  for (const group of groups) yield* writeGroup(stream, group);
  stream.save();
  return true;
}

function* readEntries({ entries }: Stream): Generator<EntryContents> {
  const { cursor } = entries;
  const field = new FieldReader();
  for (let isThere = entries.seek(0); isThere; isThere = cursor.next()) {
    const fields: Buffer[] = [];
    for (let left = field.open(cursor.value); left > 0; left--) {
      field.next();
      fields.push(field.buf.subarray(field.start, field.end));
    }
    yield { id: readId(cursor.key.buf, cursor.key.start), fields };
  }
}

function readGroup(group: StreamGroup): GroupContents {
  const consumers = [...group.consumers()];
  const indexes = new Map(consumers.map(({ number }, index) => [number, index]));
  return {
    name: group.name,
    lastId: group.lastId,
    entriesRead: group.entriesRead,
    pending: Array.from(group.pending(0n), ({ id, owner, deliveredMs, deliveryCount }) => ({
      id,
      consumerIndex: present(indexes.get(owner), "the consumer of a pending entry"),
      deliveredMs,
      deliveryCount: BigInt.asUintN(64, deliveryCount),
    })),
    consumers: consumers.map(({ name, seenMs, triedMs, activeMs }) => ({ name, seenMs, triedMs, activeMs })),
  };
}

function* areEntriesValid({ entries, length, lastId }: StreamContents): Steps<boolean> {
  let count = 0;
  let previous = 0n;
  for (const { id, fields } of entries) {
    if (id <= previous || id > lastId || fields.length === 0 || fields.length % 2 !== 0) return false;
    previous = id;
    count++;
    if (isPauseDue()) yield;
  }
  return count === length;
}

function isGroupValid({ pending, consumers }: GroupContents): boolean {
  // Find duplicate ids by sorting. A Set would be slow, because it hashes only a bigint's low 64 bits, which most ids share.
  const ids = pending.map(({ id }) => id).sort((a, b) => (a < b ? -1 : Number(a > b)));
  return (
    areNamesDistinct(consumers) &&
    pending.every(({ consumerIndex }) => consumers[consumerIndex] !== undefined) &&
    ids.every((id, i) => id !== ids[i + 1])
  );
}

function areNamesDistinct(named: readonly { readonly name: Buffer }[]): boolean {
  return new Set(named.map(({ name }) => name.toString("latin1"))).size === named.length;
}

function* writeGroup(stream: Stream, { name, lastId, entriesRead, pending, consumers }: GroupContents): Steps {
  const group = stream.createGroup(name);
  group.lastId = lastId;
  group.entriesRead = entriesRead ?? countAddedUpTo(stream, lastId);
  group.store();
  const numbers = consumers.map((consumer) => group.putConsumer(consumer.name, timesOf(consumer), undefined));
  for (const { id, consumerIndex, deliveredMs, deliveryCount } of pending) {
    const owner = numbers[consumerIndex] as number;
    group.putPending({ id, owner, deliveredMs: clampTime(deliveredMs), deliveryCount }, undefined);
    if (isPauseDue()) yield;
  }
}

function timesOf({ seenMs, triedMs = seenMs, activeMs }: ConsumerContents): ConsumerTimes {
  const times = { seenMs: clampTime(seenMs), triedMs: clampTime(triedMs) };
  if (activeMs === undefined) return { ...times, activeMs: times.seenMs };
  return { ...times, activeMs: activeMs < 0 ? NEVER_ACTIVE : Math.min(activeMs, Number.MAX_SAFE_INTEGER - 1) };
}

/** Returns `contents` without the consumers' `triedMs` and `activeMs`, which are stored only from feature level 3 on. */
export function withoutActiveTimes(contents: StreamContents): StreamContents {
  const groups = contents.groups.map((group) => ({
    ...group,
    consumers: group.consumers.map(({ name, seenMs }) => ({ name, seenMs })),
  }));
  return { ...contents, groups };
}

function clampTime(timeMs: number): number {
  return Math.min(Math.max(0, timeMs), Number.MAX_SAFE_INTEGER);
}
