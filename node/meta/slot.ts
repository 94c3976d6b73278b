/**
 * Maps keys to slots.
 * In a Range table, a key belongs to the slot whose range contains it (key-ranges.ts). Hash tags have no effect there.
 * Other tables use Redis Cluster's rule, which takes 14 bits of the CRC16-XMODEM of the key's hash tag.
 * That is shifted right to fit the table's slot count.
 * So each slot is a contiguous range of Redis Cluster's 16,384 slots, and cluster clients find the right node.
 * The hash tag is the text between the first `{` and the next `}`. If that is missing or empty, the whole key is hashed.
 * Source: Redis Cluster specification, "Hash tags".
 * A hashed table's slot count is a power of two, 1 … 16384. Validate external input with `isSlotCount`.
 */

import { KeyRanges } from "./tables/key-ranges.ts";
import { decodeFirstKeys } from "./tables/split-keys.ts";

/** How a table divides its keys among its slots. */
export interface SlotLayout {
  readonly slots: number;
  /** The key range of each slot in a Range table. Undefined in a table that hashes its keys. */
  readonly ranges: KeyRanges | undefined;
}

/** Number of Redis Cluster's slots. */
export const REDIS_SLOT_COUNT = 16_384;

const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

const CRC_TABLE = makeCrcTable();

function makeCrcTable(): Uint16Array {
  const table = new Uint16Array(256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte << 8;
    for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
    table[byte] = crc;
  }
  return table;
}

/** CRC16-XMODEM (polynomial 0x1021, start 0) of `buf[start, end)`. */
function crc16(buf: Uint8Array, start: number, end: number): number {
  let crc = 0;
  for (let at = start; at < end; at++) {
    crc = ((crc << 8) & 0xff00) ^ (CRC_TABLE[(crc >>> 8) ^ (buf[at] as number)] as number);
  }
  return crc;
}

/** The Redis Cluster slot, 0 … 16383, of the key that lies at `buf[start, end)`. */
export function redisSlotOf(buf: Uint8Array, start: number, end: number): number {
  for (let open = start; open < end; open++) {
    if (buf[open] !== OPEN_BRACE) continue;
    for (let close = open + 1; close < end; close++) {
      if (buf[close] !== CLOSE_BRACE) continue;
      if (close > open + 1) return crc16(buf, open + 1, close) & 0x3fff;
      break;
    }
    break;
  }
  return crc16(buf, start, end) & 0x3fff;
}

/** The layout of a table that hashes its keys. */
export function hashLayout(slots: number): SlotLayout {
  return { slots, ranges: undefined };
}

/** Returns the layout of a topology's table. Each call compiles the ranges, so cache the result. */
export function layoutOf(table: {
  readonly slots: number;
  readonly firstKeys?: readonly string[] | undefined;
}): SlotLayout {
  return { slots: table.slots, ranges: table.firstKeys && new KeyRanges(decodeFirstKeys(table.firstKeys)) };
}

/** The slot, 0 … slots − 1, of the key that lies at `buf[start, end)`. */
export function slotOf(buf: Uint8Array, start: number, end: number, layout: SlotLayout): number {
  const { ranges } = layout;
  if (ranges !== undefined) return ranges.slotOf(buf, start, end);
  return redisSlotOf(buf, start, end) >>> (Math.clz32(layout.slots) - 17);
}

/**
 * Returns the slots that may hold a key with `from <= key < to`. Without `to` there is no upper bound.
 * For a Range table, they are in key order. For a hashed table, all slots are returned in numeric order.
 */
export function slotsBetween(layout: SlotLayout, from: Uint8Array, to: Uint8Array | undefined): number[] {
  return layout.ranges?.slotsBetween(from, to) ?? Array.from({ length: layout.slots }, (_, slot) => slot);
}

/** Returns the slot that holds all keys that begin with `prefix`, or undefined if they can be in different slots. */
export function slotOfPrefix(layout: SlotLayout, prefix: Uint8Array): number | undefined {
  const slot = slotOf(prefix, 0, prefix.length, layout);
  if (layout.ranges === undefined) return layout.slots === 1 || hasHashTag(prefix) ? slot : undefined;
  // Keys with this prefix can reach into the next range only if that range's first key (`endKey`) also begins with the prefix.
  // For example, an `endKey` of `abm` splits the keys with the prefix `ab`, but an `endKey` of `ac` does not.
  const { endKey } = layout.ranges.rangeOf(slot);
  return endKey?.subarray(0, prefix.length).equals(prefix) ? undefined : slot;
}

/** Whether the prefix contains a complete hash tag. If so, every key with this prefix has that tag. */
function hasHashTag(prefix: Uint8Array): boolean {
  const open = prefix.indexOf(OPEN_BRACE);
  return open >= 0 && prefix.indexOf(CLOSE_BRACE, open) > open + 1;
}

/** The first and last Redis slot (both inclusive) of a slot of a table that hashes its keys. */
export function redisSlotRange(slot: number, slotCount: number): { readonly first: number; readonly last: number } {
  const width = REDIS_SLOT_COUNT / slotCount;
  return { first: slot * width, last: (slot + 1) * width - 1 };
}

/** Whether a table that hashes its keys may have so many slots: a power of two, 1 … 16384. */
export function isSlotCount(count: number): boolean {
  return Number.isInteger(count) && count >= 1 && count <= REDIS_SLOT_COUNT && (count & (count - 1)) === 0;
}
