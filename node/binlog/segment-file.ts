/**
 * Holds the file of the segment being written, and switches to the next segment's file.
 * Invariant: the bytes of a failed write are truncated from the file before another turn is written.
 */

import { present } from "../base/assert.ts";
import type { FileSystem, LogFile } from "./file-system.ts";
import type { LogIndex, Segment } from "./log-index.ts";
import type { SegmentStart } from "./segment-start.ts";
import type { LogSyncer } from "./syncer.ts";

export interface SegmentFileDeps {
  readonly files: FileSystem;
  readonly index: LogIndex;
  readonly syncer: LogSyncer;
}

export class SegmentFile {
  /** The random number in the current segment's header. See `SegmentHeader.seal`. */
  seal = 0;
  readonly #directory: string;
  readonly #deps: SegmentFileDeps;
  readonly #onCutBack: () => void;
  #file: LogFile | undefined;
  #segment: Segment | undefined;
  #mustCutBack = false;

  constructor(directory: string, deps: SegmentFileDeps, onCutBack: () => void) {
    this.#onCutBack = onCutBack;
    this.#directory = directory;
    this.#deps = deps;
  }

  get file(): LogFile {
    return present(this.#file, "the file of a log that is started");
  }

  get segment(): Segment {
    return present(this.#segment, "the segment of a log that is started");
  }

  /** Creates a segment's file, and writes its header and initial records. If the write fails, the file is deleted. */
  create({ segment, bytes }: SegmentStart): LogFile {
    const { files } = this.#deps;
    const file = files.open(segment.path, "create");
    try {
      file.write(bytes, { start: 0, end: segment.sizeBytes }, 0);
    } catch (thrown) {
      file.close();
      files.remove(segment.path);
      throw thrown;
    }
    return file;
  }

  /** Makes `segment` the segment that is being written, and registers it with the index and the syncer. */
  enter({ segment, seal }: SegmentStart, file: LogFile): void {
    const { files, index, syncer } = this.#deps;
    this.#file = file;
    this.seal = seal;
    this.#segment = segment;
    index.addSegment(segment);
    const path = this.#directory;
    const directory = { syncNow: () => files.syncDirectory(path), sync: () => files.syncDirectoryInBackground(path) };
    syncer.startFile(segment.firstSequence, segment.path, { file, directory });
  }

  /** Tries to truncate the file after a failed write, any part of which may have reached the file. */
  discardFailedWrite(): void {
    this.#mustCutBack = true;
    try {
      this.cutBack();
    } catch {
      // The truncation is retried before the next write. Writes are refused until it succeeds.
    }
  }

  /** Truncates any bytes that a failed write left in the file, and with them the zeros ahead of the log. */
  cutBack(): void {
    if (!this.#mustCutBack) return;
    this.file.truncate(this.segment.sizeBytes);
    this.#onCutBack();
    this.#mustCutBack = false;
  }
}
