/**
 * Splits an RDB file into its records (docs/formats/rdb-file.md). Values are not decoded: a key's record only says where its
 * value is. Memory use does not depend on the size of the file or of a value. Malformed data throws DamagedFile.
 */

import { RDB_TYPE } from "../../node/base/bytes/rdb-payload.ts";
import { isPauseDue, type Steps } from "../../node/base/steps.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import { NEWEST_VERSIONS } from "../../node/datatypes/dump/rdb-versions.ts";
import { quote } from "../../operator/redis/writer/progress.ts";
import { AOF_REMEDY } from "./append-only.ts";
import { DRAGONFLY_REMEDY, findDragonflyOrigin, SNAPSHOT_PART } from "./dragonfly-files.ts";
import { DamagedFile, damageAt, FileCursor } from "./file-cursor.ts";
import type { ByteSource } from "./input-file.ts";
import { KEYDB_ELEMENT_FIELD, KEYDB_TIME_FIELD, MAX_KEYDB_EXPIRY_BYTES, skipKeyDbExpiries } from "./member-expiries.ts";
import { DRAGONFLY_SNAPSHOT_OPCODES, OPCODE } from "./opcodes.ts";
import {
  type Dialect,
  type Layout,
  layoutOf,
  readModuleName,
  skipItems,
  skipModuleFields,
  skipValue,
  type Templates,
} from "./value-layouts.ts";

export interface KeyRecord {
  readonly kind: "key";
  readonly database: number;
  readonly key: Buffer;
  readonly type: number;
  readonly layout: Layout;
  /**
   * The file offset of the record, including its expiry. The value lies between `valueStart` and `valueEnd`.
   * KeyDB's expiries of its elements lie between `valueEnd` and `end`.
   */
  readonly start: number;
  readonly valueStart: number;
  readonly valueEnd: number;
  readonly end: number;
  /** The size of the value, with its strings unpacked. */
  readonly sizeBytes: number;
  /** The size of KeyDB's expiries, with their strings unpacked. */
  readonly expiryBytes: number;
  /** Milliseconds since 1970. */
  readonly expiresAtMs: number | undefined;
  /** Names data that is attached to the key, and that no target can take. */
  readonly lostPart: string | undefined;
  /** Why the key cannot be imported, if that is known without decoding its value. */
  readonly refusal: string | undefined;
}

export type FileRecord =
  | KeyRecord
  | { readonly kind: "aux"; readonly name: string; readonly value: string }
  | { readonly kind: "library"; readonly code: Buffer }
  | { readonly kind: "moduleData"; readonly name: string }
  /** A record that cannot be imported. `what` describes it for the user. */
  | { readonly kind: "loss"; readonly what: string }
  | { readonly kind: "end" };

export const HEADER_BYTES = 9;
/** The longest key that is read. It is 16 times the longest key that a table accepts. */
const MAX_KEY_BYTES = 1024 * 1024;
const MAX_AUX_BYTES = 256;
const MAX_LIBRARY_BYTES = 64 * 1024 * 1024;
const MAX_TEMPLATES = 1_000_000;
/** The number of auxiliary fields, at the start of a file, that are searched for the product that wrote it. */
const LEADING_AUX_COUNT = 8;
/** The bits of Dragonfly's key flags. A sticky key is never evicted. */
const KEY_FLAG = { sticky: 1, memcached: 2 } as const;
const MEMBER_TYPES: readonly string[] = ["hash", "set", "zset"];
/**
 * How many bytes are read to detect the file's format.
 * That is enough to include the magic string of a tar archive, at offset 257.
 */
const SNIFFED_BYTES = 262;
const unpackWith = (format: string, command: string) => `it is ${format}, so unpack it first with ${command}`;
/** Advice for files in other formats. Each pattern matches the file's first bytes in hex. */
const OTHER_FILES: readonly (readonly [pattern: RegExp, advice: string])[] = [
  [/^1f8b/, unpackWith("compressed with gzip twice", "gunzip")],
  [/^28b52ffd/, unpackWith("compressed with Zstandard", "zstd -d")],
  [/^fd377a58/, unpackWith("compressed with xz", "xz -d")],
  [/^425a68/, unpackWith("compressed with bzip2", "bzip2 -d")],
  [/^04224d18/, unpackWith("compressed with LZ4", "lz4 -d")],
  [/^504b0304/, unpackWith("a ZIP archive", "unzip")],
  [/^.{514}7573746172/, unpackWith("a tar archive", "tar -xf")],
  [/^(2a3\d|2354533a)/, `it is an append-only file of commands. ${AOF_REMEDY}`],
  [/^(6466616f66|4446414f46)/, `it belongs to an append-only file of Dragonfly, so ${DRAGONFLY_REMEDY}`],
  [/^66696c6520/, `it is the manifest of an append-only file, and cannot be read. ${AOF_REMEDY}`],
];

