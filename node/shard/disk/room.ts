/**
 * Decides whether the disk has room for more data. Below the watermark, writes that need room are refused with a clear error.
 * Deletes, flushes and compactions continue.
 * The state is updated once a second, and at once when a write finds the disk full.
 * Such a write also releases the reserve file (reserve.ts).
 * The space needed to rebuild the reserve does not count as room for clients, so they cannot use up what recovery needs.
 */

import { type Clock, every, type Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { formatBytes } from "../../base/text/format-bytes.ts";
import type { FileSystem } from "../../binlog/file-system.ts";
import { effectiveVolumeBytes, lowRoomBytes, WATERMARK_SHARE } from "../../meta/reports/disk-report.ts";
import { DiskHealth } from "./health.ts";
import { DiskReserve, probeDisk } from "./reserve.ts";
import { SourceRoom, type SourceSpace } from "./source-room.ts";

const CHECK_EVERY_MS = 1000;
const MIB = 1024 * 1024;
/** The free space needed to open the database: two memtables of 16 MiB become SST files, and the log grows meanwhile. */
const OPEN_BYTES = 48 * MIB;
/**
 * The free space needed to reopen the database, as a fraction of the reserve file's target size, which grows with the memtables.
 * It applies when it exceeds OPEN_BYTES.
 */
const OPEN_SHARE = 3 / 4;
/** The reserve takes no more than this share of a disk, except on a very small one. */
const RESERVE_SHARE = 1 / 16;
/**
 * The least reserve on a small disk. Each time RocksDB opens, it preallocates 4 MiB for a new manifest before it recovers its
 * memtables and removes the old manifest.
 */
const SMALL_DISK_RESERVE_BYTES = 8 * MIB;
const SMALL_DISK_RESERVE_SHARE = 1 / 4;
/** Copies leave this much room for clients. On a small disk, they leave RESERVE_SHARE of the disk instead. */
const COPY_MARGIN_BYTES = 256 * MIB;

/** A database that finds the disk full twice within this time, although space is free, is out of inodes or quota. */
const REOPEN_AGAIN_MS = 30_000;

/** Returns the default watermark: the space that compactions and the log need while clients' writes are refused. */
function defaultWatermarkBytes(diskBytes: number): number {
  return Math.max(512 * MIB, diskBytes * WATERMARK_SHARE);
}

export interface DiskRoomOptions {
  readonly directory: string;
  /** Bytes that must be available for writes; by default 512 MiB or a twentieth of `effectiveVolumeBytes`, whichever is more. */
  readonly watermarkBytes: number | undefined;
  /** The maximum size of the reserve file (reserve.ts). A small disk gets a smaller file, and 0 means no file. */
  readonly reserveLimitBytes: number;
}

export interface DiskRoomDeps {
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "info" | "warn" | "error">;
}

export class DiskRoom {
  readonly health: DiskHealth;
  /** Keeps the snapshots that this node sends from filling its own disk. */
  readonly sources = new SourceRoom(() => this.#measureSpace());
  availableBytes = 0;
  sizeBytes = 0;
  /** The size of the node's own files. */
  dataBytes: () => number = () => 0;
  /**
   * The size of the log that only the archiver needs. It is deleted before the disk is full, so it does not count as a shortage.
   * `archiveLogBytes` is its value at the last measurement of the free space.
   */
  measureArchiveLog: () => number = () => 0;
  archiveLogBytes = 0;
  /** The database's estimate of the disk space that its largest compaction needs. The default watermark rises with it. */
  compactionBytes = 0;
  /**
   * The part of `compactionBytes` that may soon be written to blob files.
   * Incoming snapshots must leave this much space free, even if the watermark is lower.
   */
  blobCompactionBytes = 0;
  #watermarkBytes: number | undefined;
  readonly #options: DiskRoomOptions;
  readonly #files: FileSystem;
  readonly #clock: Clock;
  #reserve: DiskReserve | undefined;
  #growing: Promise<void> | undefined;
  #hasRoom = true;
  /** Writes are refused when the disk's available space is below this. */
  #floorBytes = 0;
  #error: string | undefined;
  #lastingError: string | undefined;
  #timer: Timer | undefined;
  #reopenedMs = Number.NEGATIVE_INFINITY;

  constructor(options: DiskRoomOptions, deps: DiskRoomDeps) {
    this.health = new DiskHealth({ ...deps, probe: () => probeDisk(deps.files, options.directory) });
    this.#options = options;
    this.#watermarkBytes = options.watermarkBytes;
    this.#files = deps.files;
    this.#clock = deps.clock;
  }

  /**
   * Deletes the reserve file if the database and the log might otherwise lack the room to open. Call it before opening them.
   * The data directory must exist.
   */
  prepareStart(): void {
    this.#reserve = new DiskReserve(this.#files, this.#options.directory);
    const { availableBytes, sizeBytes } = this.#files.room(this.#options.directory);
    if (availableBytes < Math.max(OPEN_BYTES, this.#reserveTargetBytes(sizeBytes))) this.#reserve.release();
  }

  start(): void {
    this.#check();
    this.#timer = every(this.#clock, CHECK_EVERY_MS, () => this.#check());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Resolves when the reserve file is not being written. */
  async idle(): Promise<void> {
    await this.#growing;
  }

  /** The free disk space below which writes are refused, or undefined for the default. A change applies at once. */
  get watermarkBytes(): number | undefined {
    return this.#watermarkBytes;
  }

  set watermarkBytes(bytes: number | undefined) {
    const isChanged = bytes !== this.#watermarkBytes;
    this.#watermarkBytes = bytes;
    if (!isChanged || this.#timer === undefined) return;
    this.health.noteNewWatermark();
    this.#check();
  }

  get hasRoom(): boolean {
    return this.#hasRoom;
  }

  /** The bytes that can still be written before writes are refused. */
  get roomBytes(): number {
    return this.#hasRoom ? Math.max(0, Math.floor(this.availableBytes - this.#floorBytes)) : 0;
  }

  /** The bytes that incoming copies may use. This is less than `roomBytes` only if the watermark is too low for a compaction. */
  get copyRoomBytes(): number {
    return Math.max(0, Math.min(this.roomBytes, Math.floor(this.availableBytes - this.blobCompactionBytes)));
  }

  /**
   * Returns the reason why a copy may not write `sizeBytes` more, or undefined if it may.
   * It measures the disk again, because a copy fills it quickly.
   */
  refuseCopy(sizeBytes: number): string | undefined {
    const { marginBytes } = this.#measureSpace();
    if (this.copyRoomBytes >= sizeBytes + marginBytes) return undefined;
    return `the target's disk has room for ${formatBytes(this.copyRoomBytes)}, but the copy needs ${formatBytes(sizeBytes)} and must leave ${formatBytes(marginBytes)} to clients: enlarge the disk`;
  }

  /** The error text for commands that need room; undefined while there is some. */
  refuse(): string | undefined {
    return this.#lastingError ?? this.#error;
  }

  /** Permanently refuses all commands that need disk space, with `error` as their reply. */
  refuseAll(error: string): void {
    this.#lastingError = error;
  }

  /** A write of the log has failed. If the disk was full, writes are refused until the next check, whatever the watermark. */
  noteFailedWrite(errorCode: string): void {
    this.health.noteFailure(errorCode);
    if (errorCode !== "ENOSPC" && errorCode !== "EDQUOT") return;
    this.#reserve?.release();
    this.#setFull("the disk is full");
  }

  /** Releases the reserve after the database has found the disk full. Returns whether there is now room to reopen the database. */
  makeRoom(): boolean {
    this.#reserve?.release();
    this.#check();
    if (this.#hasRoom) {
      const nowMs = this.#clock.monotonicMs();
      if (nowMs - this.#reopenedMs < REOPEN_AGAIN_MS) this.health.noteFailure("ENOSPC");
      this.#reopenedMs = nowMs;
    }
    const openBytes = Math.max(OPEN_BYTES, OPEN_SHARE * this.#reserveTargetBytes(this.sizeBytes));
    return this.#hasRoom || this.availableBytes >= openBytes;
  }

  #measureSpace(): SourceSpace {
    this.#measure();
    return this.#space;
  }

  get #space(): SourceSpace {
    const { availableBytes, roomBytes, sizeBytes } = this;
    return { availableBytes, roomBytes, marginBytes: Math.min(COPY_MARGIN_BYTES, sizeBytes * RESERVE_SHARE) };
  }

  #measure(): void {
    try {
      const { availableBytes, sizeBytes } = this.#files.room(this.#options.directory);
      this.availableBytes = availableBytes;
      this.sizeBytes = sizeBytes;
    } catch {
      // If the measurement fails, keep the previous values.
    }
  }

  #check(): void {
    this.#measure();
    const { availableBytes, sizeBytes } = this;
    const dataBytes = this.dataBytes();
    const archiveLogBytes = this.measureArchiveLog();
    this.archiveLogBytes = archiveLogBytes;
    const volumeBytes = effectiveVolumeBytes(dataBytes, this);
    const wantedBytes = this.#watermarkBytes ?? Math.max(defaultWatermarkBytes(volumeBytes), this.compactionBytes);
    const targetBytes = this.#reserveTargetBytes(sizeBytes);
    const lackingBytes = Math.max(0, targetBytes - (this.#reserve?.heldBytes ?? targetBytes));
    this.#floorBytes = wantedBytes + lackingBytes;
    this.#hasRoom = availableBytes >= this.#floorBytes;
    if (this.#hasRoom) {
      this.#error = undefined;
      this.#growing = this.#reserve?.grow(targetBytes);
    } else {
      const reserve = lackingBytes > 0 ? ` and ${formatBytes(lackingBytes)} for the reserve` : "";
      this.#setFull(
        `${formatBytes(availableBytes)} are left on the disk, less than ${formatBytes(wantedBytes)}${reserve}`,
      );
    }
    this.sources.check(this.#space);
    this.health.update({
      availableBytes,
      sizeBytes,
      roomBytes: this.roomBytes + archiveLogBytes,
      lowBytes: lowRoomBytes(dataBytes - archiveLogBytes, volumeBytes),
      floorBytes: this.#floorBytes,
      isFull: !this.#hasRoom,
    });
  }

  #reserveTargetBytes(diskBytes: number): number {
    const leastBytes = Math.min(SMALL_DISK_RESERVE_BYTES, diskBytes * SMALL_DISK_RESERVE_SHARE);
    return Math.floor(Math.min(this.#options.reserveLimitBytes, Math.max(leastBytes, diskBytes * RESERVE_SHARE)));
  }

  #setFull(what: string): void {
    this.#hasRoom = false;
    this.#error = `OOM ${what}: writes are refused until there is room, deletes are not`;
  }
}
