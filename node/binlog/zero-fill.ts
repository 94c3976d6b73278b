/**
 * Keeps zeros ahead of the log while replies wait for small syncs (docs/formats/binlog.md, "Zeros ahead of the log").
 * A sync that makes a file longer must also commit the file system's journal, which triples its time on a cloud volume.
 * With zeros ahead, only the first sync after each step of zeros does that.
 * A few zeros also reserve disk space for records that must not fail (`reserve`).
 *
 * Invariants
 * 1. Zeros never replace a record. A step is written on another thread in append mode, so the kernel puts it at the file's end
 *    even if the log has overtaken it meanwhile.
 * 2. Only the newest segment has zeros. The writer starts no segment while `isWriting`, and calls `trim` first.
 */

import { assert } from "../base/assert.ts";
import { unlessDiskFails } from "../base/errors.ts";
import type { FileSystem } from "./file-system.ts";
import type { SegmentFile } from "./segment-file.ts";

const KIB = 1024;
/** The number of awaited syncs that a decision needs, so that a single sync, as at an election, causes no zeros. */
const SAMPLE_SYNCS = 8;
/** Zeros double the bytes that the log writes. With larger syncs than this on average, they would cost too much throughput. */
const MAX_SYNC_BYTES = 128 * KIB;
/** A step lasts for about this many syncs, within the bounds below. */
const STEP_SYNCS = 128;
/** A cloud volume writes this much in one operation. */
const MIN_STEP_BYTES = 256 * KIB;
const MAX_STEP_BYTES = 1024 * KIB;
/** The next step is written when less than this share of the last one is left. */
const REFILL_SHARE = 1 / 4;
/** A shorter rest of a segment is not worth a step. */
const MIN_REST_BYTES = 16 * KIB;

let zeros: Buffer | undefined;

export interface ZeroFillDeps {
  readonly files: Pick<FileSystem, "writeInBackground">;
  readonly current: Pick<SegmentFile, "file" | "segment">;
  readonly writer: { readonly writtenBytes: number; readonly segmentBytes: number };
  readonly staging: { readonly isIdle: boolean };
}

export class ZeroFill {
  readonly #deps: ZeroFillDeps;
  /** The file's size after the last zeros were written, or 0 if the file has no zeros. */
  #endBytes = 0;
  #stepBytes = MIN_STEP_BYTES;
  /** The awaited syncs since the last decision, and the writer's `writtenBytes` at that time. */
  #syncCount = 0;
  #sampledFromBytes = 0;
  #writing: Promise<void> | undefined;
  #isStopped = false;

  constructor(deps: ZeroFillDeps) {
    this.#deps = deps;
  }

  get isWriting(): boolean {
    return this.#writing !== undefined;
  }

  /** Call this after each sync that a reply has waited for. It starts the next step if one is due. */
  noteAwaitedSync(): void {
    const { current, writer, staging } = this.#deps;
    // A staged file is about to become the next segment, which a step in flight would prevent.
    if (++this.#syncCount < SAMPLE_SYNCS || this.isWriting || this.#isStopped || !staging.isIdle) return;
    const { sizeBytes } = current.segment;
    if (this.#endBytes - sizeBytes >= REFILL_SHARE * this.#stepBytes) return;
    const syncBytes = Math.ceil((writer.writtenBytes - this.#sampledFromBytes) / this.#syncCount);
    this.#syncCount = 0;
    this.#sampledFromBytes = writer.writtenBytes;
    const restBytes = writer.segmentBytes - Math.max(this.#endBytes, sizeBytes);
    if (syncBytes > MAX_SYNC_BYTES || restBytes < MIN_REST_BYTES) return;
    this.#stepBytes = Math.min(MAX_STEP_BYTES, Math.max(MIN_STEP_BYTES, STEP_SYNCS * syncBytes));
    this.#writing = this.#append(Math.min(this.#stepBytes, restBytes));
  }

  /** Makes sure that the file has `sizeBytes` of zeros after its last record. @throws the file system's errors. */
  reserve(sizeBytes: number): void {
    const { file, segment } = this.#deps.current;
    if (this.#endBytes >= segment.sizeBytes + sizeBytes) return;
    try {
      file.write(Buffer.alloc(sizeBytes), { start: 0, end: sizeBytes }, segment.sizeBytes);
    } finally {
      this.#measure();
    }
  }

  /** Call this when the file has been truncated to its last record. */
  noteCut(): void {
    this.#endBytes = 0;
  }

  /** Truncates the file to `sizeBytes`, the end of its last record, if it has zeros. @throws the file system's errors. */
  trim(sizeBytes: number): void {
    assert(!this.isWriting, "no zeros are in flight when a segment ends");
    if (this.#endBytes > sizeBytes) this.#deps.current.file.truncate(sizeBytes);
    this.noteCut();
  }

  /** Resolves when no zeros are being written, and none will be. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#writing;
  }

  async #append(sizeBytes: number): Promise<void> {
    const { files, current } = this.#deps;
    zeros ??= Buffer.alloc(MAX_STEP_BYTES);
    // The log works without zeros, and its own next write reports a full or failing disk.
    await files
      .writeInBackground(current.segment.path, zeros.subarray(0, sizeBytes), { mode: "append" })
      .catch(() => undefined);
    this.#measure();
    this.#writing = undefined;
  }

  #measure(): void {
    // If the size is unknown, assume that there are zeros to trim.
    this.#endBytes = unlessDiskFails(() => this.#deps.current.file.sizeBytes()) ?? Number.POSITIVE_INFINITY;
  }
}