/**
 * Parses the file's header, such as `REDIS0011` or `VALKEY080`.
 * @throws DamagedFile if the file is not an RDB file, or only one part of a snapshot of Dragonfly.
 */
export function readDialect(file: ByteSource): Dialect {
  const head = new FileCursor(file, 0).take(Math.min(SNIFFED_BYTES, file.sizeBytes));
  const text = head.toString("latin1", 0, HEADER_BYTES);
  const [, redis, valkey] = /^(?:REDIS(\d{4})|VALKEY(\d{3}))$/.exec(text) ?? [];
  const version = Number(redis ?? valkey);
  if (version > 0) {
    const aux = readLeadingAux(file);
    const dragonfly = findDragonflyOrigin(aux);
    if (dragonfly !== undefined && aux.has("snapshot-id")) throw new DamagedFile(SNAPSHOT_PART);
    return { isValkey: valkey !== undefined, dragonfly, version };
  }
  if (["REDIS00", "VALKEY0"].some((magic) => text.length < HEADER_BYTES && magic.startsWith(text.slice(0, 7)))) {
    throw new DamagedFile(`is truncated: it ends at offset ${file.sizeBytes}, in its header`);
  }
  const advice = OTHER_FILES.find(([pattern]) => pattern.test(head.toString("hex")))?.[1];
  throw new DamagedFile(`is not an RDB file: ${advice ?? "offset 0 has no header such as REDIS0011 or VALKEY080"}`);
}

function readLeadingAux(file: ByteSource): Map<string, string> {
  const cursor = new FileCursor(file, HEADER_BYTES, SNIFFED_BYTES);
  const aux = new Map<string, string>();
  try {
    for (let left = LEADING_AUX_COUNT; left > 0 && cursor.u8() === OPCODE.aux; left--)
      aux.set(readText(cursor), readText(cursor));
  } catch (error) {
    // `RecordReader` reads these fields again, and reports the damage with its record.
    if (!(error instanceof DamagedFile)) throw error;
  }
  return aux;
}

/** Reads a short string, such as the name of an auxiliary field. Returns an empty string for a longer one. */
function readText(cursor: FileCursor): string {
  return cursor.stringUpTo(MAX_AUX_BYTES)?.toString("latin1") ?? "";
}

export class RecordReader {
  readonly cursor: FileCursor;
  readonly #dialect: Dialect;
  readonly #templates: Templates;
  #database: number;
  /** These four fields describe the record that is being read. A key's expiry and other attributes precede the key in the file. */
  #start = 0;
  #expiresAtMs: number | undefined;
  #lostPart: string | undefined;
  #key: Buffer | undefined;

  /**
   * @param context.database the database that is selected at the cursor's position.
   * @param context.templates the reader adds the hash templates that it finds.
   */
  constructor(cursor: FileCursor, context: { dialect: Dialect; templates: Templates; database: number }) {
    this.cursor = cursor;
    this.#dialect = context.dialect;
    this.#templates = context.templates;
    this.#database = context.database;
  }

