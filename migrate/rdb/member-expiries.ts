/**
 * Reads the expiries that KeyDB and Dragonfly give to the fields of a hash, and to the members of a set or sorted set
 * (docs/formats/rdb-file.md, "KeyDB and Dragonfly").
 *
 * Dragonfly writes a time after each element. KeyDB writes two auxiliary fields for each expiry, after the whole value:
 *
 *   fa "keydb-subexpire-key" element · fa "keydb-subexpire-when" milliseconds since 1970
 */

import { isPauseDue, type Steps } from "../../node/base/steps.ts";
import type { RdbElement } from "../../node/datatypes/dump/rdb-elements.ts";
import { type RdbReader, refuseUnless } from "../../node/datatypes/dump/rdb-reader.ts";
import { MAX_FIELD_EXPIRY_MS } from "../../node/meta/field-expiry.ts";
import type { FileCursor } from "./file-cursor.ts";
import { OPCODE } from "./opcodes.ts";

export const KEYDB_ELEMENT_FIELD = "keydb-subexpire-key";
export const KEYDB_TIME_FIELD = "keydb-subexpire-when";
/** KeyDB's expiries of one key are held in memory while the key is copied. They may take this many bytes of the file, unpacked. */
export const MAX_KEYDB_EXPIRY_BYTES: number = 128 * 1024 * 1024;

/** Dragonfly counts the seconds from 1 February 2023. */
const DRAGONFLY_EPOCH_SECONDS = 1_675_209_600;
const DECIMAL_TIME = /^-?\d{1,19}$/;
/** The longest field name or time that is read. */
const MAX_TEXT_BYTES = 20;

/** Moves the cursor past KeyDB's expiries, if any follow. It stops before a pair of fields that is incomplete or has no time. */
export function* skipKeyDbExpiries(cursor: FileCursor): Steps {
  for (let start = cursor.offset; ; start = cursor.offset) {
    if (!skipKeyDbExpiry(cursor)) {
      cursor.offset = start;
      return;
    }
    if (isPauseDue()) yield;
  }
}

function skipKeyDbExpiry(cursor: FileCursor): boolean {
  if (!passFieldName(cursor, KEYDB_ELEMENT_FIELD)) return false;
  cursor.skipString();
  return passFieldName(cursor, KEYDB_TIME_FIELD) && DECIMAL_TIME.test(readText(cursor));
}

function passFieldName(cursor: FileCursor, name: string): boolean {
  return cursor.offset < cursor.file.sizeBytes && cursor.u8() === OPCODE.aux && readText(cursor) === name;
}

function readText(cursor: FileCursor): string {
  return cursor.stringUpTo(MAX_TEXT_BYTES)?.toString("latin1") ?? "";
}

/**
 * Reads the expiries that `skipKeyDbExpiries` has found between the cursor and `end`.
 * Returns them by the element's name in latin1. @throws RefusedPayload
 */
export function readKeyDbExpiries(cursor: FileCursor, end: number): Map<string, number> {
  const expiries = new Map<string, number>();
  while (cursor.offset < end) {
    refuseUnless(passFieldName(cursor, KEYDB_ELEMENT_FIELD));
    const name = cursor.string().toString("latin1");
    refuseUnless(passFieldName(cursor, KEYDB_TIME_FIELD));
    expiries.set(
      name,
      toStorableExpiry(readText(cursor), (timeMs) => timeMs),
    );
  }
  return expiries;
}

/** Reads the time that follows an element in Dragonfly's types 31 and 32. @throws RefusedPayload */
export function readDragonflyExpiry(reader: RdbReader, element: RdbElement): void {
  const { buf, start, end } = reader.string();
  const text = buf.toString("latin1", start, Math.min(end, start + MAX_TEXT_BYTES + 1));
  element.expireAtMs = text === "-1" ? 0 : toStorableExpiry(text, (count) => 1000 * (DRAGONFLY_EPOCH_SECONDS + count));
}

/** The time 0 would mean "never", so the result is at least 1, which is also in the past. */
function toStorableExpiry(text: string, toMs: (count: number) => number): number {
  refuseUnless(DECIMAL_TIME.test(text));
  return Math.min(Math.max(1, toMs(Number(text))), MAX_FIELD_EXPIRY_MS);
}
