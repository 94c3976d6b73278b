/**
 * Whether the disk has room for more data: below a low watermark writes that need room are refused with a clear error,
 * while deletes, flushes and compactions go on. Looked at once a second, and at once after a write
 * that found the disk full. A write that found it full also gives up the reserve (reserve.ts); what the reserve
 * lacks then is no room for clients, so that they do not use up what recovery needs.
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
/** What the database needs to be opened: two memtables of 16 MiB become SST files, and the log goes on beside it. */
const OPEN_BYTES = 48 * MIB;
/** The same for larger memtables, as a share of the reserve, which grows with them. */
const OPEN_SHARE = 3 / 4;
/** The reserve takes no more than this share of a disk, except on a very small one. */
const RESERVE_SHARE = 1 / 16;
/** Each opening of RocksDB preallocates 4 MiB for a new manifest, before it recovers its memtables and removes the old one. */
const SMALL_DISK_RESERVE_BYTES = 8 * MIB;
const SMALL_DISK_RESERVE_SHARE = 1 / 4;
/** Copies leave this much room to clients, or the reserve's share of a small disk. */
const COPY_MARGIN_BYTES = 256 * MIB;

/** A database that finds the disk full twice within this time, although space is free, is out of inodes or quota. */
const REOPEN_AGAIN_MS = 30_000;

/** What the database needs to compact, and the log to go on, while nobody may write. */
function defaultWatermarkBytes(diskBytes: number): number {
  return Math.max(512 * MIB, diskBytes * WATERMARK_SHARE);
}

export interface DiskRoomOptions {
  readonly directory: string;
  /** Bytes that must be available for writes; by default 512 MiB or a twentieth of `effectiveVolumeBytes`, whichever is more. */
  readonly watermarkBytes: number | undefined;
  /** The largest reserve. A small disk gets less, and 0 means none. */
  readonly reserveLimitBytes: number;
}

export interface DiskRoomDeps {
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "info" | "warn" | "error">;
}

export class DiskRoom {
  readonly health: DiskHealth;
  /** Guards the copies that this node sends. */
  readonly sources = new SourceRoom(() => this.#measureSpace());
  availableBytes = 0;
  sizeBytes = 0;
  /** The size of the node's own files. */
  dataBytes: () => number = () => 0;
  /** What the database says that its largest compaction needs. It raises the default watermark. */
  compactionBytes = 0;
  /** The part of that which may soon be written to blob files. Copies leave it free, whatever the watermark. */
  blobCompactionBytes = 0;
  #watermarkBytes: number | undefined;
  readonly #options: DiskRoomOptions;
  readonly #files: FileSystem;
  readonly #clock: Clock;
  #reserve: DiskReserve | undefined;
  #hasRoom = true;
  /** Writes are refused where less than this is available. */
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
   * Before the database and the log are opened: gives up the reserve where they might not find room.
   * The directory is there.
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

  /** See DiskRoomOptions. A change applies at once. */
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

  /** What the disk takes before writes are refused. */
  get roomBytes(): number {
    return this.#hasRoom ? Math.max(0, Math.floor(this.availableBytes - this.#floorBytes)) : 0;
  }

  /** What copies may take. It is less than `roomBytes` only under a watermark that is too low for a compaction. */
  get copyRoomBytes(): number {
    return Math.max(0, Math.min(this.roomBytes, Math.floor(this.availableBytes - this.blobCompactionBytes)));
  }

  /** Why a copy may not write so much more; undefined if it may. It measures again, since a copy fills a disk quickly. */
  refuseCopy(sizeBytes: number): string | undefined {
    const { marginBytes } = this.#measureSpace();
    if (this.copyRoomBytes >= sizeBytes + marginBytes) return undefined;
    return `the target's disk has room for ${formatBytes(this.copyRoomBytes)}, but the copy needs ${formatBytes(sizeBytes)} and must leave ${formatBytes(marginBytes)} to clients: enlarge the disk`;
  }

  /** The error text for commands that need room; undefined while there is some. */
  refuse(): string | undefined {
    return this.#lastingError ?? this.#error;
  }

  /** Commands that need room get this error from now on. */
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

  /** The database found the disk full: gives up the reserve; whether there is room now to open it anew. */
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
      // A disk that does not answer once says nothing of its room: what was measured last holds.
    }
  }

  #check(): void {
    this.#measure();
    const { availableBytes, sizeBytes } = this;
    const dataBytes = this.dataBytes();
    const volumeBytes = effectiveVolumeBytes(dataBytes, this);
    const wantedBytes = this.#watermarkBytes ?? Math.max(defaultWatermarkBytes(volumeBytes), this.compactionBytes);
    const targetBytes = this.#reserveTargetBytes(sizeBytes);
    const lackingBytes = Math.max(0, targetBytes - (this.#reserve?.heldBytes ?? targetBytes));
    this.#floorBytes = wantedBytes + lackingBytes;
    this.#hasRoom = availableBytes >= this.#floorBytes;
    if (this.#hasRoom) {
      this.#error = undefined;
      this.#reserve?.grow(targetBytes);
    } else {
      const reserve = lackingBytes > 0 ? ` and ${formatBytes(lackingBytes)} for the reserve` : "";
      this.#setFull(
        `${formatBytes(availableBytes)} are left on the disk, less than ${formatBytes(wantedBytes)}${reserve}`,
      );
    }
    this.sources.check(this.#space);
    const { roomBytes } = this;
    this.health.update({
      availableBytes,
      sizeBytes,
      roomBytes,
      lowBytes: lowRoomBytes(dataBytes, volumeBytes),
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
