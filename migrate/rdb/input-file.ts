/**
 * An RDB file that is open for reading. Reads are synchronous, so the parsers need no `await`.
 * They can start at any offset, so a value can be read again if writing it to the target fails.
 */

import { closeSync, constants, fstatSync, openSync, readSync } from "node:fs";
import { nextTurn } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";

export interface ByteSource {
  readonly sizeBytes: number;
  /** Fills `out` with the bytes from `offset` on, which must exist. */
  read(out: Buffer, offset: number): void;
}

export interface ImportedFile extends ByteSource {
  /** @throws OperatingError `Unreadable` if the file has changed since it was opened. */
  refuseChange(): void;
  close(): void;
}

const ZEROS_STEP_BYTES = 1024 * 1024;

/**
 * Whether the file has no byte other than zero from `offset` on. Tools that write whole blocks, such as `dd`, leave such padding.
 * Rejects with the signal's reason.
 */
export async function hasOnlyZerosFrom(file: ByteSource, offset: number, signal: AbortSignal): Promise<boolean> {
  const zeros = Buffer.alloc(Math.min(ZEROS_STEP_BYTES, file.sizeBytes - offset));
  const buffer = Buffer.allocUnsafe(zeros.length);
  for (let at = offset; at < file.sizeBytes; at += buffer.length) {
    const bytes = buffer.subarray(0, file.sizeBytes - at);
    file.read(bytes, at);
    if (!bytes.equals(zeros.subarray(0, bytes.length))) return false;
    await nextTurn();
    signal.throwIfAborted();
  }
  return true;
}

export class InputFile implements ImportedFile {
  readonly sizeBytes: number;
  readonly #path: string;
  readonly #fd: number;
  readonly #modifiedMs: number;

  /** @throws OperatingError `Unreadable` */
  constructor(path: string) {
    this.#path = path;
    try {
      // Without O_NONBLOCK, opening a named pipe would wait for its writer.
      this.#fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    } catch (error) {
      // Do not print a path that contains `@`. It may be a mistyped URL with a password.
      const shown = path.includes("@") ? "the source" : path;
      const why =
        codeOf(error) === "ENOENT" ? "is neither a file nor a redis:// URL" : `cannot be read (${codeOf(error)})`;
      throw new OperatingError("Unreadable", `${shown} ${why}`);
    }
    const stats = fstatSync(this.#fd);
    this.sizeBytes = stats.size;
    this.#modifiedMs = stats.mtimeMs;
    if (stats.isFile()) return;
    this.close();
    const why = "the import reads it several times, so save it to a file first";
    throw new OperatingError("Unreadable", `${path} is not a regular file: ${why}`);
  }

  /** @throws OperatingError `Unreadable` */
  read(out: Buffer, offset: number): void {
    for (let at = 0; at < out.length;) {
      let count: number;
      try {
        count = readSync(this.#fd, out, at, out.length - at, offset + at);
      } catch (error) {
        const message = `${this.#path} cannot be read at offset ${offset + at}: ${messageOf(error)}`;
        throw new OperatingError("Unreadable", message, { cause: error });
      }
      if (count === 0) throw this.#changed();
      at += count;
    }
  }

  /**
   * Throws OperatingError `Unreadable` if the open file was modified.
   * A Redis save is harmless, because it renames a new file over the path.
   */
  refuseChange(): void {
    const { size, mtimeMs } = fstatSync(this.#fd);
    if (size !== this.sizeBytes || mtimeMs !== this.#modifiedMs) throw this.#changed();
  }

  close(): void {
    closeSync(this.#fd);
  }

  #changed(): OperatingError {
    const remedy = "wait until it is complete, and import it again with --replace";
    return new OperatingError("Unreadable", `${this.#path} was changed during the import: ${remedy}`);
  }
}
