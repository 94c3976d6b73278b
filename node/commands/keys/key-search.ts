/**
 * What KEYS, SCAN and Pika's range commands ask of the ordered index, and which slots that concerns.
 * Keys and bounds are strings of one character for each byte, so `<` compares them in byte order.
 */

import type { Argv } from "../../base/argv.ts";
import type { BufferRange } from "../../base/bytes/bytes.ts";
import { type ByteRange, readLiteralPrefix } from "../../datatypes/glob.ts";
import { MAX_USER_KEY_BYTES } from "../../engine/format/key-codec.ts";
import { type SlotLayout, slotOf, slotOfPrefix, slotsBetween } from "../../meta/slot.ts";
import { endOfPrefix } from "../../meta/tables/key-ranges.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { DataCommand } from "../table/command.ts";
import { ALL_SLOTS, NO_KEYS, slotOfCommand, type TableReach, UNCLEAR_KEYS } from "../table/key-slots.ts";
import { readKeyRange } from "./key-ranges.ts";
import { readCursor, readScanOptions } from "./scan-options.ts";
import { typeNamed } from "./type-name.ts";

/** The bound above all keys: its character is no byte. */
export const END = "\u0100";

/** The keys `low <= key < high` that are not expired, and match the pattern and the type. */
export interface KeySearch {
  readonly low: string;
  readonly high: string;
  readonly isReverse: boolean;
  /** Undefined where the bounds say all that the pattern does. */
  readonly pattern: Buffer | undefined;
  /** As in ScanOptions. */
  readonly type: number | undefined;
}

/** A client's command. `count` is its COUNT or LIMIT. */
export type OrderedScan =
  | { readonly kind: "keys"; readonly search: KeySearch }
  | { readonly kind: "scan"; readonly search: KeySearch; readonly count: number; readonly cursor: number }
  | { readonly kind: "range"; readonly search: KeySearch; readonly count: number; readonly hasValues: boolean };

/** Undefined where the index does not answer the command in this table. A text is the command's error. */
export function readOrderedScan(command: DataCommand, argv: Argv, reach: TableReach): OrderedScan | string | undefined {
  const { fanOut } = command;
  if (!reach.hasOrderedKeys || fanOut === undefined || fanOut.over === "matches") return undefined;
  if (fanOut.over === "cursor") return readScan(argv);
  if (fanOut.join === "keyRange") return readRange(argv);
  if (fanOut.join !== "arrays") return undefined;
  return { kind: "keys", search: searchOfPattern({ buf: argv.buf, start: argv.start(1), end: argv.end(1) }) };
}

/** The slots that may hold a key of the search. Those of a Range table come in the order of the search. */
export function slotsOfSearch(layout: SlotLayout, search: KeySearch): number[] {
  if (search.low >= search.high) return [];
  const low = bytesOf(search.low);
  const only = layout.ranges === undefined ? findOnlySlot(layout, search) : undefined;
  if (only !== undefined) return [only];
  const slots = slotsBetween(layout, low, search.high === END ? undefined : bytesOf(search.high));
  return search.isReverse ? slots.reverse() : slots;
}

/** As `slotOfCommand`, for a command within a transaction or script: a scan that meets only one slot has that slot. */
export function slotInTransaction(command: DataCommand, argv: Argv, reach: TableReach): number {
  const slot = slotOfCommand(command, argv, reach);
  const scan = slot === ALL_SLOTS && !reach.isTogether ? readOrderedScan(command, argv, reach) : undefined;
  if (scan === undefined) return slot;
  if (typeof scan === "string") return UNCLEAR_KEYS;
  const slots = slotsOfSearch(reach, scan.search);
  return slots.length > 1 ? ALL_SLOTS : (slots[0] ?? NO_KEYS);
}

/** What is left of a search from a position on. Going backward, a position is the exclusive upper bound. */
export function searchFrom(search: KeySearch, position: string): KeySearch {
  return search.isReverse ? { ...search, high: position } : { ...search, low: position };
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
    low: lowest > low ? lowest : low,
    high: highest !== "" && highest < high ? `${highest}\0` : high,
    isReverse,
    pattern,
    type: typeNamed(range.type),
  };
  return { kind: "range", search, count, hasValues };
}

/** Whether the search covers less than all keys, as that of a pattern with a prefix does. */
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

/** No key reaches beyond the bytes that this keeps, so each compares with the result as with the whole argument. */
function boundOf({ buf, start, end }: BufferRange): string {
  return buf.toString("latin1", start, Math.min(end, start + MAX_USER_KEY_BYTES + 1));
}

/** In a table that hashes its keys: the slot of a search for one key, or for keys that have the same hash tag. */
function findOnlySlot(layout: SlotLayout, { low, high }: KeySearch): number | undefined {
  if (high === `${low}\0`) return slotOf(bytesOf(low), 0, low.length, layout);
  const open = low.indexOf("{");
  const tagged = low.slice(0, open < 0 ? 0 : low.indexOf("}", open) + 1);
  // `~` is the byte after `}`.
  return tagged !== "" && high <= `${tagged.slice(0, -1)}~` ? slotOfPrefix(layout, bytesOf(tagged)) : undefined;
}
