/**
 * Reads through an RDB file once before anything is written: checks its structure and its checksum, and notes where the
 * keys of each database are. The insides of values are checked later, when they are copied.
 */

import { quote } from "../../operator/redis/writer/progress.ts";
import { AOF_REMEDY } from "./append-only.ts";
import { isBlockPadding } from "./dragonfly-files.ts";
import { FileChecksum } from "./file-checksum.ts";
import { DamagedFile, damageAt, FileCursor } from "./file-cursor.ts";
import { type FileRecord, HEADER_BYTES, RecordReader, readDialect } from "./file-records.ts";
import { type ByteSource, hasOnlyZerosFrom } from "./input-file.ts";
import type { Dialect, Templates } from "./value-layouts.ts";

/** The byte range from a database's first key to the end of its last. It may also contain keys of other databases. */
export interface DatabaseSpan {
  readonly start: number;
  end: number;
  keyCount: number;
}

/** A summary of an RDB file's contents. For a damaged file, it covers the part before the damage. */
export interface FileSurvey {
  readonly dialect: Dialect;
  readonly databases: Map<number, DatabaseSpan>;
  readonly templates: Templates;
  readonly libraries: Map<string, Buffer>;
  /** The file's AUX fields from KEPT_AUX: the server's version, the creation time, and whether the file is an AOF base. */
  readonly aux: Map<string, string>;
  /** Names the data outside of keys whose meaning is unknown: that of modules, and auxiliary fields. */
  readonly ignored: Set<string>;
  /** Messages about the parts of the file that cannot be imported, each with its reason. */
  readonly losses: Set<string>;
  /** The CRC-64 of what was read. */
  checksum: bigint;
  hasChecksum: boolean;
  /** Describes the file's damage, if any. It is printed after the file's name. */
  damage: string | undefined;
}

export interface SurveyDeps {
  readonly signal: AbortSignal;
  readonly onProgress: (offset: number) => void;
}

const FIRST_VERSION_WITH_CHECKSUM = 5;
/** The parser yields to the event loop after this many bytes. */
const STEP_BYTES = 1024 * 1024;
const KEPT_AUX = ["redis-ver", "valkey-ver", "df-ver", "pika-cluster-ver", "ctime", "aof-base"];
/** The AUX fields that describe only the server, its replication or its cache of scripts. They are dropped without a message. */
const SERVER_AUX = /^(?:redis-bits|used-mem|aof-preamble|repl-[\w-]+|mvcc-tstamp|slot-info|lua)$/;
const MAX_DATABASES = 65_536;
const MAX_NAMED = 100;
const LIBRARIES_BYTES = 256 * 1024 * 1024;
/** Each library counts against LIBRARIES_BYTES with its code plus this overhead. */
const LIBRARY_OVERHEAD_BYTES = 1024;
/** Matches the end-of-transfer marker that `redis-cli --rdb -` leaves after the RDB data. */
const TRANSFER_MARK = /^[0-9a-f]{40}$/;

/**
 * Reads and validates the whole RDB file, and returns a summary of it. Any damage is described in the result's `damage`.
 * @throws DamagedFile only if `readDialect` refuses the file.
 */
export async function surveyFile(file: ByteSource, deps: SurveyDeps): Promise<FileSurvey> {
  const surveyor = new Surveyor(file, deps);
  try {
    await surveyor.run();
  } catch (error) {
    if (!(error instanceof DamagedFile)) throw error;
    const { survey } = surveyor;
    survey.damage = survey.dialect.dragonfly === "certain" ? `(saved by Dragonfly) ${error.message}` : error.message;
  }
  return surveyor.survey;
}

class Surveyor {
  readonly survey: FileSurvey;
  readonly #cursor: FileCursor;
  readonly #checksum: FileChecksum;
  readonly #deps: SurveyDeps;
  #libraryBytes = 0;

  constructor(file: ByteSource, deps: SurveyDeps) {
    this.survey = {
      dialect: readDialect(file),
      databases: new Map(),
      templates: new Map(),
      libraries: new Map(),
      aux: new Map(),
      ignored: new Set(),
      losses: new Set(),
      checksum: 0n,
      hasChecksum: false,
      damage: undefined,
    };
    this.#cursor = new FileCursor(file, HEADER_BYTES);
    this.#checksum = new FileChecksum(file);
    this.#deps = deps;
  }

