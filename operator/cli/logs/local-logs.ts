/** The log files of a local cluster. */

import { existsSync, readdirSync } from "node:fs";
import { open } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { type Clock, delay } from "../../../node/base/clock.ts";
import type { StateDirectory } from "../local/state-directory.ts";
import { splitLines } from "../text-lines.ts";
import type { LogRead, LogSource, RawLine } from "./log-source.ts";

const POLL_MS = 200;
const CHUNK_BYTES = 256 * 1024;
const LF = 10;

export class LocalLogs {
  readonly #state: StateDirectory;
  readonly #clock: Clock;
  readonly #known = new Map<string, LogSource>();

  constructor(state: StateDirectory, clock: Clock) {
    this.#state = state;
    this.#clock = clock;
  }

  list(): LogSource[] {
    const directory = dirname(this.#state.logFile("any"));
    const files = existsSync(directory) ? readdirSync(directory).filter((file) => file.endsWith(".log")) : [];
    return files.toSorted().map((file) => {
      const name = file.slice(0, -".log".length);
      const source = this.#known.get(name) ?? new LogFile(name, this.#state, this.#clock);
      this.#known.set(name, source);
      return source;
    });
  }
}

class LogFile implements LogSource {
  readonly name: string;
  readonly alias: string | undefined;
  readonly role: string;
  readonly hasMore = true;
  readonly #path: string;
  readonly #clock: Clock;
  #offset = 0;
  #inode = 0;
  #changedMs = 0;

  constructor(name: string, state: StateDirectory, clock: Clock) {
    this.name = name;
    this.role = name.split("-")[0] ?? "";
    this.alias = this.role === "node" ? `${basename(state.path)}-nodes-${name.slice("node-".length)}` : undefined;
    this.#path = state.logFile(name);
    this.#clock = clock;
  }

  async *read({ follows, signal }: LogRead): AsyncGenerator<RawLine> {
    for (;;) {
      for await (const text of splitLines(this.#readNew(follows))) {
        // The log lines of a restore have no timestamps, so use the file's modification time.
        yield this.role === "restore" ? { text, timeMs: this.#changedMs } : { text };
      }
      if (!follows) return;
      await delay(this.#clock, POLL_MS, signal);
    }
  }

  /**
   * Yields the bytes that were appended to the file since the last call.
   * With `waitsForEnd`, an unterminated last line is left for the next call.
   */
  async *#readNew(waitsForEnd: boolean): AsyncGenerator<Buffer> {
    const file = await open(this.#path);
    try {
      const { size, ino, mtimeMs } = await file.stat();
      this.#changedMs = mtimeMs;
      // Read from the start if the file was rotated or truncated.
      if (ino !== this.#inode || size < this.#offset) this.#offset = 0;
      this.#inode = ino;
      while (this.#offset < size) {
        const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES, this.#offset);
        const read = buffer.subarray(0, bytesRead);
        const wholeBytes = read.lastIndexOf(LF) + 1;
        const takenBytes = wholeBytes > 0 || (waitsForEnd && bytesRead < CHUNK_BYTES) ? wholeBytes : bytesRead;
        if (takenBytes === 0) return;
        this.#offset += takenBytes;
        yield read.subarray(0, takenBytes);
      }
    } finally {
      await file.close();
    }
  }
}
