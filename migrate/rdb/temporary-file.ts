/** A temporary file with random access, in the directory of an export's output. Failures are OperatingErrors `NotWritten`. */

import { randomBytes } from "node:crypto";
import { closeSync, fsync, ftruncateSync, openSync, readSync, renameSync, rmSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { assert } from "../../node/base/assert.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import { followLinks } from "../../node/base/files/links.ts";
import { syncDirectory } from "../../node/base/files/whole-file.ts";

export class TemporaryFile {
  readonly path: string;
  /** The output's path as the user gave it, for messages. */
  readonly #name: string;
  readonly #finalPath: string;
  readonly #fd: number;
  #isOpen = true;

  constructor(path: string) {
    this.#name = path;
    this.#finalPath = this.#attempt(() => followLinks(path));
    this.path = `${this.#finalPath}.${randomBytes(4).toString("hex")}.tmp`;
    this.#fd = this.#attempt(() => openSync(this.path, "wx+", 0o600));
  }

  /** Unlinks the open file, so that it disappears with the process, even after a crash. */
  unlink(): this {
    this.#attempt(() => rmSync(this.path));
    return this;
  }

  read(out: Buffer, offset: number): void {
    for (let at = 0; at < out.length;) {
      at += this.#attempt(() => {
        const count = readSync(this.#fd, out, at, out.length - at, offset + at);
        if (count === 0) throw new Error(`${this.path} was truncated`);
        return count;
      });
    }
  }

  write(bytes: Buffer, offset: number): void {
    assert(this.#isOpen, "a closed file is not written");
    for (let at = 0; at < bytes.length;) {
      at += this.#attempt(() => writeSync(this.#fd, bytes, at, bytes.length - at, offset + at));
    }
  }

  truncate(sizeBytes: number): void {
    this.#attempt(() => ftruncateSync(this.#fd, sizeBytes));
  }

  /** Syncs the file, and renames it to its final path. */
  async publish(signal: AbortSignal): Promise<void> {
    await promisify(fsync)(this.#fd).catch((error: unknown) => Promise.reject(this.#failure(error)));
    signal.throwIfAborted();
    this.#attempt(() => {
      renameSync(this.path, this.#finalPath);
      syncDirectory(dirname(this.#finalPath));
    });
  }

  /** Closes the file, and deletes it unless it was published. */
  close(): void {
    if (this.#isOpen) closeSync(this.#fd);
    this.#isOpen = false;
    rmSync(this.path, { force: true });
  }

  #attempt<Result>(work: () => Result): Result {
    try {
      return work();
    } catch (error) {
      throw this.#failure(error);
    }
  }

  #failure(cause: unknown): OperatingError {
    return new OperatingError("NotWritten", `${this.#name} cannot be written: ${messageOf(cause)}`, { cause });
  }
}
