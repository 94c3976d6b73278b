/**
 * The value types of an RDB file, and how to skip each without decoding it (docs/formats/rdb-file.md).
 * Values have no length prefix. So to find the next record, the reader must know the layout even of types that it cannot import.
 */

import { present } from "../../node/base/assert.ts";
import { RDB_TYPE } from "../../node/base/bytes/rdb-payload.ts";
import { isPauseDue, type Steps } from "../../node/base/steps.ts";
import { COLLECTION_ENCODINGS, counted, type Walk } from "../../node/datatypes/dump/rdb-elements.ts";
import { decodeModuleId } from "../../node/datatypes/dump/rdb-modules.ts";
import { RAW_ID_BYTES, STREAM_VERSIONS } from "../../node/datatypes/dump/rdb-stream-reader.ts";
import { MAX_DOCUMENT_BYTES } from "../../node/datatypes/json/limits.ts";
import { BLOOM_TYPE_NAME, JSON_TYPE_NAME } from "../../node/meta/module-types.ts";
import { DOCUMENT_TOO_LARGE, isDocumentId } from "../../operator/redis/writer/documents.ts";
import type { ValueType } from "../../operator/redis/writer/values.ts";
import type { DragonflyOrigin } from "./dragonfly-files.ts";
import { damageAt, type FileCursor } from "./file-cursor.ts";
import { readDragonflyExpiry } from "./member-expiries.ts";

/** The product and the RDB version from the file's header and its first auxiliary fields. */
export interface Dialect {
  readonly isValkey: boolean;
  readonly dragonfly: DragonflyOrigin | undefined;
  readonly version: number;
}

/** A hash template is a list of field names that several hashes share. This maps each template's id to its location in the file. */
export type Templates = Map<number, { readonly offset: number; readonly fieldCount: number }>;

export interface CollectionLayout {
  readonly kind: "collection";
  readonly type: ValueType;
  /** Set if this RDB type has no decoder of its own. It names a similar type whose decoder is used instead. */
  readonly decodeAs?: number;
  /** The decoder of a type whose number means something else to RESTORE. */
  readonly walk?: Walk;
  /** Whether the value begins with the earliest expiry time of its fields. */
  readonly hasTime?: boolean;
  /**
   * Moves the cursor past one item. It is set for encodings that store a count and then the items.
   * It is absent for encodings that pack the whole value into one string, such as a listpack.
   */
  readonly skipItem?: (cursor: FileCursor) => void;
}

/** Redis 8.10's template encoding of a hash. The field names are stored as one list, the template, and the values as another. */
export interface TemplateLayout {
  readonly kind: "template";
  readonly type: "hash";
  /** Whether the values are in a listpack, after the template's id. */
  readonly isPacked: boolean;
  /** True if the value begins with its own field names. Otherwise it refers to a template elsewhere in the file. */
  readonly hasNames: boolean;
}

export type Layout =
  | CollectionLayout
  | TemplateLayout
  | { readonly kind: "string"; readonly type: "string" }
  | { readonly kind: "stream"; readonly type: "stream"; readonly version: number }
  /** A module's value. `skipValue` refuses it unless it is a JSON document. */
  | { readonly kind: "module"; readonly type: "document" }
  /** A JSON document of Dragonfly, which is just its text. */
  | { readonly kind: "json"; readonly type: "document" }
  /** An unsupported type. `skip` moves past the value, and returns the reason why it is not imported. */
  | { readonly kind: "foreign"; readonly skip: (cursor: FileCursor) => Steps<string> };

export const TIME_BYTES = 8;
/**
 * A sorted set's score can be stored as a length byte and a text.
 * The lengths 253 to 255 mean NaN or an infinity, and have no text.
 */
const SCORE_WITHOUT_TEXT = 253;
const MODULE_STRING_TAG = 5;
/** The module type name that Valkey uses for Bloom filters. */
const VALKEY_BLOOM_TYPE_NAME = "bloomfltr";

