/**
 * Provides random access to a gzipped RDB file, by unpacking it into a temporary file first.
 * The temporary file is unlinked, so it disappears with the process.
 */

import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { finished } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { readDialect } from "./file-records.ts";
import type { SurveyDeps } from "./file-survey.ts";
import { type ByteSource, hasOnlyZerosFrom, type ImportedFile } from "./input-file.ts";
import { TemporaryFile } from "./temporary-file.ts";

const STEP_BYTES = 256 * 1024;
/** The RDB header is checked once this many bytes are unpacked. They suffice to recognize the file's format. */
const HEAD_BYTES = 512;

export function isGzip(file: ByteSource): boolean {
  const head = Buffer.alloc(Math.min(2, file.sizeBytes));
  file.read(head, 0);
  return head.toString("hex") === "1f8b";
}

export class UnpackedFile implements ImportedFile {
  sizeBytes = 0;
  /** Describes damage to the gzip data, if any, such as "is a truncated gzip file: …". It is printed after the file's name. */
  damage: string | undefined;
  readonly #packed: ImportedFile;
  #file: TemporaryFile | undefined;

  constructor(packed: ImportedFile) {
    this.#packed = packed;
  }

  get packedBytes(): number {
    return this.#packed.sizeBytes;
  }

  /**
   * Unpacks the gzip file into the temporary file. Damaged gzip data sets `damage`, and does not throw.
   * @throws OperatingError `NotWritten` or `Unreadable`, DamagedFile if the contents are not an RDB file, or the signal's reason.
   */
  async unpack({ signal, onProgress }: SurveyDeps): Promise<void> {
    const packed = this.#packed;
    function* readSteps(): Generator<Buffer> {
      for (let offset = 0; offset < packed.sizeBytes; offset += STEP_BYTES) {
        const bytes = Buffer.allocUnsafe(Math.min(STEP_BYTES, packed.sizeBytes - offset));
        packed.read(bytes, offset);
        onProgress(offset);
        yield bytes;
      }
    }
    const source = Readable.from(readSteps(), { highWaterMark: 1 });
    const gunzip = createGunzip({ chunkSize: STEP_BYTES });
    // Use a `data` listener, so that everything before a damaged spot is unpacked.
    // An async iterator would lose its buffered bytes on the error.
    gunzip.on("data", (bytes: Buffer) => {
      try {
        this.#append(bytes);
      } catch (error) {
        gunzip.destroy(error as Error);
      }
    });
    source.on("error", (error) => gunzip.destroy(error)).pipe(gunzip);
    try {
      await finished(gunzip, { signal, writable: false });
      const restBytes = packed.sizeBytes - gunzip.bytesWritten;
      if (!(await hasOnlyZerosFrom(packed, gunzip.bytesWritten, signal)))
        this.damage = `has ${restBytes} bytes after its gzip data, from offset ${gunzip.bytesWritten} on`;
    } catch (error) {
      signal.throwIfAborted();
      const code = codeOf(error) ?? "";
      if (code === "NotWritten") throw cannotUnpack(error as OperatingError);
      if (!code.startsWith("Z_")) throw error;
      this.damage =
        code === "Z_BUF_ERROR"
          ? `is a truncated gzip file: it ends at offset ${packed.sizeBytes}`
          : `is a damaged gzip file: ${messageOf(error)}, at or after offset ${gunzip.bytesWritten}`;
    } finally {
      source.destroy();
      gunzip.destroy();
    }
    packed.refuseChange();
  }

  read(out: Buffer, offset: number): void {
    this.#file?.read(out, offset);
  }

  /** Does nothing, because no other process can open the unlinked temporary file. */
  refuseChange(): void {}

  close(): void {
    this.#file?.close();
  }

  #append(bytes: Buffer): void {
    const offset = this.sizeBytes;
    this.#file ??= new TemporaryFile(join(tmpdir(), "pika-import")).unlink();
    this.#file.write(bytes, offset);
    this.sizeBytes += bytes.length;
    // Check the RDB header early, so that a file in another format is refused before it fills the disk.
    if (offset < HEAD_BYTES && this.sizeBytes >= HEAD_BYTES) readDialect(this);
  }
}

function cannotUnpack({ cause }: OperatingError): OperatingError {
  const remedy = "set TMPDIR to a directory with room for the unpacked file, or unpack it with gunzip";
  return new OperatingError("NotWritten", `cannot unpack into ${tmpdir()}: ${messageOf(cause)}; ${remedy}`, { cause });
}
