/**
 * Lists, copies and compares the keys of one database of an RDB file, so that the file can be imported like a server.
 * The file offset after the last listed key serves as the scan cursor.
 *
 * If the target is a table, a small value's raw bytes are sent with RESTORE, because a table validates them.
 * For any other target, values are decoded here first. Raw bytes would be unsafe: by default, Redis does not validate encodings
 * such as listpacks, and its versions read some of them differently.
 */

import { assert, present } from "../../node/base/assert.ts";
import { crc64 } from "../../node/base/bytes/crc64.ts";
import { RDB_FOOTER_BYTES } from "../../node/base/bytes/rdb-payload.ts";
import { type Clock, nextTurn } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { RefusedPayload } from "../../node/datatypes/dump/rdb-reader.ts";
import { REDIS_8_8_VERSION, VALKEY_VERSION } from "../../node/datatypes/dump/rdb-versions.ts";
import type { Server } from "../../operator/redis/server.ts";
import { sharedChannel } from "../../operator/redis/writer/channel.ts";
import { withoutExpired } from "../../operator/redis/writer/field-expiries.ts";
import { type CopyOutcome, type KeyTask, KeyWriter } from "../../operator/redis/writer/key-writer.ts";
import type { PieceWriter } from "../../operator/redis/writer/piece-writer.ts";
import { buildStream, type SourceStream } from "../../operator/redis/writer/stream-builder.ts";
import {
  type Elements,
  type Expiry,
  type TargetPlan,
  takesPayload,
  type ValueType,
} from "../../operator/redis/writer/values.ts";
import { isWorkKey } from "../../operator/redis/writer/work-keys.ts";
import { EXPIRY_LAG_MS, type KeyVerdict, toVerdict } from "../compare/key-comparer.ts";
import { StoredComparer } from "../compare/stored-comparison.ts";
import { ByteBudget } from "../import/byte-budget.ts";
import { WHOLE_BYTES } from "../import/dump-copier.ts";
import type { KeyPage, ScanPosition } from "../import/key-pages.ts";
import { toPayload } from "../import/value-reader.ts";
import { DamagedFile, FileCursor } from "./file-cursor.ts";
import { type KeyRecord, RecordReader } from "./file-records.ts";
import type { FileSurvey } from "./file-survey.ts";
import type { ImportedFile } from "./input-file.ts";
import { readFileStream } from "./stream-reader.ts";
import { readValuePieces } from "./value-pieces.ts";

export interface FileDatabase {
  readonly file: ImportedFile;
  readonly survey: FileSurvey;
  readonly database: number;
}

export interface FileKeysDeps {
  readonly target: Server;
  readonly plan: TargetPlan;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /**
   * Reports a part of a value that cannot be copied.
   * It is called before the key appears in the target, so the report survives a crash.
   */
  readonly onLoss: (key: Buffer, part: string) => void;
}

const PAGE_KEYS = 1000;
const PAGE_KEY_BYTES = 8 * 1024 * 1024;
/** The memory budget for all values in flight. */
const BUDGET_BYTES = 32 * 1024 * 1024;
/**
 * The assumed ratio of a decoded value's memory to its size in the file.
 * It is high because each element becomes a JavaScript object.
 */
const DECODED_GROWTH = 32;
const DECODED_BYTES = 8 * 1024 * 1024;
/** The parser yields to the event loop after this many bytes. */
const STEP_BYTES = 4 * 1024 * 1024;

export class FileKeys {
  /** The total size of the values that were written to the target. */
  sentBytes = 0;
  readonly #source: FileDatabase;
  readonly #deps: FileKeysDeps;
  readonly #writer: KeyWriter;
  readonly #comparer: StoredComparer;
  readonly #budget = new ByteBudget(BUDGET_BYTES);
  readonly #cursor: FileCursor;
  /** The file records of the keys that the last `read` returned. A lookup needs the same Buffer object, not just equal bytes. */
  #records = new Map<Buffer, KeyRecord>();

  constructor(source: FileDatabase, deps: FileKeysDeps) {
    this.#source = source;
    this.#deps = deps;
    const onSent = (sizeBytes: number) => {
      this.sentBytes += sizeBytes;
    };
    this.#writer = new KeyWriter(sharedChannel(deps.target), deps.plan, { clock: deps.clock, onSent });
    this.#comparer = new StoredComparer({ server: deps.target, facts: deps.plan.target }, EXPIRY_LAG_MS);
    this.#cursor = new FileCursor(source.file, 0);
  }

