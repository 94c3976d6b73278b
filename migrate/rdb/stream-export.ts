/**
 * Writes a large stream to an RDB file in pieces, in the encoding of Redis 7.0 (docs/formats/dump.md).
 * Only one piece, and the consumers of one group, are in memory at a time.
 *
 * Redis can load the result even if the stream changes during the export, for two reasons:
 * - The stored counts are computed from the data that was actually written.
 * - Each pending entry is read only once, so it ends up with exactly one consumer.
 */

import { RdbWriter } from "../../node/base/bytes/rdb-payload.ts";
import type { Clock } from "../../node/base/clock.ts";
import { finishSteps } from "../../node/base/steps.ts";
import { RAW_ID_BYTES } from "../../node/datatypes/dump/rdb-stream-reader.ts";
import { writeId, writeRawId, writeStreamNodes } from "../../node/datatypes/dump/rdb-stream-writer.ts";
import type { StreamId } from "../../node/datatypes/stream/id.ts";
import { fieldsOf } from "../../operator/redis/server.ts";
import { hasDisputedEntry } from "../import/disputed-entries.ts";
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
import type { OutputFile } from "./output-file.ts";
import { TemporaryFile } from "./temporary-file.ts";

export interface StreamExport extends StreamKey {
  readonly file: OutputFile;
  readonly clock: Clock;
}

export interface StreamOutcome {
  /** Whether the stream has a field or value that Redis 8.8 and Valkey 9.1 would misread (migrate/import/disputed-entries.ts). */
  readonly isDisputed: boolean;
  readonly hasProducers: boolean;
}

interface Consumer {
  readonly index: number;
  readonly name: Buffer;
  readonly seenMs: number;
  pendingCount: number;
}

/** The size of a pending entry in the temporary file `owners`: its consumer's index, then its id. */
const OWNER_BYTES = 4 + RAW_ID_BYTES;
const SORTED_OWNERS = 16_384;

export async function exportStream(stream: StreamExport): Promise<StreamOutcome> {
  const { source, key, file } = stream;
  // Read the groups before the stream's last id. Otherwise a group's position could lie beyond the last exported entry.
  const groups = await readGroups(stream);
  const info = fieldsOf(await source.call(["XINFO", "STREAM", key], LARGEST_REPLY_BYTES));
  const lastId = toId(info.get("last-generated-id"));
  const { length, firstId, isDisputed } = await exportEntries(stream, lastId);
  const { fields } = file;
  fields.length(length);
  const deletedId = toId(info.get("max-deleted-entry-id") ?? "0-0");
  for (const id of [lastId, firstId, deletedId]) writeId(fields, id);
  fields.length(Math.max(length, Number(info.get("entries-added") ?? 0)));
  fields.length(groups.length);
  for (const group of groups) {
    file.string(group.name);
    writeId(fields, group.lastId);
    fields.length(BigInt.asUintN(64, BigInt(group.entriesRead)));
    const owners = new TemporaryFile(file.path).unlink();
    try {
      const consumers = await exportPending(stream, { group, lastId, owners });
      exportConsumers(file, consumers, owners);
    } finally {
      owners.close();
    }
  }
  return { isDisputed, hasProducers: Number(info.get("pids-tracked")) > 0 };
}

async function exportEntries(stream: StreamExport, lastId: StreamId) {
  const { file } = stream;
  const setNodeCount = file.beginCount();
  const written = { length: 0, firstId: 0n, isDisputed: false };
  let nodeCount = 0;
  for await (const entries of readEntries(stream, lastId)) {
    const nodes = new RdbWriter();
    nodeCount += finishSteps(writeStreamNodes(nodes, entries));
    file.raw(nodes.bytes.written());
    written.firstId ||= entries[0]?.id ?? 0n;
    written.length += entries.length;
    written.isDisputed ||= hasDisputedEntry(nodes.bytes.written());
  }
  setNodeCount(nodeCount);
  return written;
}

/** Writes the group's pending entries up to the stream's last id, and notes the consumer of each in `owners`. */
async function exportPending(
  stream: StreamExport,
  { group, lastId, owners }: { group: Group; lastId: StreamId; owners: TemporaryFile },
): Promise<readonly Consumer[]> {
  const { file, clock } = stream;
  const consumers = new Map<string, Consumer>();
  const timeBefore = (idleMs: unknown) => Math.max(0, Math.floor(clock.wallMs()) - Math.max(0, Number(idleMs)));
  const consumerOf = (name: Buffer, idleMs: unknown): Consumer => {
    const text = name.toString("latin1");
    const consumer = consumers.getOrInsertComputed(text, () => ({
      index: consumers.size,
      name: Buffer.from(name),
      seenMs: timeBefore(idleMs),
      pendingCount: 0,
    }));
    return consumer;
  };
  for (const row of await readConsumers(stream, group)) {
    consumerOf(row.get("name") as Buffer, row.get("idle"));
  }
  const setCount = file.beginCount();
  let pendingCount = 0;
  for await (const rows of readPending(stream, { group: group.name, lastId }, (row) => row)) {
    const noted = new RdbWriter();
    for (const [id, name, idleMs, deliveries] of rows) {
      const consumer = consumerOf(name as Buffer, idleMs);
      consumer.pendingCount++;
      noted.bytes.u32(consumer.index);
      for (const writer of [noted, file.fields]) writeRawId(writer, toId(id));
      file.fields.fixed(BigInt(timeBefore(idleMs)));
      file.fields.length(BigInt(Number(deliveries)));
    }
    owners.write(noted.bytes.written(), pendingCount * OWNER_BYTES);
    pendingCount += rows.length;
    file.flushIfFull();
  }
  setCount(pendingCount);
  return [...consumers.values()];
}

/** Writes the consumers, and leaves room after each for its pending ids. Then fills in those ids from `owners`. */
function exportConsumers(file: OutputFile, consumers: readonly Consumer[], owners: TemporaryFile): void {
  file.fields.length(consumers.length);
  const offsets = consumers.map(({ name, seenMs, pendingCount }) => {
    file.string(name);
    file.fields.fixed(BigInt(seenMs));
    file.fields.length(pendingCount);
    return file.leaveRoom(pendingCount * RAW_ID_BYTES);
  });
  const total = consumers.reduce((sum, { pendingCount }) => sum + pendingCount, 0);
  for (let first = 0; first < total; first += SORTED_OWNERS) {
    const count = Math.min(SORTED_OWNERS, total - first);
    const chunk = Buffer.allocUnsafe(count * OWNER_BYTES);
    owners.read(chunk, first * OWNER_BYTES);
    const starts = Array.from({ length: count }, (_, index) => index * OWNER_BYTES);
    for (const [index, own] of Map.groupBy(starts, (at) => chunk.readUInt32BE(at))) {
      const ids = Buffer.concat(own.map((at) => chunk.subarray(at + 4, at + OWNER_BYTES)));
      const offset = offsets[index] as number;
      file.overwrite(ids, offset);
      offsets[index] = offset + ids.length;
    }
  }
}
