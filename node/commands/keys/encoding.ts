/**
 * Computes the reply of OBJECT ENCODING: the encoding that the table's Redis version would use with its default configuration.
 * The result depends only on the current value, not on its history. At most a few hundred elements are read.
 */

import { unreachable } from "../../base/assert.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import { List } from "../../datatypes/collections/list.ts";
import { RedisSet } from "../../datatypes/collections/set.ts";
import type { LiveRecord } from "../../datatypes/record.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import {
  RECORD_BLOOM,
  RECORD_HASH,
  RECORD_JSON,
  RECORD_LIST,
  RECORD_SET,
  RECORD_STREAM,
  RECORD_STRING,
  RECORD_ZSET,
} from "../../engine/format/record-format.ts";
import { parseInteger } from "../argument-reader.ts";
import type { DataContext } from "../table/command.ts";

/** The index of the key argument of OBJECT ENCODING. */
const KEY_INDEX = 2;
const EMBSTR_MAX_BYTES = 44;
const HASH_LISTPACK_MAX_ENTRIES = 512;
const ZSET_LISTPACK_MAX_ENTRIES = 128;
const SET_LISTPACK_MAX_ENTRIES = 128;
const LISTPACK_MAX_VALUE_BYTES = 64;
/** A list below this size counts as a listpack. The size includes an estimate of the listpack's overhead per element. */
const LIST_LISTPACK_MAX_BYTES = 8192;
export const INTSET_MAX_ENTRIES = 512;

const hash = new Hash();
const list = new List();
const set = new RedisSet();
const zset = new Zset();

interface SizedRange {
  readonly start: number;
  readonly end: number;
}

/** Returns the name that OBJECT ENCODING reports for `record`, the live record of the command's key. */
export function describeEncoding({ argv, reply, tx }: DataContext, record: LiveRecord): string {
  const { type } = record;
  switch (type) {
    case RECORD_STRING:
      return describeString(record);
    case RECORD_LIST:
      list.open(tx, argv, KEY_INDEX);
      return reply.isRedis74 && list.sizeBytes() + list.count() < LIST_LISTPACK_MAX_BYTES ? "listpack" : "quicklist";
    case RECORD_HASH:
      hash.open(tx, argv, KEY_INDEX);
      if (!isSmallHash()) return "hashtable";
      return hash.hasExpiries ? "listpackex" : "listpack";
    case RECORD_SET:
      set.open(tx, argv, KEY_INDEX);
      if (isIntset()) return "intset";
      return reply.isRedis74 && isSmallSet() ? "listpack" : "hashtable";
    case RECORD_ZSET:
      zset.open(tx, argv, KEY_INDEX);
      return isSmallZset() ? "listpack" : "skiplist";
    case RECORD_STREAM:
      return "stream";
    case RECORD_JSON:
    case RECORD_BLOOM:
      return "raw";
    case 0:
      return "none";
    default:
      return unreachable(type);
  }
}

function describeString(record: LiveRecord): string {
  if (record.isTree) return "raw";
  if (parseInteger(record.buf, record.payloadStart, record.payloadEnd) !== undefined) return "int";
  return record.payloadSize <= EMBSTR_MAX_BYTES ? "embstr" : "raw";
}

function isSmallHash(): boolean {
  if (hash.storedCount() > HASH_LISTPACK_MAX_ENTRIES) return false;
  hash.seek(0);
  while (hash.next()) if (!isSmallValue(hash.element) || !isSmallValue(hash.value)) return false;
  return true;
}

function isSmallZset(): boolean {
  if (zset.count() > ZSET_LISTPACK_MAX_ENTRIES) return false;
  zset.seek(0);
  while (zset.next()) if (!isSmallValue(zset.element)) return false;
  return true;
}

function isSmallSet(): boolean {
  if (set.count() > SET_LISTPACK_MAX_ENTRIES) return false;
  set.seek(0);
  while (set.next()) if (!isSmallValue(set.element)) return false;
  return true;
}

function isIntset(): boolean {
  if (set.count() > INTSET_MAX_ENTRIES) return false;
  set.seek(0);
  while (set.next()) {
    if (parseInteger(set.element.buf, set.element.start, set.element.end) === undefined) return false;
  }
  return true;
}

function isSmallValue({ start, end }: SizedRange): boolean {
  return end - start <= LISTPACK_MAX_VALUE_BYTES;
}