  /** Returns the next page of keys, or undefined after the last page. */
  async read(position: ScanPosition): Promise<KeyPage | undefined> {
    const { file, survey, database } = this.#source;
    file.refuseChange();
    const { start = 0, end = 0 } = survey.databases.get(database) ?? {};
    let offset = Math.max(start, Number(position.cursor));
    if (!(offset < end)) return undefined;
    this.#cursor.offset = offset;
    this.#records = new Map();
    const names = new Set<string>();
    let keyBytes = 0;
    for await (const records of this.#readRecords(end)) {
      for (const record of records) {
        const name = record.key.toString("latin1");
        // End the page when it is full, or at a duplicate key. A page's keys are written concurrently, so duplicates would race.
        if (names.has(name) || keyBytes > PAGE_KEY_BYTES || names.size === PAGE_KEYS) return this.#pageUpTo(offset);
        names.add(name);
        keyBytes += name.length;
        offset = record.end;
        if (!isWorkKey(name)) this.#records.set(record.key, record);
      }
    }
    return this.#pageUpTo(end);
  }

  /** Copies one key from the file to the target. `task.key` must be one of the Buffer objects that the last `read` returned. */
  copy(task: KeyTask): Promise<CopyOutcome> {
    return this.#writer.attempt(task, () => this.#copyRecord(task));
  }