  async run(): Promise<void> {
    const reader = new RecordReader(this.#cursor, { ...this.survey, database: 0 });
    for (let steps = reader.next(); ;) {
      const step = steps.next();
      if (step.done && step.value.kind === "end") break;
      if (step.done) {
        this.#note(step.value);
        steps = reader.next();
      }
      if (this.#cursor.offset - this.#checksum.offset >= STEP_BYTES) await this.#catchUp();
    }
    await this.#catchUp();
    await this.#readEnd();
  }

  async #catchUp(): Promise<void> {
    const { signal, onProgress } = this.#deps;
    await this.#checksum.advance(this.#cursor.offset, signal);
    this.survey.checksum = this.#checksum.value;
    onProgress(this.#cursor.offset);
  }

  #note(record: FileRecord): void {
    const { databases } = this.survey;
    if (record.kind === "key") {
      const span = databases.get(record.database) ?? { start: record.start, end: 0, keyCount: 0 };
      if (span.keyCount === 0 && databases.size === MAX_DATABASES)
        throw damageAt(record.start, "it has too many databases");
      span.end = record.end;
      if (span.keyCount++ === 0) databases.set(record.database, span);
    } else if (record.kind === "library") this.#noteLibrary(record.code);
    else if (record.kind === "loss") this.#noteLoss(record.what);
    else if (record.kind === "aux") this.#noteAux(record.name, record.value);
    else if (record.kind === "moduleData")
      this.#noteIgnored(`what the module '${record.name}' has saved outside of keys`);
  }

  #noteAux(name: string, value: string): void {
    if (KEPT_AUX.includes(name)) this.survey.aux.set(name, value);
    else if (!SERVER_AUX.test(name))
      this.#noteIgnored(`the unknown auxiliary field ${quote(Buffer.from(name, "latin1"))}`);
  }

  #noteIgnored(what: string): void {
    const { ignored } = this.survey;
    if (ignored.size < MAX_NAMED) ignored.add(what);
  }

  #noteLibrary(code: Buffer): void {
    const name = /^#![^\n]*?\sname=["']?(\w+)/i.exec(code.toString("latin1", 0, 1024))?.[1];
    this.#libraryBytes += code.length + LIBRARY_OVERHEAD_BYTES;
    if (name === undefined) this.#noteLoss(`the function library before offset ${this.#cursor.offset}: it has no name`);
    else if (this.#libraryBytes <= LIBRARIES_BYTES) this.survey.libraries.set(name, code);
    else this.#noteLoss(`function library "${name}": the libraries take more than 256 MiB`);
  }

  #noteLoss(what: string): void {
    const { losses } = this.survey;
    losses.add(losses.size < MAX_NAMED ? what : "further data outside of keys");
  }

  async #readEnd(): Promise<void> {
    const cursor = this.#cursor;
    const { survey } = this;
    const { offset, file } = cursor;
    if (survey.dialect.version >= FIRST_VERSION_WITH_CHECKSUM) {
      if (file.sizeBytes - offset < 8)
        throw new DamagedFile(`is truncated: it ends at offset ${file.sizeBytes}, in its checksum`);
      const stated = BigInt.asUintN(64, cursor.i64());
      survey.hasChecksum = stated !== 0n;
      if (survey.hasChecksum && stated !== survey.checksum) {
        const [one, other] = [stated, survey.checksum].map((crc) => crc.toString(16).padStart(16, "0"));
        throw new DamagedFile(
          `has a wrong checksum at offset ${offset}: it says ${one}, and the bytes before give ${other}`,
        );
      }
    }
    const end = cursor.offset;
    const restBytes = file.sizeBytes - end;
    if (restBytes === 40 && TRANSFER_MARK.test(cursor.take(40).toString("latin1"))) return;
    // Dragonfly never writes a checksum, so a file that has one is not from Dragonfly, whatever version it states.
    if (survey.dialect.dragonfly !== undefined && !survey.hasChecksum && isBlockPadding(end, file.sizeBytes)) return;
    if (await hasOnlyZerosFrom(file, end, this.#deps.signal)) return;
    const hint = `if this is an append-only file, they are its later writes. ${AOF_REMEDY}`;
    survey.losses.add(`the ${restBytes} bytes from offset ${end} on, which follow the RDB data; ${hint}`);
  }
}
