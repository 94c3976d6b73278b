/**
 * Encodes a table's assignment, which is the replicas, leader and term of each slot, as one compact binary value
 * (docs/formats/metadata.md, "The assignment value").
 * In the grammar, integers are big-endian, varint is LEB128, and zigzag maps 0, −1, 1, −2 … to 0, 1, 2, 3 …:
 *
 *   value   = u8 version, u8 flags, varint slots, varint nodes, node id (16 bytes)*, slot*, u32 crc
 *   slot    = u8 (leader + 1) << 4 | replicas, varint term, replica*, from version 2 varint marks (slot-marks.ts)
 *   replica = varint node index, varint zigzag(id − previous id), in version 3 varint set mark (in-sync-set.ts)
 *
 * A value with flags = 1 is a change. It contains only some slots, each preceded by its slot number as a varint.
 * Example: one slot, term 1, led by replica 1 on node 00…0a: 01 00 01 01 00×15 0a 11 01 00 02 <crc>.
 * Decoding refuses an unknown version, a wrong checksum, missing or extra bytes, and an index out of range.
 */

import { assert, present } from "../../base/assert.ts";
import { ByteReader } from "../../base/bytes/byte-reader.ts";
import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import { crc32 } from "../../base/bytes/crc32.ts";
import { OperatingError } from "../../base/errors.ts";
import { type NodeId, type ReplicaId, replicaId } from "../ids.ts";
import { REDIS_SLOT_COUNT } from "../slot.ts";
import { decodeSetMark, encodeSetMark, isMarked, withSetMark } from "./in-sync-set.ts";
import { marksOf, withMarks } from "./slot-marks.ts";
import type { Replica, SlotAssignment } from "./topology.ts";

/**
 * Version 2 adds each slot's optional fields, such as its successor and learners (slot-marks.ts), and version 3 the in-sync sets.
 * A value is written in the lowest version that can hold it. A change has at least version 2.
 */
const VERSION = 3;
const IS_CHANGE = 1;
const NODE_ID_BYTES = 16;
/** The most replicas of a slot. The count is stored in four bits. */
export const MAX_REPLICAS = 15;
/** Replica ids stay below this, so that the zigzag encoding of a difference is a safe integer. */
export const REPLICA_ID_LIMIT = 2 ** 48;

/** Encodes all of a table's slots, in order. Each slot may have at most MAX_REPLICAS replicas. */
export function encodeAssignment(slots: readonly SlotAssignment[]): Buffer {
  return encode(slots, undefined);
}

/** Encodes a change that contains only the slots listed in `numbers`. */
export function encodeAssignmentChange(slots: readonly SlotAssignment[], numbers: readonly number[]): Buffer {
  return encode(
    numbers.map((number) => present(slots[number], "a slot of the table")),
    numbers,
  );
}

function encode(slots: readonly SlotAssignment[], numbers: readonly number[] | undefined): Buffer {
  const nodeIndex = new Map<NodeId, number>();
  for (const slot of slots) {
    for (const { node } of slot.replicas) if (!nodeIndex.has(node)) nodeIndex.set(node, nodeIndex.size);
  }
  const writer = new ByteWriter(64 + nodeIndex.size * NODE_ID_BYTES + slots.length * 16);
  const hasMarks = numbers !== undefined || slots.some((slot) => marksOf(slot) !== 0);
  const version = slots.some(({ replicas }) => replicas.some(isMarked)) ? 3 : hasMarks ? 2 : 1;
  writer.u8(version);
  writer.u8(numbers === undefined ? 0 : IS_CHANGE);
  writer.varint(slots.length);
  writer.varint(nodeIndex.size);
  for (const node of nodeIndex.keys()) writer.id128(node);
  let previousId = 0;
  for (const [i, slot] of slots.entries()) {
    if (numbers !== undefined) writer.varint(numbers[i] as number);
    assert(slot.replicas.length <= MAX_REPLICAS, "a slot has at most 15 replicas");
    assert(slot.leader >= -1 && slot.leader < slot.replicas.length, "a slot's leader is one of its replicas");
    assert(Number.isSafeInteger(slot.term) && slot.term >= 0, "a term is a safe integer from 0");
    writer.u8(((slot.leader + 1) << 4) | slot.replicas.length);
    writer.varint(slot.term);
    for (const replica of slot.replicas) {
      writer.varint(nodeIndex.get(replica.node) ?? 0);
      const difference = replica.id - previousId;
      assert(Number.isSafeInteger(2 * difference), "the zigzag of two ids' difference is a safe integer");
      writer.varint(difference >= 0 ? 2 * difference : -2 * difference - 1);
      previousId = replica.id;
      if (version >= 3) writer.varint(encodeSetMark(replica));
    }
    if (version >= 2) writer.varint(marksOf(slot));
  }
  writer.u32(crc32(writer.buf, 0, writer.length));
  return writer.written();
}

