/**
 * The file of the segment that the log is written to, and the step from one such file to the next.
 * Invariant: behind the segment's size the file holds nothing of a failed turn when another turn is written.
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
  /** See SegmentHeader. */
  seal = 0;
  readonly #directory: string;
  readonly #deps: SegmentFileDeps;
  #file: LogFile | undefined;
  #segment: Segment | undefined;
  #mustCutBack = false;

  constructor(directory: string, deps: SegmentFileDeps) {
    this.#directory = directory;
    this.#deps = deps;
  }

  get file(): LogFile {
    return present(this.#file, "the file of a log that is started");
  }

  get segment(): Segment {
    return present(this.#segment, "the segment of a log that is started");
  }

  /** Makes a new segment's file with its start in it. Where that fails, no such file is left. */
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

  /** From now on the log is written to this segment. */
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

  /** A write has failed, and any part of it may be in the file. */
  discardFailedWrite(): void {
    this.#mustCutBack = true;
    try {
      this.cutBack();
    } catch {
      // It is tried again before the next write, which is refused until it succeeds.
    }
  }

  /** Takes what a failed write may have left out of the file. */
  cutBack(): void {
    if (!this.#mustCutBack) return;
    this.file.truncate(this.segment.sizeBytes);
    this.#mustCutBack = false;
  }
}
