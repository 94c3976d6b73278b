/**
 * DUMP payloads in Redis's RDB format, given as hex: one for each encoding, and damaged ones that still have a valid checksum.
 */

import { RdbWriter } from "../../../node/base/bytes/rdb-payload.ts";

/**
 * Appends the RDB version and the checksum to `body` (a type byte and a value), and returns the DUMP payload as latin1.
 * A string `body` is hex, in which spaces are ignored.
 */
export function seal(body: string | Buffer, version = 10): string {
  const bytes = typeof body === "string" ? Buffer.from(body.replaceAll(" ", ""), "hex") : body;
  const writer = new RdbWriter(bytes[0] ?? 0);
  writer.bytes.raw(bytes, Math.min(1, bytes.length), bytes.length);
  return writer.finish(version).toString("latin1");
}

/** Returns an LZF-compressed RDB string whose 2 + 3 × `runs` bytes expand to 1 + 264 × `runs` copies of `a`. */
export function packedRun(runs: number): Buffer {
  const head = Buffer.from("c3800000000080000000000061", "hex");
  head.writeUInt32BE(2 + 3 * runs, 2);
  head.writeUInt32BE(1 + 264 * runs, 7);
  return Buffer.concat([head, Buffer.alloc(3 * runs, "e0ff00", "hex")]);
}

/** A ziplist and a listpack that each hold the two elements `a` and 1. */
const ZIPLIST = "10 10000000 0d000000 0200 000161 03f2 ff";
const LISTPACK = "0c 0c000000 0200 816102 0101 ff";
const NO_TIME = "0000000000000000";

const rawId = (ms: number) => `${ms.toString(16).padStart(16, "0")} 0000000000000000`;
/** A stream with one listpack node: entry 5-0 has the field `a` with the value 1, and entry 6-0 is marked as deleted. */
const NODE = `01 10 ${rawId(5)} 26 26000000 0f00 0101 0101 0101 816102 0001 0201 0001 0001 0101 0401 0301 0101 0001 0201 0401 ff`;
/**
 * `NODE` followed by the stream's length (1) and last id (6-0). `STREAM_2` adds the fields of stream encoding 2: the first id,
 * the highest deleted id, and the number of entries ever added (2).
 */
const STREAM = `${NODE} 01 0600`;
const STREAM_2 = `${STREAM} 0500 0600 02`;
const TIME = "0100000000000000";
/** A consumer group's pending entries list with one entry: 5-0, delivered twice. */
const PENDING = `01 ${rawId(5)} ${TIME} 02`;
const GROUP_3 = `01 0167 0500 01 ${PENDING} 01 0163 ${TIME} ${TIME} 01 ${rawId(5)}`;

/** Each stream encoding, with the RDB version that introduced it. All but the first encode the same stream. */
export const STREAMS: readonly (readonly [version: number, body: string])[] = [
  [9, `0f ${STREAM} 01 0167 0500 ${PENDING} 01 0163 ${TIME} 01 ${rawId(5)}`],
  [10, `13 ${STREAM_2} 01 0167 0500 01 ${PENDING} 01 0163 ${TIME} 01 ${rawId(5)}`],
  [11, `15 ${STREAM_2} ${GROUP_3}`],
  [13, `1a ${STREAM_2} ${GROUP_3} 4064 4064 00 00 00`],
  [14, `1b ${STREAM_2} ${GROUP_3} 00 4064 4064 00 00 00`],
];

export type Example = readonly [name: string, version: number, body: string, type: string, contents: readonly string[]];

export const EXAMPLES: readonly Example[] = [
  ["a string", 6, "00 02 6869", "string", ["hi"]],
  ["a string with a length of 14 bits", 6, "00 4002 6869", "string", ["hi"]],
  ["a string with a length of 32 bits", 6, "00 8000000002 6869", "string", ["hi"]],
  ["a string with a length of 64 bits", 8, "00 810000000000000002 6869", "string", ["hi"]],
  ["a number of 8 bits", 6, "00 c0 85", "string", ["-123"]],
  ["a number of 16 bits", 6, "00 c1 3930", "string", ["12345"]],
  ["a number of 32 bits", 6, "00 c2 00000080", "string", ["-2147483648"]],
  ["LZF", 6, "00 c3 05 0a 0061 e00000", "string", ["aaaaaaaaaa"]],
  ["bytes behind the value", 6, "00 02 6869 ffff", "string", ["hi"]],
  ["a list", 1, "01 03 0161 00 c007", "list", ["a", "", "7"]],
  ["a set", 1, "02 02 0161 c007", "set", ["7", "a"]],
  ["scores as texts", 1, "03 03 0161 03312e35 0162 fe 0163 ff", "zset", ["c", "-inf", "a", "1.5", "b", "inf"]],
  ["a hash", 1, "04 01 0161 0162", "hash", ["a", "b"]],
  ["scores as doubles", 8, "05 01 0161 000000000000f83f", "zset", ["a", "1.5"]],
  ["a zipmap", 2, "09 0d 02 0161 0102 62 0000 0163 0000 ff", "hash", ["a", "b", "c", ""]],
  ["a list as a ziplist", 2, `0a ${ZIPLIST}`, "list", ["a", "1"]],
  [
    "every entry of a ziplist",
    6,
    "0a 36 36000000 2e000000 0700 00fe80 03c00080 04f0000080 05d000000080 06e00000000000000080 fe0a000000 400161 08800000000162 ff",
    "list",
    ["-128", "-32768", "-8388608", "-2147483648", "-9223372036854775808", "a", "b"],
  ],
  ["an intset of 16 bits", 2, "0b 0c 02000000 02000000 ffff 0200", "set", ["-1", "2"]],
  ["an intset of 64 bits", 2, "0b 10 08000000 01000000 ffffffffffffff7f", "set", ["9223372036854775807"]],
  ["a sorted set as a ziplist", 2, `0c ${ZIPLIST}`, "zset", ["a", "1"]],
  ["a hash as a ziplist", 4, `0d ${ZIPLIST}`, "hash", ["a", "1"]],
  [
    "a quicklist with an empty node",
    7,
    `0e 03 ${ZIPLIST} 0b 0b000000 0a000000 0000 ff ${ZIPLIST}`,
    "list",
    ["a", "1", "a", "1"],
  ],
  ["a template hash with its names as strings", 15, "1f 01 02 0161 0162 0178 c007", "hash", ["a", "x", "b", "7"]],
  ["a template hash with its names in a listpack", 15, `1f 00 ${LISTPACK} 0178 0179`, "hash", ["1", "y", "a", "x"]],
  [
    "a template hash with its values in a listpack",
    15,
    "1d 01 01 0162 0c 0c000000 0200 0501 816102 ff",
    "hash",
    ["b", "a"],
  ],
  ["a hash as a listpack", 10, `10 ${LISTPACK}`, "hash", ["a", "1"]],
  ["a listpack that does not know its count", 10, "10 0c 0c000000 ffff 816102 0101 ff", "hash", ["a", "1"]],
  ["a sorted set as a listpack", 10, `11 ${LISTPACK}`, "zset", ["a", "1"]],
  ["a quicklist with a plain node", 10, `12 02 02 ${LISTPACK} 01 0162`, "list", ["a", "1", "b"]],
  ["a set as a listpack", 11, `14 ${LISTPACK}`, "set", ["1", "a"]],
  ["a hash of Redis 7.4 whose expiries are gone", 12, `18 ${NO_TIME} 01 00 0161 0162`, "hash", ["a", "b"]],
  ["the same as a listpack", 12, `19 ${NO_TIME} 0e 0e000000 0300 816102 0101 0001 ff`, "hash", ["a", "1"]],
  ["the same of Valkey 9", 80, "16 01 0161 0162 ffffffffffffffff", "hash", ["a", "b"]],
];

