/** Writes a stream as Redis 7.0 dumps one: its entries in nodes, each a listpack, and then its groups (docs/formats/dump.md). */

import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import { RDB_TYPE, RdbWriter } from "../../base/bytes/rdb-payload.ts";
import type { Steps } from "../../base/steps.ts";
import type { EntryContents, GroupContents, StreamContents } from "../stream/contents.ts";
import { LISTPACK_INTEGER_BYTES, PACK_END, UNKNOWN_COUNT } from "./rdb-packs.ts";
import { RAW_ID_BYTES, SAME_FIELDS } from "./rdb-stream-reader.ts";

/** Redis's defaults of stream-node-max-entries and stream-node-max-bytes. Redis does not repack the nodes that it restores. */
const NODE_ENTRIES = 100;
const NODE_BYTES = 4096;
const LISTPACK_HEADER_BYTES = 6;

/**
 * Encodes a stream for a DUMP payload.
 * @param hasActiveTimes Selects Redis 7.2's encoding, which adds each consumer's active time. It needs RDB version 11.
 */
export function* writeRdbStream(stream: StreamContents, hasActiveTimes = false): Steps<RdbWriter> {
  const writer = new RdbWriter(hasActiveTimes ? RDB_TYPE.stream3 : RDB_TYPE.stream2);
  // Reserve a four-byte length for the node count, which is known only after the nodes are written.
  writer.length(0xffffffff);
  const countAt = writer.bytes.length - 4;
  const nodeCount = yield* writeStreamNodes(writer, stream.entries);
  writer.bytes.putU32At(countAt, nodeCount);
  writer.length(stream.length);
  for (const id of [stream.lastId, stream.firstId, stream.maxDeletedId]) writeId(writer, id);
  writer.length(stream.entriesAdded);
  writer.length(stream.groups.length);
  for (const group of stream.groups) writeGroup(writer, group, hasActiveTimes);
  return writer;
}

/** Writes the entries as listpack nodes, and returns the number of nodes. */
export function* writeStreamNodes(writer: RdbWriter, entries: Iterable<EntryContents>): Steps<number> {
  const pack = new ListpackWriter();
  let nodeCount = 0;
  for (const node of cutIntoNodes(entries)) {
    writeNode(writer, pack, node);
    nodeCount++;
    yield;
  }
  return nodeCount;
}

function* cutIntoNodes(entries: Iterable<EntryContents>): Generator<readonly EntryContents[]> {
  let node: EntryContents[] = [];
  let sizeBytes = 0;
  for (const entry of entries) {
    const names = node[0]?.fields ?? [];
    const isShared = (field: Buffer, index: number) => index % 2 === 0 && names[index]?.equals(field);
    const entryBytes = entry.fields.reduce((sum, field, index) => sum + (isShared(field, index) ? 0 : field.length), 0);
    if (node.length === NODE_ENTRIES || (node.length > 0 && sizeBytes + entryBytes > NODE_BYTES)) {
      yield node;
      node = [];
      sizeBytes = 0;
    }
    node.push(entry);
    sizeBytes += entryBytes;
  }
  if (node.length > 0) yield node;
}

function writeNode(writer: RdbWriter, pack: ListpackWriter, entries: readonly EntryContents[]): void {
  const first = entries[0] as EntryContents;
  const names = first.fields.filter((_, index) => index % 2 === 0);
  pack.begin();
  for (const count of [entries.length, 0, names.length]) pack.integer(count);
  for (const name of names) pack.string(name);
  pack.integer(0);
  for (const { id, fields } of entries) {
    const isSame = fields.length === 2 * names.length && names.every((name, i) => fields[2 * i]?.equals(name));
    const strings = isSame ? fields.filter((_, index) => index % 2 === 1) : fields;
    pack.integer(isSame ? SAME_FIELDS : 0);
    pack.integer(BigInt.asIntN(64, (id >> 64n) - (first.id >> 64n)));
    pack.integer(BigInt.asIntN(64, id - first.id));
    if (!isSame) pack.integer(fields.length / 2);
    for (const string of strings) pack.string(string);
    pack.integer(strings.length + (isSame ? 3 : 4));
  }
  writer.length(RAW_ID_BYTES);
  writeRawId(writer, first.id);
  writer.string(pack.finish());
}

