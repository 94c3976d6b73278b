/**
 * The file system interface that the binlog uses.
 * It lets tests simulate a full disk, partial writes and the loss of unsynced data.
 * NodeFileSystem, in this file, is the real implementation. Tests use MemoryFileSystem, and one test suite checks both.
 * Methods throw or reject with the errors of node:fs, whose `code` is ENOSPC, EIO and so on.
 */

import {
  closeSync,
  constants,
  fdatasync,
  fdatasyncSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  unlinkSync,
  writeSync,
} from "node:fs";
import { mkdir, open, unlink } from "node:fs/promises";
import { codeOf } from "../base/errors.ts";
import { makeDirectory } from "../base/files/directories.ts";
import { type DiskCalls, runBlocking, UNWATCHED_CALLS } from "../base/files/disk-calls.ts";
import { type FileSystemSpace, measureFileSystem } from "../base/files/file-system-space.ts";
import { syncDirectory, syncDirectoryInBackground } from "../base/files/whole-file.ts";

export interface LogFile {
  /** Writes `buf[start, end)` at `position`. After an error any part of it may have been written. */
  write(buf: Buffer, range: { readonly start: number; readonly end: number }, position: number): void;
  /** Reads up to `buf.length` bytes from `position`; returns how many. Fewer only at the file's end. */
  read(buf: Buffer, position: number): number;
  truncate(sizeBytes: number): void;
  /** Makes all that was written durable, on this thread. */
  syncNow(): void;
  /**
   * Like `syncNow`, but on another thread.
   * The two may overlap on a file that was opened with `create`. A failed write-back then fails both.
   */
  sync(): Promise<void>;
  sizeBytes(): number;
  close(): void;
}

export interface BackgroundWrite {
  /** See `FileSystem.open`. With `append`, the file must exist, and the bytes go to wherever it ends when they are written. */
  readonly mode: "create" | "write" | "append";
  readonly position?: number;
  /** Whether the file is synced before it is closed. */
  readonly sync?: boolean;
}

export interface FileSystem {
  /** Names in a directory, sorted. */
  list(directory: string): readonly string[];
  /** Makes a directory and those above it. */
  makeDirectory(directory: string): void;
  /** With mode `create`, the file must not exist. With `write` and `read`, it must exist. */
  open(path: string, mode: "create" | "write" | "read"): LogFile;
  /** Creates a directory whose parent exists, unless it is there already. */
  makeDirectoryInBackground(directory: string): Promise<void>;
  /** Opens, writes and closes a file on another thread. After an error any part of `buf` may have been written. */
  writeInBackground(path: string, buf: Buffer, options: BackgroundWrite): Promise<void>;
  /** Like `LogFile.read`, but on another thread. `removeInBackground` may remove the file meanwhile. */
  readInBackground(path: string, buf: Buffer, position: number): Promise<number>;
  remove(path: string): void;
  /** Like `remove`, but on another thread. Freeing a segment's blocks can take a tenth of a second. */
  removeInBackground(path: string): Promise<void>;
  rename(from: string, to: string): void;
  /** Makes creations, removals and renames in a directory durable. */
  syncDirectory(directory: string): void;
  /** Like `syncDirectory`, but on another thread. */
  syncDirectoryInBackground(directory: string): Promise<void>;
  /** Bytes that this process may still write to the directory's disk, and the disk's size. */
  room(directory: string): FileSystemSpace;
}

const OPEN_FLAGS = { create: "wx+", write: "r+", read: "r", append: constants.O_WRONLY | constants.O_APPEND } as const;

interface Descriptors {
  readonly fd: number;
  /** The descriptor for syncs on another thread. */
  readonly backgroundFd: number;
}

/**
 * A new file gets two descriptors, because Linux reports a failed write-back only once to each.
 * Of two overlapping syncs on one descriptor, one would succeed although the bytes are not on the disk.
 */
function openDescriptors(path: string, mode: "create" | "write" | "read"): Descriptors {
  const fd = openSync(path, OPEN_FLAGS[mode]);
  try {
    return { fd, backgroundFd: mode === "create" ? openSync(path, OPEN_FLAGS.write) : fd };
  } catch (error) {
    closeSync(fd);
    unlinkSync(path);
    throw error;
  }
}

