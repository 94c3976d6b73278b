/**
 * Turns KEYS, SCAN and Pika's range commands into searches of the ordered index, and finds the slots to search.
 * Keys and bounds are strings of one character for each byte, so `<` compares them in byte order.
 */

import type { Argv } from "../../base/argv.ts";
import type { BufferRange } from "../../base/bytes/bytes.ts";
import { greater } from "../../base/extremes.ts";
import { type ByteRange, matchesGlob, readLiteralPrefix } from "../../datatypes/glob.ts";
import { MAX_USER_KEY_BYTES } from "../../engine/format/key-codec.ts";
import { type SlotLayout, slotOf, slotOfPrefix, slotsBetween } from "../../meta/slot.ts";
import { endOfPrefix } from "../../meta/tables/key-ranges.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { DataCommand } from "../table/command.ts";
import { ALL_SLOTS, NO_KEYS, slotOfCommand, type TableReach, UNCLEAR_KEYS } from "../table/key-slots.ts";
import { readKeyRange } from "./key-ranges.ts";
import { readCursor, readScanOptions } from "./scan-options.ts";
import { typeNamed } from "./type-name.ts";

/** The bound above all keys. Its character code is 256, which is greater than any byte. */
export const END = "\u0100";

/** The keys `low <= key < high` that are not expired, and match the pattern and the type. */
export interface KeySearch {
  readonly low: string;
  readonly high: string;
  readonly isReverse: boolean;
  /** The glob pattern that keys must match. Undefined if every key within the bounds matches. */
  readonly pattern: Buffer | undefined;
  /** The record type that keys must have. See `ScanOptions.type`. */
  readonly type: number | undefined;
}

/** A client's KEYS, SCAN or range command as a search of the ordered index. `count` is its COUNT or LIMIT. */
export type OrderedScan =
  | { readonly kind: "keys"; readonly search: KeySearch }
  | { readonly kind: "scan"; readonly search: KeySearch; readonly count: number; readonly cursor: number }
  | { readonly kind: "range"; readonly search: KeySearch; readonly count: number; readonly hasValues: boolean };

/**
 * Parses a command as a search of the ordered index. Returns an error text for invalid arguments, and undefined if the index does
 * not serve this command in this table.
 */
export function readOrderedScan(command: DataCommand, argv: Argv, reach: TableReach): OrderedScan | string | undefined {
  const { fanOut } = command;
  if (!reach.hasOrderedKeys || fanOut === undefined || fanOut.over === "matches") return undefined;
  if (fanOut.over === "cursor") return readScan(argv);
  if (fanOut.join === "keyRange") return readRange(argv);
  if (fanOut.join !== "arrays") return undefined;
  return { kind: "keys", search: searchOfPattern({ buf: argv.buf, start: argv.start(1), end: argv.end(1) }) };
}

/** Returns the slots that may hold a key of the search. Those of a Range table come in the order of the search. */
export function slotsOfSearch(layout: SlotLayout, search: KeySearch): number[] {
  if (search.low >= search.high) return [];
  const low = bytesOf(search.low);
  const only = layout.ranges === undefined ? findOnlySlot(layout, search) : undefined;
  if (only !== undefined) return [only];
  const slots = slotsBetween(layout, low, search.high === END ? undefined : bytesOf(search.high));
  return search.isReverse ? slots.reverse() : slots;
}

/**
 * Like `slotOfCommand`, but for a command in a transaction or script.
 * If a KEYS, SCAN or range command on the ordered index can match keys of only one slot,
 * it returns that slot instead of ALL_SLOTS.
 */
export function slotInTransaction(command: DataCommand, argv: Argv, reach: TableReach): number {
  const slot = slotOfCommand(command, argv, reach);
  const scan = slot === ALL_SLOTS && !reach.isTogether ? readOrderedScan(command, argv, reach) : undefined;
  if (scan === undefined) return slot;
  if (typeof scan === "string") return UNCLEAR_KEYS;
  const slots = slotsOfSearch(reach, scan.search);
  return slots.length > 1 ? ALL_SLOTS : (slots[0] ?? NO_KEYS);
}

