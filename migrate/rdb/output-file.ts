/**
 * Writes an RDB file under a temporary name, and renames it once it is complete and synced.
 * Written bytes can still be overwritten or truncated, until `settle` reads them back and adds them to the checksum.
 * A disk error is thrown as OperatingError `NotWritten`.
 */

import { statSync } from "node:fs";
import { assert } from "../../node/base/assert.ts";
import { RdbWriter } from "../../node/base/bytes/rdb-payload.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { FileChecksum } from "./file-checksum.ts";
import { OPCODE } from "./opcodes.ts";
import { TemporaryFile } from "./temporary-file.ts";

const BUFFER_BYTES = 256 * 1024;
const MAGIC = "REDIS";
const MAX_COUNT = 0xffffffff;

export class OutputFile {
  readonly path: string;
  /** The buffer for the next fields. Callers must call `flushIfFull` regularly to keep it small. */
  readonly fields = new RdbWriter();
  readonly #file: TemporaryFile;
  #checksum: FileChecksum;
  #version = 0;
  #flushedBytes = 0;

  constructor(path: string) {
    // Accept only a regular file. The final rename would replace a device or a pipe instead of writing to it.
    if (path === "" || path === "-" || path.endsWith("/") || isSomethingElse(path)) {
      throw new OperatingError("NotWritten", `'${path}' is not a regular file: name a file such as dump.rdb`);
    }
    this.path = path;
    this.#file = new TemporaryFile(path);
    this.#checksum = new FileChecksum(this.#file);
  }

  get offset(): number {
    return this.#flushedBytes + this.fields.bytes.length;
  }

  /** The RDB version in its header. */
  get version(): number {
    return this.#version;
  }

  /**
   * Makes the file's header state at least this RDB version.
   * If the header changes, the checksum is computed again from the start.
   */
  requireVersion(version: number): void {
    if (version <= this.#version) return;
    const header = Buffer.from(`${MAGIC}${String(version).padStart(4, "0")}`);
    this.#version = version;
    this.#checksum = new FileChecksum(this.#file);
    if (this.offset === 0) this.raw(header);
    else this.overwrite(header, 0);
  }

  raw(bytes: Buffer): void {
    if (bytes.length < BUFFER_BYTES) {
      this.fields.bytes.raw(bytes, 0, bytes.length);
      this.flushIfFull();
    } else this.#file.write(bytes, this.leaveRoom(bytes.length));
  }

  string(bytes: Buffer): void {
    if (bytes.length < BUFFER_BYTES) {
      this.fields.string(bytes);
      this.flushIfFull();
    } else {
      this.fields.length(bytes.length);
      this.raw(bytes);
    }
  }

  /** Writes a placeholder for a count or a length. Returns the function that fills it in. */
  beginCount(): (count: number) => void {
    this.fields.length(MAX_COUNT);
    const offset = this.offset - 4;
    return (count) => {
      if (count > MAX_COUNT) throw new OperatingError("Refused", "it has more elements than Redis can hold");
      const bytes = Buffer.alloc(4);
      bytes.writeUInt32BE(count);
      this.overwrite(bytes, offset);
    };
  }

  /** Reserves `sizeBytes` in the file, and returns their offset. The caller must fill them later, with `overwrite`. */
  leaveRoom(sizeBytes: number): number {
    this.#flush();
    this.#flushedBytes += sizeBytes;
    return this.#flushedBytes - sizeBytes;
  }

  overwrite(bytes: Buffer, offset: number): void {
    assert(offset >= this.#checksum.offset, "settled bytes do not change");
    this.#flush();
    this.#file.write(bytes, offset);
  }

  /** Discards the bytes from `offset` on. */
  truncate(offset: number): void {
    assert(offset >= this.#checksum.offset, "settled bytes do not change");
    this.#flush();
    this.#file.truncate(offset);
    this.#flushedBytes = offset;
  }

  flushIfFull(): void {
    if (this.fields.bytes.length >= BUFFER_BYTES) this.#flush();
  }

  /** Adds all written bytes to the checksum. They can then no longer be overwritten or truncated. */
  async settle(signal: AbortSignal): Promise<void> {
    this.#flush();
    await this.#checksum.advance(this.#flushedBytes, signal);
  }

  /** Writes the end mark and the checksum, and renames the file to its final path. */
  async finish(signal: AbortSignal): Promise<void> {
    this.fields.bytes.u8(OPCODE.end);
    await this.settle(signal);
    this.fields.fixed(this.#checksum.value);
    this.#flush();
    await this.#file.publish(signal);
  }

  /** Closes the file, and deletes it unless `finish` has succeeded. */
  close(): void {
    this.#file.close();
  }

  #flush(): void {
    const { bytes } = this.fields;
    this.#file.write(bytes.written(), this.#flushedBytes);
    this.#flushedBytes += bytes.length;
    bytes.length = 0;
  }
}

/** Returns whether the path exists and is not a regular file. It ignores errors, because creating the file reports them. */
function isSomethingElse(path: string): boolean {
  try {
    return !statSync(path).isFile();
  } catch {
    return false;
  }
}