/**
 * Decodes the result of `encodeAssignment`.
 * @throws OperatingError `BadAssignment` that names `where` (the value's key or path), the offset and the fault.
 */
export function decodeAssignment(value: Buffer, where: string): readonly SlotAssignment[] {
  const slots: SlotAssignment[] = [];
  decodeInto(slots, value, { where, flags: 0 });
  return slots;
}

/** Overwrites the slots that a change names, and returns how many those are. @throws as `decodeAssignment` does. */
export function applyAssignmentChange(slots: SlotAssignment[], value: Buffer, where: string): number {
  return decodeInto(slots, value, { where, flags: IS_CHANGE });
}

function decodeInto(
  slots: SlotAssignment[],
  value: Buffer,
  { where, flags }: { where: string; flags: number },
): number {
  const isChange = flags === IS_CHANGE;
  const reader = openValue(value, where, flags);
  const version = value[0] as number;
  const slotCount = reader.varint();
  if (!isChange && (slotCount < 1 || slotCount > REDIS_SLOT_COUNT))
    throw reader.fault(`${slotCount} slots are not from 1 to ${REDIS_SLOT_COUNT}`);
  const nodeCount = reader.varint();
  const nodes: NodeId[] = [];
  for (let i = 0; i < nodeCount; i++) nodes.push(reader.id128() as NodeId);
  let previousId = 0;
  for (let read = 0; read < slotCount; read++) {
    const slot = isChange ? reader.varint() : read;
    if (isChange && slot >= slots.length) throw reader.fault(`slot ${slot} of ${slots.length}`);
    const head = reader.u8();
    const replicaCount = head & 15;
    const leader = (head >>> 4) - 1;
    if (leader >= replicaCount) throw reader.fault(`slot ${slot}: leader ${leader} of ${replicaCount} replicas`);
    const term = reader.varint();
    const replicas: Replica[] = [];
    for (let i = 0; i < replicaCount; i++) {
      const node = nodes[reader.varint()];
      if (node === undefined) throw reader.fault(`slot ${slot}: a replica's node is not in the list`);
      const zigzag = reader.varint();
      previousId += zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2;
      if (previousId < 1 || previousId >= REPLICA_ID_LIMIT)
        throw reader.fault(`slot ${slot}: replica id ${previousId}`);
      const replica: Replica = { id: replicaId(previousId) satisfies ReplicaId, node };
      replicas.push(version >= 3 ? withSetMark(replica, decodeSetMark(reader.varint())) : replica);
    }
    const marked = withMarks({ term, leader, replicas }, version >= 2 ? reader.varint() : 0);
    if (marked === undefined) throw reader.fault(`slot ${slot}: its marks name a replica that it does not have`);
    slots[slot] = marked;
  }
  reader.finish();
  return slotCount;
}

/** Checks the version, flags and checksum. Returns a reader for the bytes between the flags and the checksum. */
function openValue(value: Buffer, where: string, flags: number): ByteReader {
  const fault = (problem: string): OperatingError =>
    new OperatingError("BadAssignment", `${where}: assignment value, offset ${reader.at}: ${problem}`, {
      data: { where, offset: reader.at },
    });
  const reader = new ByteReader(fault);
  const crcAt = value.length - 4;
  if (value.length < 8) throw fault(`${value.length} bytes are too few`);
  const [version = 0] = value;
  if (version < 1 || version > VERSION)
    throw fault(`version ${version} is not known, this program knows 1 to ${VERSION}`);
  if (crc32(value, 0, crcAt) !== value.readUInt32BE(crcAt)) throw fault("wrong checksum");
  if (value[1] !== flags) throw fault(`flags ${value[1]} are not known`);
  reader.reset(value, 2, crcAt);
  return reader;
}