/** Returns the rest of a search from `position` on. In a reverse search, `position` is the exclusive upper bound. */
export function searchFrom(search: KeySearch, position: string): KeySearch {
  return search.isReverse ? { ...search, high: position } : { ...search, low: position };
}

/** Whether the key matches the pattern of the KEYS command `argv`. */
export function isListedBy(argv: Argv, key: BufferRange): boolean {
  return matchesGlob({ buf: argv.buf, start: argv.start(1), end: argv.end(1) }, key);
}

export function bytesOf(key: string): Buffer {
  return Buffer.from(key, "latin1");
}

export function textOf({ buf, start, end }: BufferRange): string {
  return buf.toString("latin1", start, end);
}

function readScan(argv: Argv): OrderedScan | string | undefined {
  const cursor = readCursor(argv, 1);
  if (cursor === undefined) return ERRORS.invalidCursor;
  const options = readScanOptions(argv, { from: 2, allowsType: true });
  if (typeof options === "string") return options;
  const search = { ...searchOfPattern(options.pattern), type: options.type };
  return hasBounds(search) ? { kind: "scan", search, count: options.count, cursor } : undefined;
}

function readRange(argv: Argv): OrderedScan | string {
  const range = readKeyRange(argv);
  if (typeof range === "string") return range;
  const { isReverse, limit: count, hasValues } = range;
  const lowest = boundOf(isReverse ? range.end : range.start);
  const highest = boundOf(isReverse ? range.start : range.end);
  const { low, high, pattern } = searchOfPattern(range.pattern);
  const search = {
    low: greater(lowest, low),
    high: highest !== "" && highest < high ? `${highest}\0` : high,
    isReverse,
    pattern,
    type: typeNamed(range.type),
  };
  return { kind: "range", search, count, hasValues };
}

/** Whether the search has a lower or an upper bound, for example because its pattern has a literal prefix. */
export function hasBounds({ low, high }: KeySearch): boolean {
  return low !== "" || high !== END;
}

export function searchOfPattern(pattern: ByteRange | undefined): KeySearch {
  const all = { low: "", high: END, isReverse: false, pattern: undefined, type: undefined };
  if (pattern === undefined) return all;
  const { prefix, rest } = readLiteralPrefix(pattern, MAX_USER_KEY_BYTES + 1);
  const low = prefix.toString("latin1");
  if (rest === "nothing") return { ...all, low, high: `${low}\0` };
  const high = endOfPrefix(prefix)?.toString("latin1") ?? END;
  if (rest === "anything") return { ...all, low, high };
  const { buf, start, end } = pattern;
  return { ...all, low, high, pattern: Buffer.from(buf.buffer, buf.byteOffset + start, end - start) };
}

/**
 * Converts an argument to a bound for a key search. It is truncated to MAX_USER_KEY_BYTES + 1 bytes.
 * No key is that long, so the truncation does not change the result of any comparison.
 */
function boundOf({ buf, start, end }: BufferRange): string {
  return buf.toString("latin1", start, Math.min(end, start + MAX_USER_KEY_BYTES + 1));
}

/**
 * For a hash layout, returns the only slot that a search covers, or undefined.
 * A search covers one slot if it is for a single key, or for keys with the same hash tag.
 */
function findOnlySlot(layout: SlotLayout, { low, high }: KeySearch): number | undefined {
  if (high === `${low}\0`) return slotOf(bytesOf(low), 0, low.length, layout);
  const open = low.indexOf("{");
  const tagged = low.slice(0, open < 0 ? 0 : low.indexOf("}", open) + 1);
  // `tagged` is `low` up to the end of its hash tag, such as `a{b}`. `~` is the byte after `}`.
  // So if `high` is at most `a{b~`, all keys in the range start with `a{b}` and are in one slot.
  return tagged !== "" && high <= `${tagged.slice(0, -1)}~` ? slotOfPrefix(layout, bytesOf(tagged)) : undefined;
}
