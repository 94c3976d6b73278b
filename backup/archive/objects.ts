/**
 * What the archive's objects contain (docs/formats/archive.md): three JSON documents, log objects and the parts of base
 * copies. container.ts wraps them, and names.ts has their keys. Every decoder throws `ArchiveDamaged` for bad bytes.
 */

import { z } from "zod";
import { ByteReader } from "../../node/base/bytes/byte-reader.ts";
import { ByteWriter } from "../../node/base/bytes/byte-writer.ts";
import { codeOf, messageOf } from "../../node/base/errors.ts";
import { backupNameSchema } from "../../node/meta/api/backup-api.ts";
import { MAX_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import {
  anySlotCountSchema,
  clusterIdSchema,
  consistencySchema,
  countSchema,
  firstKeysSchema,
  MAX_TABLES,
  replicaCountSchema,
  tableIdSchema,
  tableNameSchema,
} from "../../node/meta/schemas.ts";
import { INTERNAL_DATABASE } from "../../node/meta/tables/databases.ts";
import { findFirstKeysFault } from "../../node/meta/tables/split-keys.ts";
import { MAX_USERS_OF_TABLE, USER_NAME_PATTERN } from "../../node/meta/tables/table-users.ts";
import { type Layout, list, record, U16, U32, U64, type ValueOf } from "../../node/wire/layout.ts";
import { POSITION } from "../../node/wire/replication/binlog-sync.ts";
import type { SnapshotEntry } from "../../node/wire/replication/snapshot.ts";
import { damagedObject, packContainer, type StoredObject, unpackBody, unpackHeader } from "./container.ts";

/** The key ranges of a Range table, valid from `fromMs` on. `firstKeys` has each slot's first key in base64, by slot number. */
const boundsSchema = z.object({ fromMs: countSchema, firstKeys: firstKeysSchema });

const tableFieldsSchema = z.object({
  clusterId: clusterIdSchema,
  id: tableIdSchema,
  name: tableNameSchema,
  slots: anySlotCountSchema,
  hashSeed: z.string().regex(/^[0-9a-f]{16}$/),
  replicas: replicaCountSchema,
  consistency: consistencySchema,
  /** Present if the table is synchronous. */
  replication: z.literal("Synchronous").optional(),
  leaders: z.enum(["Spread", "Together"]),
  distribution: z.enum(["Hash", "Range"]).default("Hash"),
  orderedKeys: z.boolean().default(false),
  /**
   * The history of the table's ranges, oldest first. Present if and only if this is a Range table.
   * Ranges do not change yet, so there is one element, from time 0.
   */
  bounds: z.array(boundsSchema).min(1).optional(),
  /**
   * The names of the users created by ACL SETUSER. A restore does not recreate them, but lists them.
   * Release 0.3.0 omits this field.
   */
  dynamicUsers: z.array(z.string().regex(USER_NAME_PATTERN)).max(MAX_USERS_OF_TABLE).optional(),
  /** Present if the table is read-only. */
  readOnly: z.literal(true).optional(),
  /**
   * Present if the base copies lack the expiry index, and their counts may be too high.
   * Such a description has feature level 7, so older releases refuse the table.
   */
  keyCount: z.literal("Approximate").optional(),
});

/** The table's description, stored as table.json. Replaying the log requires its `id`, `slots` and `hashSeed`. */
export const archivedTableSchema = tableFieldsSchema.superRefine(({ distribution, bounds, slots }, context) => {
  const firstKeys = bounds?.at(-1)?.firstKeys;
  const isFitting = (distribution === "Range") === (firstKeys !== undefined);
  const message = isFitting ? firstKeys && findFirstKeysFault(firstKeys, slots) : "belongs exactly to a Range table";
  if (message !== undefined) context.addIssue({ code: "custom", path: ["bounds"], message });
});
export type ArchivedTable = z.infer<typeof archivedTableSchema>;

const keyCounts = { keyCount: countSchema, expiringCount: countSchema };

/** done.json of a base copy. */
export const baseCopySchema = z.object({
  slot: countSchema,
  /** The earliest moment that the copy can restore. */
  timeMs: countSchema,
  /** A restore from this copy needs only the log objects after this time. */
  logAfterMs: countSchema,
  /** Parts are numbered from 0. An empty slot has none. */
  partCount: countSchema,
  entryCount: countSchema,
  /** `sizeBytes` is the size of all keys and values. `storedBytes` is the size of the parts in the store. */
  sizeBytes: countSchema,
  storedBytes: countSchema,
  // The fields below come from the snapshot's SnapshotBegin message.
  position: z.object({ term: countSchema, index: countSchema, crc: countSchema }),
  nowMs: countSchema,
  ...keyCounts,
  termEnds: z.array(z.object({ term: countSchema, index: countSchema })).optional(),
  databases: z
    .object({
      nextKeyspace: countSchema,
      states: z.array(z.object({ keyspace: countSchema, ...keyCounts })).length(INTERNAL_DATABASE + 1),
    })
    .optional(),
});
export type BaseCopy = z.infer<typeof baseCopySchema>;

/**
 * Where a named backup ends in one slot: `[term, index, CRC, baseMs]`.
 * The first three identify the last log entry. `baseMs` is the time of the base copy to start from.
 */
const slotEndSchema = z.tuple([countSchema, countSchema, countSchema, countSchema]);

const savedTableSchema = z.object({
  name: tableNameSchema,
  folder: z.string(),
  /** The key of the log object from which a restore starts. */
  log: z.string(),
  /** Each slot's last entry, stored from feature level 4 on. Without `ends`, a restore cuts the log at the backup's time. */
  ends: z.array(slotEndSchema).optional(),
});
export type SavedTable = z.infer<typeof savedTableSchema>;

/** The document of a named backup, stored as backups/<name>.json. */
export const namedBackupSchema = z.object({
  /** The request's id, which distinguishes a repeated request from another one with the same name. */
  id: z.string().max(64),
  name: backupNameSchema,
  timeMs: countSchema,
  /** The stored size of the tables' newest base copies, plus the uncompressed size of the log since those copies. */
  sizeBytes: countSchema,
  tables: z.array(savedTableSchema).max(MAX_TABLES),
});
export type NamedBackup = z.infer<typeof namedBackupSchema>;

const SLOT_CHECKPOINT = record({
  /** The last archived entry. */
  position: POSITION,
  /** The archive has all the slot's entries up to this time. */
  timeMs: U64,
  /** The time of the first base copy from which the log leads to `position` without a gap. 0 while there is none. */
  sinceMs: U64,
  /** The newest base copy from which the log leads to `position` without a gap. All fields are 0 if there is none. */
  base: record({ timeMs: U64, index: U64, sizeBytes: U64, storedBytes: U64 }),
});
export type SlotCheckpoint = ValueOf<typeof SLOT_CHECKPOINT>;

/**
 * A run: consecutive log entries of one slot, all with the same term.
 * `previous` is the position just before the run, and `last` is the position of its last entry.
 */
const RUN = record({ slot: U16, previous: POSITION, last: POSITION, firstMs: U64, lastMs: U64, sizeBytes: U64 });
export type LogRun = ValueOf<typeof RUN>;

const LOG_FIELDS = record({
  /** The spans that can be restored, both ends included, oldest first. */
  windows: list(record({ fromMs: U64, untilMs: U64 })),
  /** The size of the entries archived since the newest round of base copies began. */
  logBytes: U64,
  /** Each slot's checkpoint: how far its log is archived, and which base copy that log continues from. */
  slots: list(SLOT_CHECKPOINT),
  /**
   * The runs of entries, in the order in which the body has them.
   * The runs of one slot are in the order in which they were fetched.
   */
  runs: list(RUN),
});

/** A log object's two times: `timeMs` is in its key, and `storedMs` is its upload time by the store's clock. */
const UPLOAD = record({ timeMs: U64, storedMs: U64 });
export type LogUpload = ValueOf<typeof UPLOAD>;

export interface LogHeader extends ValueOf<typeof LOG_FIELDS> {
  /**
   * The upload of the object before this one. Unlike the store's own record, it survives when the archive is copied.
   * Absent below feature level 8, in a table's first object, and if the store did not report the time.
   */
  readonly previousUpload?: LogUpload | undefined;
}

const LOG_HEADER: Layout<LogHeader> = {
  leastBytes: LOG_FIELDS.leastBytes,
  write(out, header) {
    LOG_FIELDS.write(out, header);
    if (header.previousUpload !== undefined) UPLOAD.write(out, header.previousUpload);
  },
  read(input) {
    const fields = LOG_FIELDS.read(input);
    return input.remaining === 0 ? fields : { ...fields, previousUpload: UPLOAD.read(input) };
  },
};

const PART_HEADER = record({ slot: U16, timeMs: U64, part: U32, entryCount: U64 });
export type PartHeader = ValueOf<typeof PART_HEADER>;

/** The bytes that precede each entry in a run: its length. They count in the run's `sizeBytes`. */
export const ENTRY_PREFIX_BYTES = 4;

function encode<T>(layout: Layout<T>, value: T): Buffer {
  const out = new ByteWriter();
  layout.write(out, value);
  return out.written();
}

function readerOf({ key, bytes }: StoredObject): ByteReader {
  return new ByteReader((problem) => damagedObject(key, `it has ${problem}`), bytes);
}

function decode<T>(layout: Layout<T>, plain: StoredObject): T {
  const input = readerOf(plain);
  try {
    const value = layout.read(input);
    input.finish();
    return value;
  } catch (error) {
    throw codeOf(error) === "ArchiveDamaged" ? error : damagedObject(plain.key, messageOf(error));
  }
}

/**
 * Encodes a log object.
 * @param body the log entries of `header.runs`. Each is a u32 length followed by the entry (docs/formats/binlog.md).
 */
export function packLog(header: LogHeader, body: Buffer, level: number = MAX_FEATURE_LEVEL): Promise<Buffer> {
  return packContainer("log", { header: encode(LOG_HEADER, header), body }, level);
}

/** Decodes a log object's header. Needs the object's bytes only up to `headerEndOf`. */
export async function unpackLogHeader(object: StoredObject): Promise<LogHeader> {
  return decode(LOG_HEADER, { key: object.key, bytes: await unpackHeader("log", object) });
}

/** Decodes a whole log object. `runs` has the bytes of the log entries, one buffer for each element of `header.runs`. */
export async function unpackLog(object: StoredObject): Promise<{ header: LogHeader; runs: Buffer[] }> {
  const header = await unpackLogHeader(object);
  const input = readerOf({ key: object.key, bytes: await unpackBody("log", object) });
  const runs = header.runs.map(({ sizeBytes }) => input.raw(sizeBytes));
  input.finish();
  return { header, runs };
}

/** Yields each log entry in `run.bytes`, without copying. */
export function* entriesOfRun(run: StoredObject): Generator<Buffer> {
  const input = readerOf(run);
  while (input.remaining > 0) yield input.raw(input.u32());
}

/**
 * Encodes one part of a base copy.
 * @param body alternating keys and values, each preceded by its length as a varint.
 */
export function packPart(header: PartHeader, body: Buffer, level?: number): Promise<Buffer> {
  return packContainer("part", { header: encode(PART_HEADER, header), body }, level);
}

function readPlainEntry(input: ByteReader): SnapshotEntry {
  return { key: input.bytes(), value: input.bytes() };
}

/** Like `unpackPart`, but also checks that the object is part number `part` of `copy`. */
export async function unpackPartOf(
  object: StoredObject,
  { copy, part }: { readonly copy: BaseCopy; readonly part: number },
  readEntry = readPlainEntry,
): Promise<Iterable<SnapshotEntry>> {
  const { header, entries } = await unpackPart(object, readEntry);
  if (header.slot === copy.slot && header.timeMs === copy.timeMs && header.part === part) return entries;
  const problem = `it is part ${header.part} of a base copy of slot ${header.slot}, and belongs elsewhere`;
  throw damagedObject(object.key, problem);
}

/** Decodes a part of a base copy. The entries are views into its body, and can be iterated only once. */
export async function unpackPart(
  object: StoredObject,
  readEntry = readPlainEntry,
): Promise<{ header: PartHeader; entries: Generator<SnapshotEntry> }> {
  const header = decode(PART_HEADER, { key: object.key, bytes: await unpackHeader("part", object) });
  const input = readerOf({ key: object.key, bytes: await unpackBody("part", object) });
  function* entries(): Generator<SnapshotEntry> {
    for (let i = 0; i < header.entryCount; i++) yield readEntry(input);
    input.finish();
  }
  return { header, entries: entries() };
}
