/**
 * Test values just below and just above every size limit between storage formats (docs/formats/inline-collections.md),
 * with edits that keep their sizes. A collection is a sliding window over numbered elements: each edit adds the next
 * element and removes the oldest.
 */

import type { Words } from "../support/clients/resp-client.ts";
import { FAR } from "./sample-data.ts";

interface Collection {
  /** The bytes that an element takes in an inline collection, in addition to its text and the text's length prefix. */
  readonly overheadBytes: number;
  add(key: string, texts: readonly string[]): Words[];
  remove(key: string, text: string): Words;
}

const FIELD_BYTES = 6;
const fieldOf = (text: string): string => text.slice(0, FIELD_BYTES);

const HASH: Collection = {
  overheadBytes: 1 + FIELD_BYTES,
  add: (key, texts) => [["HSET", key, ...texts.flatMap((text) => [fieldOf(text), text])]],
  remove: (key, text) => ["HDEL", key, fieldOf(text)],
};

const COLLECTIONS: Readonly<Record<string, Collection>> = {
  hash: HASH,
  "expiring-hash": {
    ...HASH,
    overheadBytes: HASH.overheadBytes + 6,
    add: (key, texts) => [
      ...HASH.add(key, texts),
      ["HEXPIREAT", key, FAR, "FIELDS", texts.length, ...texts.map(fieldOf)],
    ],
  },
  set: { overheadBytes: 0, add: (key, texts) => [["SADD", key, ...texts]], remove: (key, text) => ["SREM", key, text] },
  zset: {
    overheadBytes: 8,
    add: (key, texts) => [["ZADD", key, ...texts.flatMap((text) => [Number(fieldOf(text)) % 7, text])]],
    remove: (key, text) => ["ZREM", key, text],
  },
  list: { overheadBytes: 0, add: (key, texts) => [["RPUSH", key, ...texts]], remove: (key) => ["LPOP", key] },
};

const COUNTS = [1, 160, 161, 224, 225, 256, 257];
/**
 * The payload sizes to test. A payload of 2,047 bytes or more makes a long record. The limits for converting a tree back to a
 * record apply to the tree's size, which is a little larger than the payload.
 */
const BYTES = [2046, 2047, 2048, 2049, 11_000, 11_265, 14_000, 14_337, 16_384, 16_385];
/**
 * The element count of the collections that are sized by BYTES. Each element is then long enough for a two-byte length prefix.
 */
const FEW = 8;
/**
 * The size of the values that test write buffers. A tree gets write buffers once it reaches 4 MiB, provided that its leaves
 * average at least 8 elements and each command writes only a few.
 */
const LARGE = { count: 22_000, textBytes: 220 };
const BATCH = 50;

/**
 * How a collection is edited. `rising` adds an element before it removes one, so it briefly grows. `falling` does the reverse.
 */
type Editing = "unedited" | "rising" | "falling";

export interface SizedValue {
  readonly creation: readonly Words[];
  nextEdit(): Words[];
}

/** `lengths` has the length of each element's text. */
function createCollection(
  key: string,
  { type, editing }: { type: Collection; editing: Editing },
  lengths: readonly number[],
): SizedValue {
  const textOf = (i: number): string =>
    `${i}`.padStart(FIELD_BYTES, "0").padEnd(lengths[i % lengths.length] as number, `.${i}`);
  const texts = lengths.map((_, i) => textOf(i));
  const creation: Words[] = [];
  while (texts.length > 0) creation.push(...type.add(key, texts.splice(0, BATCH)));
  let oldest = 0;
  return {
    creation,
    nextEdit() {
      const additions = type.add(key, [textOf(oldest + lengths.length)]);
      const removal = type.remove(key, textOf(oldest++));
      return { unedited: [], rising: [...additions, removal], falling: [removal, ...additions] }[editing];
    },
  };
}

/** Creates a string value. Each edit overwrites a few bytes and toggles the expiry, which changes the record header's length. */
function createString(key: string, editing: Editing, sizeBytes: number): SizedValue {
  let round = editing === "rising" ? 0 : 1;
  return {
    creation: [["SET", key, "".padEnd(sizeBytes, key)]],
    nextEdit() {
      if (editing === "unedited") return [];
      return [
        ["SETRANGE", key, 20 * ++round, `edit ${round}`],
        round % 2 === 0 ? ["PERSIST", key] : ["EXPIREAT", key, FAR],
      ];
    },
  };
}

function lengthsFor(payloadBytes: number, { overheadBytes }: Collection): number[] {
  const textBytes = payloadBytes - 1 - FEW * (2 + overheadBytes);
  return Array.from({ length: FEW }, (_, i) => Math.floor((textBytes + i) / FEW));
}

/** The keys have names such as `PREFIX rising hash 256 elements` and `PREFIX unedited string 2048 bytes`. */
export function valuesAtLimits(prefix: string): SizedValue[] {
  return (["unedited", "rising", "falling"] as const).flatMap((editing) => [
    ...BYTES.map((bytes) => createString(`${prefix} ${editing} string ${bytes} bytes`, editing, bytes)),
    ...Object.entries(COLLECTIONS).flatMap(([name, type]) => {
      const create = (size: string, lengths: readonly number[]): SizedValue =>
        createCollection(`${prefix} ${editing} ${name} ${size}`, { type, editing }, lengths);
      return [
        ...COUNTS.map((count) => create(`${count} elements`, Array(count).fill(20))),
        ...BYTES.map((bytes) => create(`${bytes} bytes`, lengthsFor(bytes, type))),
      ];
    }),
  ]);
}

export function largeValues(): SizedValue[] {
  return Object.entries(COLLECTIONS)
    .filter(([name]) => name !== "expiring-hash")
    .map(([name, type]) =>
      createCollection(`large ${name}`, { type, editing: "rising" }, Array(LARGE.count).fill(LARGE.textBytes)),
    );
}
