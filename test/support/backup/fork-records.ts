/** Records of the RDB files of KeyDB and Dragonfly. They follow the source code of these servers, which the tests do not run. */

import { FAR_MS } from "./rdb-data.ts";
import { type Bytes, bytesOf, key, rdbFile, text, time } from "./rdb-files.ts";

/** `FAR_MS`, rounded down to the whole seconds that Dragonfly keeps. */
export const DRAGONFLY_FAR_MS = FAR_MS - (FAR_MS % 1000);
const FAR = text(String(DRAGONFLY_FAR_MS / 1000 - Date.UTC(2023, 1, 1) / 1000));
const PAST = "c005";
const NEVER = "c0ff";
const DOUBLE = time(0);
const BLOOM_HEAD = ["00", DOUBLE, DOUBLE, "00 01 0a"];
/** Five bytes, in two chunks. */
const CHUNKS = "05 03 c3c3c3 02 ffff";

export function aux(name: string, value: string): Bytes {
  return ["fa", text(name), text(value)];
}

export function keyDbExpiry(member: string, atMs: number): Bytes {
  return [aux("keydb-subexpire-key", member), aux("keydb-subexpire-when", String(atMs))];
}

export const KEYDB_RECORDS: readonly Bytes[] = [
  ["fc", time(FAR_MS), aux("mvcc-tstamp", "1"), key("first", ["00", text("v")])],
  [
    key("hash", ["04 03", ["lasting", "1", "far", "2", "past", "3"].map(text)]),
    [keyDbExpiry("far", FAR_MS), keyDbExpiry("past", 1), keyDbExpiry("deleted", FAR_MS)],
  ],
  // A ziplist with the field `a` and the value 1.
  [key("packed", "0d 10 10000000 0d000000 0200 000161 03f2 ff"), keyDbExpiry("a", FAR_MS)],
  [key("expired", ["04 01", text("a"), text("1")]), keyDbExpiry("a", 0)],
  [
    key("pruned", "0b 0c 02000000 02000000 0100 0200"),
    "fa",
    text("keydb-subexpire-key"),
    "c002",
    aux("keydb-subexpire-when", "1"),
  ],
];

/** Records of KeyDB that cannot be copied completely. */
export const KEYDB_LOSSES: readonly Bytes[] = [
  [key("set", ["02 02", text("a"), text("b")]), keyDbExpiry("a", FAR_MS)],
  [key("zset", ["05 01", text("a"), DOUBLE]), keyDbExpiry("a", FAR_MS)],
  [key("binary", ["04 01", text("a\0b"), text("1")]), keyDbExpiry("a", FAR_MS)],
  key("job", ["40", text("return 1"), time(1), time(1000), "01", text("k"), "02", text("x"), text("y")]),
  [key("unpaired", ["04 01", text("a"), text("1")]), aux("keydb-subexpire-key", "a")],
];

export const DRAGONFLY_RECORDS: readonly Bytes[] = [
  key("seconds", ["1f 03", text("lasting"), "c001", NEVER, text("far"), "c002", FAR, text("past"), "c003", PAST]),
  key("milliseconds", ["16 02", text("lasting"), "c001", time(-1), text("far"), "c002", time(DRAGONFLY_FAR_MS)]),
  key("pruned", ["20 02", text("lasting"), NEVER, text("past"), PAST]),
  key("json", ["1e", text('{"a":[1]}')]),
  ["fc", time(FAR_MS), "dc 03000000 00000000", key("sticky", ["00", text("v")])],
];

/** Records of Dragonfly that cannot be copied completely. */
export const DRAGONFLY_LOSSES: readonly Bytes[] = [
  key("set", ["20 02", text("a"), FAR, text("b"), NEVER]),
  ["dc 02000000 07000000", key("memcached", ["00", text("v")])],
  key("bloom", ["21", BLOOM_HEAD, "02 07", text("bits"), "08", text("more")]),
  key("chunked bloom", ["22", BLOOM_HEAD, "01 07", CHUNKS]),
  key("sketch", ["23 02 01 09", time(4), time(5)]),
  key("top", ["24 00 01 02 01", DOUBLE, "01", text("item"), "03 08", time(3)]),
  key("cuckoo", ["25 02 14 01 04 01 00 02", CHUNKS, CHUNKS]),
];

/** The auxiliary fields with which Dragonfly starts a file. Releases before November 2024 have no `df-ver`. */
export function dragonflyHead({ hasVersion = true } = {}): Bytes {
  const version = hasVersion ? aux("df-ver", "df-v1.30.0") : [];
  return [aux("redis-ver", "6.2.11"), version, aux("redis-bits", "64"), "fa", text("aof-preamble"), "c000"];
}

/** Builds a file as Dragonfly saves it: without a checksum, and with stale bytes up to the end of a block of 4 KiB. */
export function dragonflyFile(records: Bytes): Buffer {
  const data = bytesOf([rdbFile(9, records).subarray(0, -8), time(0)]);
  return Buffer.concat([data, Buffer.alloc(-data.length & 4095, "stale")]);
}
