/**
 * Writes one key of a server to an RDB file, in the encoding of Redis 7.0. A hash with field expiries uses that of Redis 7.4.
 * A JSON document is written as the JSON module's value. A Bloom filter is refused.
 * Small values are read whole and concurrently, and each is appended in one step.
 * A large value is written piece by piece, and nothing else may use the file meanwhile.
 * Methods reject with the errors of a ValueReader. A failure leaves no part of the key in the file, so it is safe to retry.
 */

import { RDB_FOOTER_BYTES, RDB_TYPE, readRdbVersion } from "../../node/base/bytes/rdb-payload.ts";
import type { Clock } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { RDB_VERSION } from "../../node/datatypes/dump/rdb-versions.ts";
import { FIELD_EXPIRY_RDB_VERSION, MAX_FIELD_EXPIRY_MS } from "../../node/meta/field-expiry.ts";
import type { Server } from "../../operator/redis/server.ts";
import { isAtLeast, type ServerFacts } from "../../operator/redis/survey.ts";
import { isDocumentPayload, toDocumentPayload } from "../../operator/redis/writer/documents.ts";
import { ByteBudget } from "../import/byte-budget.ts";
import { isDisputedPayload } from "../import/disputed-entries.ts";
import { toOtherWay, WHOLE_BYTES } from "../import/dump-copier.ts";
import { MEMORY_SAMPLES } from "../import/preflight.ts";
import { type SourceValue, toPayload, ValueReader } from "../import/value-reader.ts";
import { NameSet } from "./name-set.ts";
import { OPCODE } from "./opcodes.ts";
import type { OutputFile } from "./output-file.ts";
import { exportStream } from "./stream-export.ts";

/** `gone`: the key has expired or was deleted since SCAN listed it. `large`: the value must be written in pieces. */
export type ExportOutcome = "written" | "gone" | "large";

export interface ExporterDeps {
  readonly file: OutputFile;
  readonly clock: Clock;
  /** Called for each JSON document that is written. */
  readonly onDocument: () => void;
  /** Called with a warning about a written key: a part was left out, or some servers would misread it. */
  readonly onFlaw: (key: Buffer, flaw: string) => void;
}

/** The memory budget for all of the source's replies in flight. It also limits the size of a single DUMP. */
const BUDGET_BYTES = 64 * 1024 * 1024;
/** The size limit of a DUMP reply is twice the key's MEMORY USAGE, plus this many bytes. */
const SPARE_BYTES = 16 * 1024;
/** The reply size limit for reading a whole value with one command, such as HGETALL. Larger values are read in pieces. */
const SMALL_VALUE_BYTES = 256 * 1024;
const NEVER = -1;
const GONE = -2;
const DISPUTED =
  "Redis 8.8 and Valkey 9.1 misread a stream's field or value of exactly 16,378 or 2,097,146 bytes in the format of Redis 7.0. " +
  "Load this file into them with pika import";

export class KeyExporter {
  readonly #source: Server;
  readonly #deps: ExporterDeps;
  readonly #facts: ServerFacts;
  readonly #reader: ValueReader;
  readonly #budget = new ByteBudget(BUDGET_BYTES);
  readonly #hasExpireTime: boolean;
  /**
   * Whether to try DUMP. It is turned off once a Redis or Valkey source returns a payload in a format newer than Redis 7.0's,
   * because none of its payloads then fit the file.
   */
  #canDump: boolean;
  /**
   * Whether the source is a table. If so, one payload in a newer RDB format does not turn `#canDump` off, because a table uses
   * that format only for the values that need it.
   */
  readonly #isTable: boolean;

  constructor(source: Server, facts: ServerFacts, deps: ExporterDeps) {
    this.#source = source;
    this.#deps = deps;
    this.#facts = facts;
    this.#reader = new ValueReader(source, facts);
    const isLikeRedis = facts.product === "Redis" || facts.product === "Valkey";
    this.#canDump = facts.product === "Pika cluster" || isLikeRedis;
    this.#isTable = facts.product === "Pika cluster";
    this.#hasExpireTime = facts.product === "Pika cluster" || (isLikeRedis && isAtLeast(facts, 7));
  }