/** A field to skip: an RDB string, an RDB length, or a fixed number of bytes. */
type Field = "string" | "length" | number;

function skipper(...fields: readonly Field[]): (cursor: FileCursor) => void {
  return (cursor) => {
    for (const field of fields) {
      if (field === "string") cursor.skipString();
      else if (field === "length") cursor.length();
      else cursor.skip(field);
    }
  };
}

const skipString = skipper("string");
const skipPair = skipper("string", "string");
const skipId = skipper(RAW_ID_BYTES);
const skipFieldBeforeTime = skipper("string", "string", TIME_BYTES);
const skipFieldBehindExpiry = skipper("length", "string", "string");

function skipScoredByText(cursor: FileCursor): void {
  cursor.skipString();
  const size = cursor.u8();
  if (size < SCORE_WITHOUT_TEXT) cursor.skip(size);
}

export function* skipItems(cursor: FileCursor, count: number, skipItem: (cursor: FileCursor) => unknown): Steps {
  for (let left = count; left > 0; left--) {
    skipItem(cursor);
    if (isPauseDue()) yield;
  }
}

function collection(type: ValueType, rest: Partial<CollectionLayout> = {}): Layout {
  return { kind: "collection", type, ...rest };
}

function foreign(what: string, skip: (cursor: FileCursor) => Steps): Layout {
  return {
    kind: "foreign",
    *skip(cursor) {
      yield* skip(cursor);
      return `${what} not supported`;
    },
  };
}

const COMMON: Readonly<Record<number, Layout>> = {
  [RDB_TYPE.string]: { kind: "string", type: "string" },
  [RDB_TYPE.list]: collection("list", { skipItem: skipString }),
  [RDB_TYPE.listZiplist]: collection("list"),
  [RDB_TYPE.quicklist1]: collection("list", { skipItem: skipString }),
  [RDB_TYPE.quicklist2]: collection("list", { skipItem: skipper("length", "string") }),
  [RDB_TYPE.set]: collection("set", { skipItem: skipString }),
  [RDB_TYPE.intset]: collection("set"),
  [RDB_TYPE.setListpack]: collection("set"),
  [RDB_TYPE.zsetWithTexts]: collection("zset", { skipItem: skipScoredByText }),
  [RDB_TYPE.zset]: collection("zset", { skipItem: skipper("string", 8) }),
  [RDB_TYPE.zsetZiplist]: collection("zset"),
  [RDB_TYPE.zsetListpack]: collection("zset"),
  [RDB_TYPE.hash]: collection("hash", { skipItem: skipPair }),
  [RDB_TYPE.hashZipmap]: collection("hash"),
  [RDB_TYPE.hashZiplist]: collection("hash"),
  [RDB_TYPE.hashListpack]: collection("hash"),
  [RDB_TYPE.module]: { kind: "module", type: "document" },
};

const OF_REDIS: Readonly<Record<number, Layout>> = {
  // The release candidates of Redis 7.4 wrote the types 22 and 23.
  22: collection("hash", { decodeAs: RDB_TYPE.hashWithExpiries, skipItem: skipFieldBehindExpiry }),
  23: collection("hash", { decodeAs: RDB_TYPE.hashListpackWithExpiries }),
  [RDB_TYPE.hashWithExpiries]: collection("hash", { hasTime: true, skipItem: skipFieldBehindExpiry }),
  [RDB_TYPE.hashListpackWithExpiries]: collection("hash", { hasTime: true }),
  28: foreign("the type 'array' is", skipArray),
  [RDB_TYPE.templateHashListpack]: { kind: "template", type: "hash", isPacked: true, hasNames: true },
  30: { kind: "template", type: "hash", isPacked: true, hasNames: false },
  [RDB_TYPE.templateHash]: { kind: "template", type: "hash", isPacked: false, hasNames: true },
  32: { kind: "template", type: "hash", isPacked: false, hasNames: false },
  33: foreign("roaring bitmaps are", (cursor) => skipItems(cursor, 1, skipper("length", "string"))),
  34: foreign("expiries of set members are", (cursor) => skipItems(cursor, 1, skipper(TIME_BYTES, "string"))),
  35: foreign("expiries of set members are", (cursor) => {
    cursor.skip(TIME_BYTES);
    return skipItems(cursor, cursor.length(), skipper("length", "string"));
  }),
  36: foreign("rate limiters are", (cursor) => skipItems(cursor, 1, skipper("length"))),
};