  /** Returns the next record. After the `end` record, the cursor is at the checksum. @throws DamagedFile */
  *next(): Steps<FileRecord> {
    // KeyDB puts an auxiliary field between a key's expiry and the key. The key's record still starts with the expiry.
    if (this.#expiresAtMs === undefined && this.#lostPart === undefined) this.#start = this.cursor.offset;
    this.#key = undefined;
    try {
      for (;;) {
        const first = this.cursor.u8();
        const layout = layoutOf(first, this.#dialect);
        if (layout !== undefined) return yield* this.#readKey(first, layout);
        const record = this.#passAttribute(first) ? undefined : yield* this.#readOther(first);
        if (record !== undefined) return record;
        if (isPauseDue()) yield;
      }
    } catch (error) {
      if (!(error instanceof DamagedFile)) throw error;
      if (this.#start === this.cursor.file.sizeBytes) throw new DamagedFile(`${error.message}, before its end mark`);
      const what = this.#key === undefined ? "the record" : `the key ${quote(this.#key)}`;
      throw new DamagedFile(`${error.message}, in ${what} that begins at offset ${this.#start}`);
    }
  }

  *#readKey(type: number, layout: Layout): Steps<KeyRecord> {
    const { cursor } = this;
    const start = this.#start;
    const name = cursor.stringUpTo(MAX_KEY_BYTES);
    const key = name ?? Buffer.from(`(the key at offset ${start})`);
    this.#key = key;
    const { offset: valueStart, growthBytes } = cursor;
    let refusal = yield* skipValue(cursor, layout, this.#templates);
    const { offset: valueEnd, growthBytes: growthAfterValue } = cursor;
    if (layout.kind === "collection" && MEMBER_TYPES.includes(layout.type)) yield* skipKeyDbExpiries(cursor);
    const expiryBytes =
      cursor.offset === valueEnd ? 0 : cursor.offset - valueEnd + cursor.growthBytes - growthAfterValue;
    if (expiryBytes > MAX_KEYDB_EXPIRY_BYTES) refusal = "KeyDB's expiries of its members take more than 128 MiB";
    const record: KeyRecord = {
      kind: "key",
      database: this.#database,
      key,
      type,
      layout,
      start,
      valueStart,
      valueEnd,
      end: cursor.offset,
      sizeBytes: valueEnd - valueStart + growthAfterValue - growthBytes,
      expiryBytes,
      expiresAtMs: this.#expiresAtMs,
      lostPart: this.#lostPart,
      refusal: name === undefined ? "its name is longer than 1 MiB" : refusal,
    };
    this.#expiresAtMs = undefined;
    this.#lostPart = undefined;
    return record;
  }

  /**
   * Handles an opcode that yields no record of its own: an attribute of the next key (such as its expiry), a change of database,
   * or a size hint. Returns false for any other opcode.
   */
  #passAttribute(opcode: number): boolean {
    const { cursor } = this;
    if (opcode === OPCODE.expiryMs) {
      const atMs = Number(cursor.i64());
      this.#expiresAtMs = atMs === -1 ? undefined : atMs;
    } else if (opcode === OPCODE.expirySeconds) this.#expiresAtMs = 1000 * cursor.i32();
    else if (opcode === OPCODE.frequency) cursor.skip(1);
    else if (opcode === OPCODE.idleTime || opcode === OPCODE.ramLru || opcode === OPCODE.slotNumber) cursor.length();
    else if (opcode === OPCODE.databaseSize) cursor.skipLengths(2);
    else if (opcode === OPCODE.slotInfo) cursor.skipLengths(3);
    else if (opcode === OPCODE.database) this.#database = cursor.length();
    else if (opcode === OPCODE.keyFlags && this.#dialect.dragonfly !== undefined) this.#passKeyFlags();
    else return opcode === OPCODE.noEviction && !this.#dialect.isValkey && this.#dialect.version > 14;
    return true;
  }

  *#readOther(opcode: number): Steps<FileRecord | undefined> {
    const { cursor } = this;
    const { isValkey, version } = this.#dialect;
    if (opcode === OPCODE.end) return { kind: "end" };
    if (opcode === OPCODE.aux) return this.#readAux();
    if (opcode === OPCODE.library) {
      const code = cursor.stringUpTo(MAX_LIBRARY_BYTES);
      if (code !== undefined) return { kind: "library", code };
      return { kind: "loss", what: `the function library at offset ${this.#start}: it is larger than 64 MiB` };
    }
    if (opcode === OPCODE.prereleaseLibrary) return this.#readPrereleaseLibrary();
    if (opcode === OPCODE.moduleData) {
      const name = readModuleName(cursor);
      yield* skipModuleFields(cursor);
      return { kind: "moduleData", name };
    }
    if (opcode === OPCODE.keyMetadata && isValkey) return yield* this.#readSlotImport();
    if (opcode === OPCODE.keyMetadata && version >= 13) yield* this.#passKeyMetadata();
    else if (opcode === OPCODE.hashTemplate && !isValkey && version >= 15) yield* this.#readTemplate();
    else throw this.#unknown(opcode);
    return undefined;
  }

  #readAux(): FileRecord {
    const [name, value] = [readText(this.cursor), readText(this.cursor)];
    if (name !== KEYDB_ELEMENT_FIELD && name !== KEYDB_TIME_FIELD) return { kind: "aux", name, value };
    const problem = "it is incomplete, or follows no hash, set or sorted set";
    return { kind: "loss", what: `KeyDB's expiry of a member at offset ${this.#start}: ${problem}` };
  }

  #passKeyFlags(): void {
    const { cursor } = this;
    const flags = cursor.i32();
    if ((flags & ~(KEY_FLAG.sticky | KEY_FLAG.memcached)) !== 0)
      throw damageAt(cursor.offset - 4, "a key has unknown flags");
    if ((flags & KEY_FLAG.memcached) !== 0 && cursor.i32() !== 0) this.#lostPart = "its Memcached flags from Dragonfly";
  }

