/**
 * Writes the payload of a very large entry to a temporary ("staged") file in steps,
 * so that no single turn has to write all of it.
 *
 * Space for a segment's start and for the entry's header is reserved at the front of the file.
 * When the entry is appended, these are filled in, and the file is renamed to become the next segment.
 * Until then the file is not part of the log: recovery ignores it, and the next startup deletes it.
 *
 * Staging is only an optimization. If it fails, the entry is written at the end of its turn like any other.
 */

import type { Clock, Timer } from "../base/clock.ts";
import { unlessDiskFails } from "../base/errors.ts";
import { ENTRY_HEADER_BYTES } from "./entry.ts";
import type { FileSystem, LogFile } from "./file-system.ts";
import { RECORD_HEADER_BYTES } from "./segment.ts";

/**
 * An entry's payload of at least this size is written to a staged file in steps. Writing it at once would block for 5 to 10 ms.
 * The threshold is not lower, because each staged file becomes a new segment.
 */
export const STAGED_FROM_BYTES = 8 * 1024 * 1024;
/** Staged files are limited because each holds a file descriptor. */
const MAX_STAGED_FILES = 16;
/** A staged file is deleted if, after this time, it has neither become a log segment nor been discarded. */
const KEEP_MS = 60_000;
const SUFFIX = ".staged";

export interface StagedFile {
  readonly path: string;
  readonly file: LogFile;
  /**
   * The file offset at which the entry's record begins.
   * The bytes before it are reserved for a segment's header and first records.
   */
  readonly recordOffset: number;
  payloadBytes: number;
}

export class Staging {
  readonly #directory: string;
  readonly #files: FileSystem;
  readonly #clock: Clock;
  readonly #open = new Map<StagedFile, Timer>();
  #madeCount = 0;
  #removals = Promise.resolve();

  constructor(directory: string, files: FileSystem, clock: Clock) {
    this.#directory = directory;
    this.#files = files;
    this.#clock = clock;
  }

  get isIdle(): boolean {
    return this.#open.size === 0;
  }

  /** Resolves when all staged files are deleted. */
  stop(): Promise<void> {
    for (const staged of this.#open.keys()) this.discard(staged);
    return this.#removals;
  }

  /** Creates a staged file. Returns undefined if too many are open, or on a disk error. */
  open(recordOffset: number): StagedFile | undefined {
    if (this.#open.size >= MAX_STAGED_FILES) return undefined;
    const path = `${this.#directory}/${++this.#madeCount}${SUFFIX}`;
    const file = unlessDiskFails(() => this.#files.open(path, "create"));
    if (file === undefined) return undefined;
    const staged = { path, file, recordOffset, payloadBytes: 0 };
    this.#open.set(
      staged,
      this.#clock.after(KEEP_MS, () => this.discard(staged)),
    );
    return staged;
  }

  /**
   * Appends `piece` to the payload. Returns false if the file is no longer staged, or if the write fails.
   * A failed write discards the file.
   */
  write(staged: StagedFile, piece: Buffer): boolean {
    if (!this.#open.has(staged)) return false;
    const position = staged.recordOffset + RECORD_HEADER_BYTES + ENTRY_HEADER_BYTES + staged.payloadBytes;
    const isWritten = unlessDiskFails(() => {
      staged.file.write(piece, { start: 0, end: piece.length }, position);
      return true;
    });
    if (isWritten) staged.payloadBytes += piece.length;
    else this.discard(staged);
    return isWritten === true;
  }

  /** Transfers the file to the caller, who must rename it or call `remove`. Returns false if it was already discarded or taken. */
  take(staged: StagedFile): boolean {
    this.#open.get(staged)?.cancel();
    return this.#open.delete(staged);
  }

  /** Deletes the staged file, unless `take` has already handed it over to become a segment. */
  discard(staged: StagedFile): void {
    if (this.take(staged)) this.remove(staged);
  }

  remove({ file, path }: StagedFile): void {
    unlessDiskFails(() => file.close());
    // If the removal fails, the next startup deletes the file.
    this.#removals = Promise.allSettled([this.#removals, this.#files.removeInBackground(path)]).then(() => undefined);
  }
}

/** Creates the log's directory if it is missing, and deletes the staged files that the previous process left. */
export function prepareLogDirectory(files: FileSystem, directory: string): void {
  files.makeDirectory(directory);
  for (const name of files.list(directory)) if (name.endsWith(SUFFIX)) files.remove(`${directory}/${name}`);
}
