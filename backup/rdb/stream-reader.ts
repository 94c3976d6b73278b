/**
 * Builds a stream of an RDB file in the target by commands, in bounded memory. What no command can build is reported to
 * `onLoss`, as for a stream that is read from a server. The idle time of consumers starts again at 0.
 */

import { refuseUnless } from "../../node/datatypes/rdb-reader.ts";
import { readStreamNode } from "../../node/datatypes/rdb-stream-reader.ts";
import type { Command } from "../../operator/redis/connection.ts";
import type { Server } from "../../operator/redis/server.ts";
import { createConsumer, createEmptyStream, reportPendingLosses } from "../import/stream-reader.ts";
import type { PieceWriter } from "../writer/piece-writer.ts";
import { createReader, FileCursor } from "./file-cursor.ts";
import { TIME_BYTES } from "./value-layouts.ts";

export interface StreamImport {
  /** Stands before the value. */
  readonly cursor: FileCursor;
  /** Of the stream's encoding, from 1 to 5. */
  readonly version: number;
  readonly target: Server;
  readonly takesCounters: boolean;
  readonly writer: PieceWriter;
  readonly onLoss: (part: string) => void;
}

const BATCH_COMMANDS = 1000;
const BATCH_BYTES = 1024 * 1024;
const MAX_INDEX_ENTRIES = 65_536;
const MIN_INDEX_STRIDE = 16;
const PENDING_WINDOW_BYTES = 4096;
const NO_CONSUMER = Buffer.alloc(0);

/** @throws RefusedPayload where the stream is damaged. */
export async function importStream(stream: StreamImport): Promise<void> {
  const { cursor, version, writer } = stream;
  await send(writer, readEntries(stream));
  if (writer.isEmpty) for (const commands of createEmptyStream(writer.into)) await writer.add(commands);
  const length = cursor.exact();
  const setId = ["XSETID", writer.into, readId(cursor)];
  if (version > 1) {
    readId(cursor);
    const deleted = readId(cursor);
    const added = cursor.exact();
    if (stream.takesCounters)
      setId.push("ENTRIESADDED", String(added > length ? added : length), "MAXDELETEDID", deleted);
  }
  await writer.add([setId]);
  for (let groupsLeft = cursor.length(); groupsLeft > 0; groupsLeft--) await importGroup(stream);
  if (version < 4) return;
  cursor.skipLengths(2);
  if (cursor.length() > 0) stream.onLoss("its idempotent producers");
}

function* readEntries({ cursor, writer }: StreamImport): Generator<Command> {
  for (let nodesLeft = cursor.length(); nodesLeft > 0; nodesLeft--) {
    const start = cursor.offset;
    cursor.skipString();
    cursor.skipString();
    for (const { id, fields } of readStreamNode(createReader(cursor.since(start)))) {
      yield ["XADD", writer.into, spellId(id), ...fields];
    }
  }
}

async function importGroup(stream: StreamImport): Promise<void> {
  const { cursor, version, writer } = stream;
  const key = writer.into;
  const group = cursor.string();
  const create = ["XGROUP", "CREATE", key, group, readId(cursor)];
  const entriesRead = version === 1 ? undefined : BigInt.asIntN(64, cursor.exact());
  if (entriesRead !== undefined && stream.takesCounters) create.push("ENTRIESREAD", String(entriesRead));
  await writer.add([create]);
  const pending = new PendingIndex(cursor);
  const claim = (consumer: Buffer): Command => {
    const id = cursor.rawId();
    return ["XCLAIM", key, group, consumer, 0, spellId(id), ...pending.optionsOf(id), "FORCE", "JUSTID"];
  };
  let releasedCount = 0;
  function* readConsumers(): Generator<Command> {
    for (let consumersLeft = cursor.length(); consumersLeft > 0; consumersLeft--) {
      const name = cursor.string();
      cursor.skip((version >= 3 ? 2 : 1) * TIME_BYTES);
      yield createConsumer(key, group, name);
      for (let left = cursor.length(); left > 0; left--) yield claim(name);
    }
    releasedCount = version >= 5 ? cursor.length() : 0;
    for (let left = releasedCount; left > 0; left--) yield claim(NO_CONSUMER);
  }
  await send(writer, readConsumers());
  await reportPendingLosses({ ...stream, targetKey: key }, group, { pendingCount: pending.count, releasedCount });
}

async function send(writer: PieceWriter, commands: Iterable<Command>): Promise<void> {
  let batch: Command[] = [];
  let sizeBytes = 0;
  for (const command of commands) {
    batch.push(command);
    for (const part of command) sizeBytes += Buffer.isBuffer(part) ? part.length : 0;
    if (batch.length < BATCH_COMMANDS && sizeBytes < BATCH_BYTES) continue;
    await writer.add(batch);
    batch = [];
    sizeBytes = 0;
  }
  if (batch.length > 0) await writer.add(batch);
}

/**
 * Finds a pending entry of a group in the file. The file has the time and the count of each delivery in one list, sorted by
 * id, and later only the ids of each consumer. Memory holds the offset of every n-th entry.
 */
class PendingIndex {
  readonly count: number;
  readonly #cursor: FileCursor;
  readonly #end: number;
  readonly #marks: { readonly id: bigint; readonly offset: number }[] = [];

  /** Moves `cursor` behind the list. */
  constructor(cursor: FileCursor) {
    this.count = cursor.length();
    const stride = Math.max(MIN_INDEX_STRIDE, Math.ceil(this.count / MAX_INDEX_ENTRIES));
    for (let index = 0; index < this.count; index++) {
      const { offset } = cursor;
      const id = cursor.rawId();
      if (index % stride === 0) this.#marks.push({ id, offset });
      cursor.skip(TIME_BYTES);
      cursor.length();
    }
    this.#end = cursor.offset;
    this.#cursor = new FileCursor(cursor.file, this.#end, PENDING_WINDOW_BYTES);
  }

  /** The options of XCLAIM that give an entry its last delivery. @throws RefusedPayload where the list lacks it. */
  optionsOf(id: bigint): readonly string[] {
    const cursor = this.#cursor;
    cursor.offset = this.#marks[this.#countMarksUpTo(id) - 1]?.offset ?? this.#end;
    for (;;) {
      refuseUnless(cursor.offset < this.#end);
      const [found, deliveredMs, deliveryCount] = [cursor.rawId(), cursor.i64(), cursor.exact()];
      if (found === id) return ["TIME", String(deliveredMs), "RETRYCOUNT", String(deliveryCount)];
      refuseUnless(found < id);
    }
  }

  #countMarksUpTo(id: bigint): number {
    let low = 0;
    for (let high = this.#marks.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if ((this.#marks[middle]?.id as bigint) <= id) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function readId(cursor: FileCursor): string {
  return `${cursor.exact()}-${cursor.exact()}`;
}

function spellId(id: bigint): string {
  return `${id >> 64n}-${BigInt.asUintN(64, id)}`;
}
