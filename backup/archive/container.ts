/**
 * Encodes and decodes the envelopes of the archive's binary objects and JSON documents (docs/formats/archive.md).
 * Both kinds record their format, their feature level and a SHA-256.
 * A binary object's header can be verified and used without its body.
 * Decoding throws `ArchiveDamaged` for corrupt data, and `ArchiveTooNew` for data that needs a later release.
 *
 * Grammar: "PIKA" · kind u8 · format u8 · level u16 · compression u8 · section · section · SHA-256 of all that · header · body
 *          section = stored size u64 · plain size u64 · SHA-256 of the stored bytes
 */

import { hash } from "node:crypto";
import { promisify } from "node:util";
import { constants, zstdCompress, zstdDecompress } from "node:zlib";
import { type ZodType, z } from "zod";
import { ByteReader } from "../../node/base/bytes/byte-reader.ts";
import { ByteWriter } from "../../node/base/bytes/byte-writer.ts";
import { decodeJson, decodeWith } from "../../node/base/decode.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import { MAX_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import { fixedBytes, record, U8, U16, U64, type ValueOf } from "../../node/wire/layout.ts";

const MAGIC = Buffer.from("PIKA");
const FORMAT = 1;
const ZSTD = 1;
const KINDS = { log: 1, part: 2 } as const;
const SHA256_BYTES = 32;
/** The Zstandard compression level. At level 1, one core compresses as fast as a disk delivers the data. */
const ZSTD_LEVEL = 1;
const MIN_CHUNK_BYTES = 64;
/**
 * The size limit for a decompressed header or body.
 * It leaves room for the largest log entry, without overflowing zlib's 32-bit counters.
 */
const MAX_SECTION_BYTES = 2 ** 32 - 2 ** 26;

const SECTION = record({ storedBytes: U64, plainBytes: U64, sha256: fixedBytes(SHA256_BYTES) });
const PREFIX = record({
  magic: fixedBytes(MAGIC.length),
  kind: U8,
  format: U8,
  level: U16,
  compression: U8,
  header: SECTION,
  body: SECTION,
});
const PREFIX_BYTES = PREFIX.leastBytes + SHA256_BYTES;

export type ContainerKind = keyof typeof KINDS;

/** The downloaded bytes of an object, or of just its beginning. `key` is used in error messages. */
export interface StoredObject {
  readonly key: string;
  readonly bytes: Buffer;
}

export function damagedObject(key: string, problem: string): OperatingError {
  const remedy = "run 'pika backup verify' to see which moments can still be restored";
  return new OperatingError("ArchiveDamaged", `the archive's object ${key} is damaged: ${problem}; ${remedy}`, {
    data: { key, problem },
  });
}

function assertKnown(key: string, { format, level }: { readonly format: number; readonly level: number }): void {
  if (format <= FORMAT && level <= MAX_FEATURE_LEVEL) return;
  const found = `the archive's object ${key} has format ${format} and feature level ${level}`;
  throw new OperatingError("ArchiveTooNew", `${found}; use the release of pika that wrote it, or a later one`, {
    data: { key },
  });
}

/** Hashes synchronously. WebCrypto would use the thread pool, but copying the input for it costs more than the hash. */
function sha256(bytes: Buffer): Buffer {
  return hash("sha256", bytes, "buffer");
}

async function packSection(plain: Buffer): Promise<{ stored: Buffer; section: ValueOf<typeof SECTION> }> {
  const stored = await promisify(zstdCompress)(plain, {
    // Make the output fit into one chunk, so that compression is a single job for the thread pool.
    chunkSize: plain.length + (plain.length >> 7) + 1024,
    params: { [constants.ZSTD_c_compressionLevel]: ZSTD_LEVEL },
  });
  return { stored, section: { storedBytes: stored.length, plainBytes: plain.length, sha256: sha256(stored) } };
}

/** @param level the feature level that a reader must know. */
export async function packContainer(
  kind: ContainerKind,
  { header, body }: { readonly header: Buffer; readonly body: Buffer },
  level: number = MAX_FEATURE_LEVEL,
): Promise<Buffer> {
  const [first, second] = await Promise.all([packSection(header), packSection(body)]);
  const out = new ByteWriter(PREFIX_BYTES);
  const fixed = { magic: MAGIC, kind: KINDS[kind], format: FORMAT, level, compression: ZSTD };
  PREFIX.write(out, { ...fixed, header: first.section, body: second.section });
  const prefix = out.written();
  return Buffer.concat([prefix, sha256(prefix), first.stored, second.stored]);
}