function writeGroup(writer: RdbWriter, group: GroupContents, hasActiveTimes: boolean): void {
  const { name, lastId, entriesRead = -1n, pending, consumers } = group;
  writer.string(name);
  writeId(writer, lastId);
  writer.length(BigInt.asUintN(64, entriesRead));
  writer.length(pending.length);
  for (const { id, deliveredMs, deliveryCount } of pending) {
    writeRawId(writer, id);
    writer.fixed(BigInt(deliveredMs));
    writer.length(deliveryCount);
  }
  const byConsumer = Map.groupBy(pending, ({ consumerIndex }) => consumerIndex);
  writer.length(consumers.length);
  for (const [index, consumer] of consumers.entries()) {
    const own = byConsumer.get(index) ?? [];
    writer.string(consumer.name);
    const { seenMs, triedMs = seenMs, activeMs = seenMs } = consumer;
    for (const timeMs of hasActiveTimes ? [triedMs, activeMs] : [seenMs])
      writer.fixed(BigInt.asUintN(64, BigInt(timeMs)));
    writer.length(own.length);
    for (const { id } of own) writeRawId(writer, id);
  }
}

export function writeId(writer: RdbWriter, id: bigint): void {
  writer.length(id >> 64n);
  writer.length(BigInt.asUintN(64, id));
}

export function writeRawId({ bytes }: RdbWriter, id: bigint): void {
  bytes.reserve(RAW_ID_BYTES);
  bytes.length = bytes.buf.writeBigUInt64BE(id >> 64n, bytes.length);
  bytes.length = bytes.buf.writeBigUInt64BE(BigInt.asUintN(64, id), bytes.length);
}

/** Encodes Redis listpacks, which rdb-packs.ts decodes. The writer is reusable: `begin` starts the next listpack. */
class ListpackWriter {
  readonly #bytes = new ByteWriter(Buffer.allocUnsafe(1024));
  #count = 0;

  begin(): void {
    this.#bytes.length = LISTPACK_HEADER_BYTES;
    this.#count = 0;
  }

  integer(value: number | bigint): void {
    const bytes = this.#bytes;
    const start = bytes.length;
    if (value >= 0 && value < 0x80) bytes.u8(Number(value));
    else if (value >= -0x1000 && value < 0x1000) bytes.u16(0xc000 | (Number(value) & 0x1fff));
    else {
      const exact = BigInt(value);
      const form = LISTPACK_INTEGER_BYTES.findIndex((size) => BigInt.asIntN(8 * size, exact) === exact);
      bytes.u8(0xf1 + form);
      bytes.reserve(8);
      bytes.buf.writeBigInt64LE(exact, bytes.length);
      bytes.length += LISTPACK_INTEGER_BYTES[form] as number;
    }
    this.#endEntry(bytes.length - start);
  }

  string(text: Buffer): void {
    const bytes = this.#bytes;
    const start = bytes.length;
    if (text.length < 0x40) bytes.u8(0x80 | text.length);
    else if (text.length < 0x1000) bytes.u16(0xe000 | text.length);
    else {
      bytes.u8(0xf0);
      bytes.reserve(4);
      bytes.length = bytes.buf.writeUInt32LE(text.length, bytes.length);
    }
    bytes.raw(text, 0, text.length);
    this.#endEntry(bytes.length - start);
  }

  /** Completes and returns the listpack, which is valid until the next `begin`. */
  finish(): Buffer {
    const bytes = this.#bytes;
    bytes.u8(PACK_END);
    bytes.buf.writeUInt32LE(bytes.length, 0);
    bytes.buf.writeUInt16LE(Math.min(this.#count, UNKNOWN_COUNT), 4);
    return bytes.written();
  }

  /**
   * Writes a listpack entry's trailing length ("backlen"), at 7 bits per byte.
   * For the sizes 2^14 - 1, 2^21 - 1 and 2^28 - 1 it writes an extra leading zero byte, because Redis 7.0 expects that.
   */
  #endEntry(sizeBytes: number): void {
    let shift = 0;
    if (sizeBytes > 0x7f) while (shift < 28 && (sizeBytes + 1) >>> (shift + 7) > 0) shift += 7;
    this.#bytes.u8(sizeBytes >>> shift);
    for (shift -= 7; shift >= 0; shift -= 7) this.#bytes.u8(0x80 | (sizeBytes >>> shift));
    this.#count++;
  }
}