class NodeLogFile implements LogFile {
  readonly #fd: number;
  readonly #backgroundFd: number;
  readonly #calls: DiskCalls;

  constructor({ fd, backgroundFd }: Descriptors, calls: DiskCalls) {
    this.#fd = fd;
    this.#backgroundFd = backgroundFd;
    this.#calls = calls;
  }

  write(buf: Buffer, range: { readonly start: number; readonly end: number }, position: number): void {
    runBlocking(this.#calls, "logWrite", () => {
      let at = range.start;
      while (at < range.end) at += writeSync(this.#fd, buf, at, range.end - at, position + at - range.start);
    });
  }

  read(buf: Buffer, position: number): number {
    let done = 0;
    while (done < buf.length) {
      const count = runBlocking(this.#calls, "other", () =>
        readSync(this.#fd, buf, done, buf.length - done, position + done),
      );
      if (count === 0) break;
      done += count;
    }
    return done;
  }

  truncate(sizeBytes: number): void {
    runBlocking(this.#calls, "logWrite", () => ftruncateSync(this.#fd, sizeBytes));
  }

  syncNow(): void {
    runBlocking(this.#calls, "logWrite", () => fdatasyncSync(this.#fd));
  }

  sync(): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    fdatasync(this.#backgroundFd, (error) => (error ? reject(error) : resolve()));
    return this.#calls.watch("sync", promise);
  }

  sizeBytes(): number {
    return fstatSync(this.#fd).size;
  }

  close(): void {
    runBlocking(this.#calls, "other", () => {
      for (const fd of new Set([this.#backgroundFd, this.#fd])) closeSync(fd);
    });
  }
}

/** The machine's file system. */
export class NodeFileSystem implements FileSystem {
  /** The files that background reads are opening. A removal waits for them. */
  readonly #openings = new Set<Promise<unknown>>();
  readonly #calls: DiskCalls;

  constructor(calls: DiskCalls = UNWATCHED_CALLS) {
    this.#calls = calls;
  }

  list(directory: string): readonly string[] {
    return runBlocking(this.#calls, "other", () => readdirSync(directory)).sort();
  }

  makeDirectory(directory: string): void {
    runBlocking(this.#calls, "other", () => makeDirectory(directory));
  }

  open(path: string, mode: "create" | "write" | "read"): LogFile {
    return new NodeLogFile(
      runBlocking(this.#calls, "other", () => openDescriptors(path, mode)),
      this.#calls,
    );
  }

  async makeDirectoryInBackground(directory: string): Promise<void> {
    try {
      await mkdir(directory);
    } catch (error) {
      if (codeOf(error) !== "EEXIST") throw error;
    }
  }

  async writeInBackground(path: string, buf: Buffer, { mode, position = 0, sync }: BackgroundWrite): Promise<void> {
    const file = await open(path, OPEN_FLAGS[mode]);
    try {
      for (let at = 0; at < buf.length;)
        at += (await file.write(buf, at, buf.length - at, mode === "append" ? null : position + at)).bytesWritten;
      if (sync) await file.datasync();
    } finally {
      await file.close();
    }
  }

  async readInBackground(path: string, buf: Buffer, position: number): Promise<number> {
    const opening = open(path, "r");
    this.#openings.add(opening);
    const file = await opening.finally(() => this.#openings.delete(opening));
    try {
      let done = 0;
      while (done < buf.length) {
        const { bytesRead } = await file.read(buf, done, buf.length - done, position + done);
        if (bytesRead === 0) break;
        done += bytesRead;
      }
      return done;
    } finally {
      // Do not wait for the close. If the file has been removed meanwhile, closing it frees its blocks.
      file.close().catch(() => undefined);
    }
  }

  remove(path: string): void {
    runBlocking(this.#calls, "other", () => unlinkSync(path));
  }

  async removeInBackground(path: string): Promise<void> {
    await Promise.allSettled(this.#openings);
    await unlink(path);
  }

  rename(from: string, to: string): void {
    runBlocking(this.#calls, "other", () => renameSync(from, to));
  }

  room(directory: string): FileSystemSpace {
    return runBlocking(this.#calls, "other", () => measureFileSystem(directory));
  }

  readonly syncDirectory = (directory: string): void =>
    runBlocking(this.#calls, "logWrite", () => syncDirectory(directory));
  readonly syncDirectoryInBackground = syncDirectoryInBackground;
}