const OF_VALKEY: Readonly<Record<number, Layout>> = {
  [RDB_TYPE.valkeyHashWithExpiries]: collection("hash", { skipItem: skipFieldBeforeTime }),
  23: foreign("path hashes are", skipPathHash),
};

const DRAGONFLY_JSON: Layout = { kind: "json", type: "document" };

const OF_DRAGONFLY: Readonly<Record<number, Layout>> = {
  [RDB_TYPE.valkeyHashWithExpiries]: collection("hash", {
    skipItem: skipFieldBeforeTime,
    walk: present(COLLECTION_ENCODINGS[RDB_TYPE.valkeyHashWithExpiries], "a decoder for Valkey's hash").walk,
  }),
  30: DRAGONFLY_JSON,
  31: collection("hash", {
    skipItem: skipper("string", "string", "string"),
    walk: counted((reader, element) => {
      reader.string(element.name);
      reader.string(element.value);
      readDragonflyExpiry(reader, element);
    }),
  }),
  32: collection("set", {
    skipItem: skipPair,
    walk: counted((reader, element) => {
      reader.string(element.name);
      readDragonflyExpiry(reader, element);
    }),
  }),
  33: foreign("Dragonfly's Bloom filters are", (cursor) =>
    skipBloomFilter(cursor, () => skipItems(cursor, 1, skipString)),
  ),
  34: foreign("Dragonfly's Bloom filters are", (cursor) => skipBloomFilter(cursor, () => skipChunks(cursor))),
  35: foreign("Dragonfly's count-min sketches are", (cursor) => {
    const counterCount = cursor.length() * cursor.length();
    return skipItems(cursor, 1, skipper("length", 8 * counterCount));
  }),
  36: foreign("Dragonfly's top-k lists are", skipTopK),
  37: foreign("Dragonfly's cuckoo filters are", skipCuckooFilter),
};

const KEYDB_CRON_TYPE = 64;
const KEYDB_CRON_JOB = foreign("KeyDB's cron jobs are", skipCronJob);
/** KeyDB writes the RDB version of Redis 6, and nothing else in its header sets it apart. */
const KEYDB_VERSION = 9;

/**
 * Returns the layout of values with this RDB type byte.
 * Returns undefined if the file's product has no such type.
 */
export function layoutOf(type: number, { isValkey, dragonfly, version }: Dialect): Layout | undefined {
  if (type > RDB_TYPE.stream3) {
    if (isValkey) return OF_VALKEY[type];
    if (dragonfly !== undefined) return OF_DRAGONFLY[type];
    if (type === KEYDB_CRON_TYPE && version === KEYDB_VERSION) return KEYDB_CRON_JOB;
  }
  // Until July 2023, Dragonfly gave JSON documents the number that Redis 7.2 then took for sets.
  if (type === RDB_TYPE.setListpack && dragonfly === "possible") return DRAGONFLY_JSON;
  const streamVersion = STREAM_VERSIONS[type];
  if (streamVersion !== undefined) return { kind: "stream", type: "stream", version: streamVersion };
  // In RDB version 15, type 33 is a rate limiter. Later versions use 33 for bitmaps, and 36 for rate limiters.
  return COMMON[type] ?? OF_REDIS[type === 33 && version === 15 ? 36 : type];
}