function readPrefix(kind: ContainerKind, { key, bytes }: StoredObject): ValueOf<typeof PREFIX> {
  if (bytes.length < PREFIX_BYTES) throw damagedObject(key, `it has only ${bytes.length} bytes`);
  const stored = bytes.subarray(0, PREFIX.leastBytes);
  const prefix = PREFIX.read(new ByteReader((problem) => damagedObject(key, problem), stored));
  if (!prefix.magic.equals(MAGIC)) throw damagedObject(key, "it is not an object of a Pika archive");
  if (!sha256(stored).equals(bytes.subarray(stored.length, PREFIX_BYTES))) {
    throw damagedObject(key, "the checksum of its first bytes is wrong");
  }
  assertKnown(key, prefix);
  if (prefix.kind !== KINDS[kind] || prefix.compression !== ZSTD) throw damagedObject(key, `it is no ${kind} object`);
  return prefix;
}

/** Returns how many of the object's first bytes `unpackHeader` needs. `object` must contain at least the first 137 bytes. */
export function headerEndOf(kind: ContainerKind, object: StoredObject): number {
  return PREFIX_BYTES + readPrefix(kind, object).header.storedBytes;
}

async function unpackSection({ key, bytes }: StoredObject, section: ValueOf<typeof SECTION>): Promise<Buffer> {
  if (bytes.length !== section.storedBytes) {
    throw damagedObject(key, `a section has ${bytes.length} bytes instead of ${section.storedBytes}`);
  }
  if (!sha256(bytes).equals(section.sha256)) throw damagedObject(key, "its checksum is wrong");
  const { plainBytes } = section;
  if (plainBytes > MAX_SECTION_BYTES) throw damagedObject(key, `a section claims to have ${plainBytes} bytes`);
  const limit = Math.max(plainBytes + 1, MIN_CHUNK_BYTES);
  const plain = await promisify(zstdDecompress)(bytes, { chunkSize: limit, maxOutputLength: limit }).catch((error) => {
    throw damagedObject(key, `it cannot be decompressed (${messageOf(error)})`);
  });
  if (plain.length !== plainBytes)
    throw damagedObject(key, `a section has ${plain.length} bytes instead of ${plainBytes}`);
  return plain;
}

export async function unpackHeader(kind: ContainerKind, object: StoredObject): Promise<Buffer> {
  const { header } = readPrefix(kind, object);
  const bytes = object.bytes.subarray(PREFIX_BYTES, PREFIX_BYTES + header.storedBytes);
  return unpackSection({ key: object.key, bytes }, header);
}

export async function unpackBody(kind: ContainerKind, object: StoredObject): Promise<Buffer> {
  const { header, body } = readPrefix(kind, object);
  return unpackSection({ key: object.key, bytes: object.bytes.subarray(PREFIX_BYTES + header.storedBytes) }, body);
}

const documentSchema = z.object({ format: z.int(), level: z.int(), sha256: z.string(), content: z.unknown() });

function digestOfJson(content: unknown): string {
  return hash("sha256", JSON.stringify(content) ?? "");
}

/** @param level the feature level that a reader must know. */
export function packDocument(content: object, level: number = MAX_FEATURE_LEVEL): Buffer {
  const document = { format: FORMAT, level, sha256: digestOfJson(content), content };
  return Buffer.from(`${JSON.stringify(document)}\n`);
}

export function unpackDocument<T>(schema: ZodType<T>, object: StoredObject): T {
  return unpackWithLevel(schema, object).content;
}

/** Like `unpackDocument`, but also returns the feature level at which the document was written. */
export function unpackWithLevel<T>(schema: ZodType<T>, { key, bytes }: StoredObject): { content: T; level: number } {
  const document = decodeJson(documentSchema, bytes.toString());
  if (!document.ok) throw damagedObject(key, `${document.path || "it"} ${document.message}`);
  assertKnown(key, document.value);
  if (digestOfJson(document.value.content) !== document.value.sha256) throw damagedObject(key, "its checksum is wrong");
  const content = decodeWith(schema, document.value.content);
  if (!content.ok) throw damagedObject(key, `${content.path || "it"} ${content.message}`);
  return { content: content.value, level: document.value.level };
}