  /**
   * Skips a function library in the format of the Redis 7.0 release candidates, and reports it as not importable.
   * That format has a name, an engine, an optional description and the code.
   */
  #readPrereleaseLibrary(): FileRecord {
    const { cursor } = this;
    const name = quote(Buffer.from(readText(cursor), "latin1"));
    cursor.skipString();
    if (cursor.length() !== 0) cursor.skipString();
    cursor.skipString();
    return { kind: "loss", what: `function library ${name}: it has the format of a release candidate of Redis 7.0` };
  }

  /**
   * Skips Valkey's record of an unfinished slot migration, which has the migration's name and its slot ranges.
   * Returns a `loss`, because the file may lack some keys of those slots.
   */
  *#readSlotImport(): Steps<FileRecord> {
    const { cursor } = this;
    cursor.skipString();
    let slotCount = 0;
    yield* skipItems(cursor, cursor.length(), () => {
      const first = cursor.length();
      slotCount += cursor.length() - first + 1;
    });
    const what = `the rest of ${countOf(slotCount, "slot")} that the server was still importing when it saved the file`;
    return { kind: "loss", what };
  }

  *#passKeyMetadata(): Steps {
    for (let classesLeft = this.cursor.length(); classesLeft > 0; classesLeft--) {
      this.cursor.skip(4);
      yield* skipModuleFields(this.cursor);
      this.#lostPart = "the metadata that a module has attached to it";
    }
  }

  *#readTemplate(): Steps {
    const { cursor } = this;
    if (this.#templates.size > MAX_TEMPLATES) throw damageAt(cursor.offset, "it has over a million hash templates");
    const id = cursor.length();
    const fieldCount = cursor.length();
    const { offset } = cursor;
    if ((this.#templates.get(id)?.offset ?? offset) !== offset)
      throw damageAt(offset, "two hash templates have one id");
    this.#templates.set(id, { offset, fieldCount });
    yield* skipItems(cursor, fieldCount, () => cursor.skipString());
  }

  #unknown(type: number): DamagedFile {
    const { isValkey, dragonfly, version } = this.#dialect;
    const offset = this.cursor.offset - 1;
    if (dragonfly !== undefined && DRAGONFLY_SNAPSHOT_OPCODES.includes(type)) {
      const what = `the opcode ${type} of a .dfs snapshot of Dragonfly at offset ${offset}`;
      return new DamagedFile(`has ${what} (${DRAGONFLY_REMEDY})`);
    }
    // Dragonfly adds types without raising the RDB version.
    if (dragonfly === "certain") {
      return new DamagedFile(
        `has the unknown type ${type} at offset ${offset} (import from its running server instead)`,
      );
    }
    if (type === RDB_TYPE.oldModule && version === 8) {
      return new DamagedFile(`cannot be read past offset ${offset}: only its module knows where this value ends`);
    }
    // In a known RDB version, an unknown type means that the file is damaged. In a newer version, it may be a new type.
    // The records before it were still read correctly, because existing types never change their layout.
    if (version <= NEWEST_VERSIONS[isValkey ? "valkey" : "redis"])
      return damageAt(offset, `no record has the type ${type}`);
    const remedy = "import from its running server instead";
    return new DamagedFile(`has the type ${type} of the newer RDB version ${version} at offset ${offset} (${remedy})`);
  }
}