/** Moves the cursor past a value. Returns the reason why it cannot be imported, if that is known without decoding it. */
export function* skipValue(cursor: FileCursor, layout: Layout, templates: Templates): Steps<string | undefined> {
  if (layout.kind === "foreign") return yield* layout.skip(cursor);
  if (layout.kind === "module") return yield* skipModuleValue(cursor);
  if (layout.kind === "json") return cursor.skipString() > MAX_DOCUMENT_BYTES ? DOCUMENT_TOO_LARGE : undefined;
  if (layout.kind === "string") cursor.skipString();
  else if (layout.kind === "stream") yield* skipStream(cursor, layout.version);
  else if (layout.kind === "template") yield* skipTemplateHash(cursor, layout, templates);
  else {
    if (layout.hasTime) cursor.skip(TIME_BYTES);
    yield* skipItems(cursor, layout.skipItem ? cursor.length() : 1, layout.skipItem ?? skipString);
  }
  return undefined;
}

function* skipStream(cursor: FileCursor, version: number): Steps {
  yield* skipItems(cursor, cursor.length(), skipPair);
  cursor.skipLengths(version === 1 ? 3 : 8);
  for (let groupsLeft = cursor.length(); groupsLeft > 0; groupsLeft--) {
    cursor.skipString();
    cursor.skipLengths(version === 1 ? 2 : 3);
    yield* skipItems(cursor, cursor.length(), skipper(RAW_ID_BYTES, TIME_BYTES, "length"));
    yield* skipItems(cursor, cursor.length(), () => {
      cursor.skipString();
      cursor.skip((version >= 3 ? 2 : 1) * TIME_BYTES);
      cursor.skip(cursor.length() * RAW_ID_BYTES);
    });
    if (version >= 5) yield* skipItems(cursor, cursor.length(), skipId);
    if (isPauseDue()) yield;
  }
  if (version < 4) return;
  cursor.skipLengths(2);
  for (let producersLeft = cursor.length(); producersLeft > 0; producersLeft--) {
    cursor.skipString();
    yield* skipItems(cursor, cursor.length(), skipper("string", "length", "length"));
    if (isPauseDue()) yield;
  }
  cursor.skipLengths(2);
}

function* skipTemplateHash(cursor: FileCursor, layout: TemplateLayout, templates: Templates): Steps {
  const start = cursor.offset;
  let fieldCount: number | undefined;
  if (!layout.hasNames) fieldCount = layout.isPacked ? 0 : templates.get(cursor.length())?.fieldCount;
  else if (cursor.length() === 0) fieldCount = countPackedNames(cursor);
  else {
    fieldCount = cursor.length();
    yield* skipItems(cursor, fieldCount, skipString);
  }
  if (fieldCount === undefined) throw damageAt(start, "a hash has no template");
  yield* skipItems(cursor, layout.isPacked ? 1 : fieldCount, skipString);
}

/** Returns the number of field names, from the header of their listpack. */
function countPackedNames(cursor: FileCursor): number | undefined {
  const pack = cursor.stringUpTo(64 * 1024 * 1024);
  return pack !== undefined && pack.length > 6 ? pack.readUInt16LE(4) : undefined;
}

function* skipArray(cursor: FileCursor): Steps {
  const count = cursor.length();
  if (cursor.length() === 1) cursor.length();
  yield* skipItems(cursor, count, () => {
    cursor.length();
    const tag = cursor.length();
    if (tag > 3) throw damageAt(cursor.offset - 1, "an element of an array has an unknown type");
    if (tag === 1 || tag === 2) cursor.skip(8);
    else cursor.skipString();
  });
}

function* skipPathHash(cursor: FileCursor): Steps {
  for (let pathsLeft = cursor.length(); pathsLeft > 0; pathsLeft--) {
    cursor.skipString();
    yield* skipItems(cursor, cursor.length(), skipPair);
    if (isPauseDue()) yield;
  }
}