/** Payloads that RESTORE rejects with `ERR Bad data format`. Redis rejects them too if it validates payloads in depth. */
export const DAMAGED: readonly (readonly [name: string, body: string])[] = [
  ["no such type", "08 00"],
  ["a string that is cut short", "00 3f 6869"],
  ["no such form of a length", "00 82 6869"],
  ["no such form of a string", "00 c4 6869"],
  ["LZF that reaches before its start", "00 c3 05 0a 0061 e00001"],
  ["LZF that claims more", "00 c3 05 8010000000 0061 e00000"],
  ["LZF that claims less", "00 c3 05 09 0061 e00000"],
  ["LZF that is cut short", "00 c3 04 0a 0061 e000"],
  ["a huge count", "01 81ffffffffffffff00 0161 c4"],
  ...["01", "02", "03", "04", "05", "0e", "12"].map((type) => [`no elements in type ${type}`, `${type} 00`] as const),
  ["an empty ziplist", "0a 0b 0b000000 0a000000 0000 ff"],
  ["an empty listpack", "10 07 07000000 0000 ff"],
  ["an empty intset", "0b 08 02000000 00000000"],
  ["an empty zipmap", "09 02 00 ff"],
  ["an empty plain node", "12 01 01 00"],
  ["no such node", "12 01 03 0161"],
  ["a member twice, once as a number", "02 02 0137 c007"],
  ["a field twice", "04 02 0161 0162 0161 0163"],
  ["a scored member twice", "03 02 0161 0131 0161 0132"],
  ["a field twice in a listpack", "10 11 11000000 0400 816102 0101 816102 0201 ff"],
  ["NaN as a text", "03 01 0161 fd"],
  ["NaN as a double", "05 01 0161 000000000000f87f"],
  ["a field without a value", "10 0a 0a000000 0100 816102 ff"],
  ["a listpack's wrong size", "10 0c 0d000000 0200 816102 0101 ff"],
  ["a listpack's wrong count", "10 0c 0c000000 0400 816102 0101 ff"],
  ["a listpack's wrong back length", "10 0c 0c000000 0200 816103 0101 ff"],
  ["a listpack's early end", "10 0d 0d000000 0200 816102 0101 ff ff"],
  ["a ziplist's wrong last entry", "0a 10 10000000 0a000000 0200 000161 03f2 ff"],
  ["a ziplist's wrong previous size", "0a 10 10000000 0d000000 0200 000161 02f2 ff"],
  ["a ziplist's wrong count", "0a 10 10000000 0d000000 0300 000161 03f2 ff"],
  ["a zipmap's wrong count", "09 07 02 0161 0100 62 ff"],
  ["a node's id that is too short", `13 ${STREAM_2.replace(`10 ${rawId(5)}`, "01 05")} 00`],
  ["an entry's wrong count of parts", `13 ${STREAM_2.replace("0401 ff", "0501 ff")} 00`],
  ["a length without entries", "13 00 01 0600 0000 0000 01 00"],
  ["a group twice", `13 ${STREAM_2} 02 0167 0500 01 00 00 0167 0500 01 00 00`],
  ["a consumer twice", `13 ${STREAM_2} 01 0167 0500 01 00 02 0163 ${TIME} 00 0163 ${TIME} 00`],
  ["a pending entry without a consumer", `13 ${STREAM_2} 01 0167 0500 01 ${PENDING} 00`],
  ["a consumer's entry that is not pending", `13 ${STREAM_2} 01 0167 0500 01 00 01 0163 ${TIME} 01 ${rawId(5)}`],
  ["an intset out of order", "0b 0c 02000000 02000000 0200 0100"],
  ["an intset's wrong width", "0b 0b 03000000 01000000 020000"],
];