  async #copyRecord(task: KeyTask): Promise<CopyOutcome> {
    const record = this.#recordOf(task.key);
    const { layout, expiresAtMs, refusal, sizeBytes } = record;
    if (this.#hasExpired(record)) return "gone";
    if (refusal !== undefined || layout.kind === "foreign") throw new OperatingError("Refused", refusal ?? "");
    if (record.lostPart !== undefined) this.#deps.onLoss(task.key, record.lostPart);
    const expiry = expiresAtMs === undefined ? undefined : { wallMs: expiresAtMs };
    if (this.#deps.plan.target.product === "Pika cluster" && hasRestorableBytes(record) && sizeBytes <= WHOLE_BYTES) {
      const outcome = await this.#budget.within(2 * sizeBytes, () =>
        this.#writer.restore(task, this.#toPayload(record), expiry),
      );
      if (outcome !== undefined) return outcome;
    }
    return await this.#decode(record, layout.type, () =>
      this.#copyDecoded(task, record, { type: layout.type, expiry }),
    );
  }

  /** Compares a key of the file with the target's. `key` must be one of the Buffer objects that the last `read` returned. */
  async compare(key: Buffer): Promise<KeyVerdict> {
    const record = this.#recordOf(key);
    const { layout, expiresAtMs, refusal } = record;
    if (refusal !== undefined || layout.kind === "foreign")
      return this.#hasExpired(record) ? { kind: "absent" } : { kind: "unreadable", text: refusal ?? "" };
    const readPieces = () => this.#readPieces(record);
    const stored = { key, type: layout.type, expiresAtMs, readPieces, readStream: () => this.#readStream(record) };
    const verdict = await this.#decode(record, layout.type, () => this.#comparer.compare(stored)).catch(toVerdict);
    return this.#hasExpired(record) ? { kind: "absent" } : verdict;
  }

  #recordOf(key: Buffer): KeyRecord {
    return present(this.#records.get(key), "a record for each key of the page");
  }

  #hasExpired({ expiresAtMs }: KeyRecord): boolean {
    return expiresAtMs !== undefined && expiresAtMs <= this.#deps.clock.wallMs();
  }

  /** Runs `work`, which decodes the record's value, within the memory budget. Rejects with `Refused` if the value is damaged. */
  async #decode<Result>(record: KeyRecord, type: ValueType, work: () => Promise<Result>): Promise<Result> {
    const { sizeBytes } = record;
    // Estimate the memory for decoding. Most values are decoded in pieces, which need at most DECODED_BYTES.
    // A JSON document is decoded whole, so that cap does not apply. KeyDB's expiries are all held at once.
    const valueBytes = type === "document" ? 2 * sizeBytes : Math.min(DECODED_GROWTH * sizeBytes, DECODED_BYTES);
    const decodedBytes = valueBytes + 2 * record.expiryBytes;
    try {
      return await this.#budget.within(Math.min(decodedBytes, BUDGET_BYTES), work);
    } catch (error) {
      if (!(error instanceof RefusedPayload || error instanceof DamagedFile)) throw error;
      throw new OperatingError("Refused", `its value at offset ${record.valueStart} is damaged`);
    }
  }

  isInTarget(key: Buffer): Promise<boolean> {
    return this.#writer.isInTarget(key);
  }

  #pageUpTo(offset: number): KeyPage {
    return { keys: [...this.#records.keys()], next: { doneMasters: [], master: "", cursor: String(offset) } };
  }

  /** Yields this database's key records from the cursor on, in batches. The event loop runs between batches. */
  async *#readRecords(end: number): AsyncGenerator<Iterable<KeyRecord>> {
    const { file, survey, database } = this.#source;
    const cursor = this.#cursor;
    const reader = new RecordReader(cursor, { ...survey, database });
    let steps = reader.next();
    let isDone = false;
    function* readRow(): Generator<KeyRecord> {
      for (const limit = cursor.offset + STEP_BYTES; !isDone && cursor.offset < limit;) {
        let step: ReturnType<typeof steps.next>;
        try {
          step = steps.next();
        } catch (error) {
          file.refuseChange();
          throw error instanceof DamagedFile ? new OperatingError("DamagedFile", `the file ${error.message}`) : error;
        }
        if (!step.done) continue;
        isDone = cursor.offset >= end;
        steps = reader.next();
        if (step.value.kind === "key" && step.value.database === database) yield step.value;
      }
    }
    while (!isDone) {
      yield readRow();
      await nextTurn();
      this.#deps.signal.throwIfAborted();
    }
  }

  #toPayload({ type, valueStart, end }: KeyRecord): Buffer {
    const { file, survey } = this.#source;
    const footerStart = 1 + end - valueStart;
    const payload = Buffer.allocUnsafe(footerStart + RDB_FOOTER_BYTES);
    payload[0] = type;
    file.read(payload.subarray(1, footerStart), valueStart);
    // Put a fixed RDB version in the payload's footer, because the target table might refuse the file's own version.
    const crcStart = payload.writeUInt16LE(survey.dialect.isValkey ? VALKEY_VERSION : REDIS_8_8_VERSION, footerStart);
    payload.writeBigUInt64LE(crc64(payload, 0, crcStart), crcStart);
    return payload;
  }

  async #copyDecoded(task: KeyTask, record: KeyRecord, { type, expiry }: { type: ValueType; expiry: Expiry }) {
    if (type !== "stream" && takesPayload(this.#deps.plan, type) && record.sizeBytes <= WHOLE_BYTES) {
      const [only, second] = this.#readPieces(record);
      if (only === undefined) return "gone";
      const outcome =
        second === undefined ? await this.#writer.restore(task, toPayload(type, only), expiry) : undefined;
      if (outcome !== undefined) return outcome;
    }
    return await this.#writer.writePieces(task, {
      type,
      fill: (writer) => this.#fill(writer, record),
      readExpiry: () => expiry,
    });
  }

  /** Yields the value's pieces, without expired hash fields. */
  *#readPieces(record: KeyRecord): Generator<Elements> {
    const { file, survey } = this.#source;
    const { clock, onLoss } = this.#deps;
    const context = {
      templates: survey.templates,
      nowMs: clock.wallMs(),
      onLoss: (part: string) => onLoss(record.key, part),
    };
    for (const elements of readValuePieces(file, record, context)) {
      const live = withoutExpired(elements, clock.wallMs());
      if (live.length > 0) yield live;
    }
  }

  async #fill(writer: PieceWriter, record: KeyRecord): Promise<void> {
    if (record.layout.kind === "stream")
      await buildStream(writer, this.#readStream(record), (part) => this.#deps.onLoss(record.key, part));
    else for (const elements of this.#readPieces(record)) await writer.addElements(elements);
  }

  #readStream({ layout, valueStart, end }: KeyRecord): SourceStream {
    assert(layout.kind === "stream", "the record is a stream");
    return readFileStream(new FileCursor(this.#source.file, valueStart, end - valueStart), layout.version);
  }
}

/** Whether a table's RESTORE reads the record's bytes as the file means them, and they are all that there is to the value. */
function hasRestorableBytes({ layout, valueEnd, end }: KeyRecord): boolean {
  if (layout.kind === "collection") return layout.walk === undefined && valueEnd === end;
  return layout.kind !== "template" && layout.kind !== "json";
}