function* skipCronJob(cursor: FileCursor): Steps {
  cursor.skipString();
  cursor.skip(2 * TIME_BYTES);
  yield* skipItems(cursor, cursor.length(), skipString);
  yield* skipItems(cursor, cursor.length(), skipString);
}

/** Skips a Bloom filter of Dragonfly. @param skipBits skips the bits of one of its subfilters. */
function* skipBloomFilter(cursor: FileCursor, skipBits: () => Steps): Steps {
  skipper("length", 8, 8, "length", "length", "length")(cursor);
  for (let filtersLeft = cursor.length(); filtersLeft > 0; filtersLeft--) {
    cursor.length();
    yield* skipBits();
  }
}

function* skipCuckooFilter(cursor: FileCursor): Steps {
  cursor.skipLengths(6);
  for (let filtersLeft = cursor.length(); filtersLeft > 0; filtersLeft--) {
    yield* skipChunks(cursor);
    if (isPauseDue()) yield;
  }
}

/** Skips a total size, and then chunks that add up to it. Each chunk is a length and that many raw bytes. */
function* skipChunks(cursor: FileCursor): Steps {
  for (let leftBytes = cursor.length(); leftBytes > 0;) {
    const sizeBytes = cursor.length();
    if (sizeBytes === 0 || sizeBytes > leftBytes) throw damageAt(cursor.offset, "a chunk of a filter has a wrong size");
    cursor.skip(sizeBytes);
    leftBytes -= sizeBytes;
    if (isPauseDue()) yield;
  }
}

function* skipTopK(cursor: FileCursor): Steps {
  cursor.skipLengths(4);
  cursor.skip(8);
  yield* skipItems(cursor, cursor.length(), skipper("string", "length"));
  cursor.skip(cursor.length());
}

/** Skips a module's value. Returns the reason why it cannot be imported, or undefined for an importable JSON document. */
function* skipModuleValue(cursor: FileCursor): Steps<string | undefined> {
  const { name, version } = decodeModuleId(cursor.exact());
  const start = cursor.offset;
  if (isDocumentId({ name, version })) {
    const sizeBytes = cursor.length() === MODULE_STRING_TAG ? cursor.skipString() : undefined;
    if (sizeBytes !== undefined && cursor.length() === 0) {
      return sizeBytes > MAX_DOCUMENT_BYTES ? DOCUMENT_TOO_LARGE : undefined;
    }
    cursor.offset = start;
    yield* skipModuleFields(cursor);
    return `its value at offset ${start} is damaged`;
  }
  yield* skipModuleFields(cursor);
  if (name === JSON_TYPE_NAME) {
    return `the JSON document has encoding version ${version}, and only 3 can be read: import it from a running server`;
  }
  if (name === BLOOM_TYPE_NAME || name === VALKEY_BLOOM_TYPE_NAME) {
    return "a Bloom filter has a layout that only the server that saved it reads";
  }
  return `the type '${name}' of a module is not supported`;
}

export function readModuleName(cursor: FileCursor): string {
  return decodeModuleId(cursor.exact()).name;
}

/**
 * A module saves its data as tagged fields. These functions skip a field with tag 1 to 5: signed integer, unsigned integer,
 * float, double and string.
 */
const MODULE_FIELDS = [skipper("length"), skipper("length"), skipper(4), skipper(8), skipString];

/** Skips a module's data, which is a sequence of tagged fields that ends with the tag 0. */
export function* skipModuleFields(cursor: FileCursor): Steps {
  for (let tag = cursor.length(); tag !== 0; tag = cursor.length()) {
    const skipField = MODULE_FIELDS[tag - 1];
    if (skipField === undefined) throw damageAt(cursor.offset - 1, "a field of a module has an unknown type");
    skipField(cursor);
    if (isPauseDue()) yield;
  }
}