  async writeSmall(key: Buffer): Promise<ExportOutcome> {
    const dumped = await this.#writeByDump(key, WHOLE_BYTES);
    if (dumped !== undefined) return dumped;
    const value = await this.#reader.describe(key);
    if (value === undefined) return "gone";
    return await this.#budget.within(2 * SMALL_VALUE_BYTES, async () => {
      const [elements, atMs] = await Promise.all([
        this.#reader.readWhole(value, SMALL_VALUE_BYTES),
        this.#readExpiry(key),
      ]);
      if (elements === undefined) return "large";
      return elements.length === 0 ? "gone" : this.#append(key, toPayload(value.type, elements), atMs);
    });
  }

  /**
   * Writes a value with a single DUMP, when it changes too fast to be read in pieces.
   * Returns undefined if it is too large or cannot be dumped.
   */
  async writeAtOnce(key: Buffer): Promise<ExportOutcome | undefined> {
    const outcome = await this.#writeByDump(key, BUDGET_BYTES);
    return outcome === "large" ? undefined : outcome;
  }

  async writeLarge(key: Buffer): Promise<ExportOutcome> {
    const { file, onFlaw } = this.#deps;
    const [value, reportedMs] = await Promise.all([this.#reader.describe(key), this.#readExpiry(key)]);
    // In the original Pika, a stream cannot expire, and PTTL reports it as a missing key.
    const isPikaStream = value?.type === "stream" && this.#facts.product === "Pika";
    const atMs = isPikaStream ? NEVER : reportedMs;
    if (value === undefined || atMs === GONE) return "gone";
    if (value.type === "filter") throw new OperatingError("Refused", "Redis cannot load a table's Bloom filter");
    if (value.type === "document") {
      const text = await this.#reader.readDocument(key);
      return text === undefined ? "gone" : this.#append(key, toDocumentPayload(text), atMs);
    }
    const start = file.offset;
    let isWhole = false;
    try {
      this.#writeHead(key, value.type === "stream" ? RDB_TYPE.stream2 : RDB_TYPE[value.type], atMs);
      const stream =
        value.type === "stream"
          ? await exportStream({ ...this.#deps, source: this.#source, facts: this.#facts, key })
          : undefined;
      let hasContents = stream !== undefined || (await this.#writePieces(value, false));
      if (hasContents === "hasExpiries") {
        file.truncate(start);
        this.#writeHead(key, RDB_TYPE.hashWithExpiries, atMs);
        // Write the base time from which field expiries are counted. Redis uses the earliest expiry, which is not known yet here.
        // Any earlier time works too, so use 1 ms.
        file.fields.fixed(1n);
        hasContents = await this.#writePieces(value, true);
      }
      // Check that the key still exists. If it is deleted during the scan, the scan ends early without an error.
      const exists = async () =>
        isPikaStream ? (await this.#reader.describe(key)) !== undefined : (await this.#readExpiry(key)) !== GONE;
      isWhole = hasContents === true && (await exists());
      if (isWhole && stream?.isDisputed) onFlaw(key, DISPUTED);
      if (isWhole && stream?.hasProducers) onFlaw(key, "its idempotent producers are left out");
      return isWhole ? "written" : "gone";
    } finally {
      if (!isWhole) file.truncate(start);
    }
  }

  /** Writes the key from its DUMP payload. Returns undefined if the source gives no payload that suits the file's format. */
  async #writeByDump(key: Buffer, limitBytes: number): Promise<ExportOutcome | undefined> {
    if (!this.#canDump) return undefined;
    const source = this.#source;
    const estimate = await source.call(["MEMORY", "USAGE", key, "SAMPLES", MEMORY_SAMPLES]).catch(toOtherWay);
    if (estimate === null) return "gone";
    if (estimate === undefined) return undefined;
    if (Number(estimate) > limitBytes) return "large";
    const maxBytes = Math.min(2 * Number(estimate) + SPARE_BYTES, BUDGET_BYTES);
    return await this.#budget.within(maxBytes, async () => {
      const [payload, atMs] = await Promise.all([
        source.call(["DUMP", key], maxBytes).catch(toOtherWay),
        this.#readExpiry(key),
      ]);
      if (payload === null) return "gone";
      if (!Buffer.isBuffer(payload)) return undefined;
      if (payload[0] === RDB_TYPE.module)
        return isDocumentPayload(payload) ? this.#append(key, payload, atMs) : undefined;
      const isOld = (readRdbVersion(payload, 0, payload.length) ?? Number.NaN) <= RDB_VERSION;
      this.#canDump &&= isOld || this.#isTable;
      const isTaken = isOld || (this.#isTable && payload[0] === RDB_TYPE.hashWithExpiries);
      if (!isTaken) return undefined;
      const isDisputed = isDisputedPayload(payload);
      // Do not use a payload with a listpack entry that some Redis versions would misread. The caller then reads the elements,
      // and writes them without listpacks. Streams have no such encoding, so a stream is written anyway, with a warning.
      if (isDisputed && payload[0] !== RDB_TYPE.stream1 && payload[0] !== RDB_TYPE.stream2) return undefined;
      const outcome = this.#append(key, payload, atMs);
      if (isDisputed && outcome === "written") this.#deps.onFlaw(key, DISPUTED);
      return outcome;
    });
  }

  #append(key: Buffer, payload: Buffer, atMs: number): ExportOutcome {
    if (atMs === GONE) return "gone";
    const type = payload[0] as number;
    if (type === RDB_TYPE.module) this.#deps.onDocument();
    this.#writeHead(key, type, atMs);
    this.#deps.file.raw(payload.subarray(1, -RDB_FOOTER_BYTES));
    return "written";
  }

  #writeHead(key: Buffer, type: number, atMs: number): void {
    const { file } = this.#deps;
    if (type === RDB_TYPE.hashWithExpiries) file.requireVersion(FIELD_EXPIRY_RDB_VERSION);
    if (atMs !== NEVER) {
      file.fields.bytes.u8(OPCODE.expiryMs);
      file.fields.fixed(BigInt(Math.min(atMs, Number.MAX_SAFE_INTEGER)));
    }
    file.fields.bytes.u8(type);
    file.string(key);
  }

  /**
   * Writes the value's elements to the file. Returns true on success, or false if a collection turns out to be empty.
   * `hasExpiries` selects the hash encoding with field expiries. If that encoding turns out to be needed but was not selected, it
   * returns "hasExpiries", and the caller must start over.
   */
  async #writePieces(value: SourceValue, hasExpiries: boolean): Promise<boolean | "hasExpiries"> {
    const { file } = this.#deps;
    const { type } = value;
    const setCount = file.beginCount();
    const names = new NameSet(file.path);
    const step = type === "hash" || type === "zset" ? 2 : 1;
    let count = 0;
    try {
      for await (const elements of this.#reader.readPieces(value)) {
        if (elements.expiries !== undefined && !hasExpiries) return "hasExpiries";
        for (let index = 0; index < elements.length; index += step) {
          const name = elements[index] as Buffer;
          if (type === "string") {
            file.raw(name);
            count += name.length;
          } else if (type === "list" || names.add(name)) {
            if (hasExpiries) file.fields.length(Math.min(elements.expiries?.[index / 2] ?? 0, MAX_FIELD_EXPIRY_MS));
            file.string(name);
            if (type === "hash") file.string(elements[index + 1] as Buffer);
            if (type === "zset") file.fields.double(Number(String(elements[index + 1]).replace("inf", "Infinity")));
            count++;
          }
        }
      }
    } finally {
      names.close();
    }
    setCount(count);
    return count > 0 || type === "string";
  }

  /** Returns the key's expiry in ms since 1970, or NEVER, or GONE. */
  async #readExpiry(key: Buffer): Promise<number> {
    if (this.#hasExpireTime) return Number(await this.#source.call(["PEXPIRETIME", key]));
    const leftMs = Number(await this.#source.call(["PTTL", key]));
    return leftMs < 0 ? leftMs : Math.floor(this.#deps.clock.wallMs()) + leftMs;
  }
}
