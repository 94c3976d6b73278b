/**
 * An in-memory FileSystem that passes the contract suite, and can inject faults: a power failure that loses some or all unsynced
 * data, a full disk, a torn write and a failing sync.
 *
 * A failed sync behaves as on Linux: it marks the file's dirty pages clean. Reads still return their new bytes, and later syncs
 * succeed without them. The bytes are gone once the page cache is dropped, unless the pages were written again.
 */

import { Prng } from "../../../node/base/prng.ts";
import type { BackgroundWrite, FileSystem, LogFile } from "../../../node/binlog/file-system.ts";

const PAGE_BYTES = 4096;

class FileError extends Error {
  readonly code: string;
  constructor(code: string, path: string) {
    super(`${code}: ${path}`);
    this.code = code;
  }
}

interface MemoryFile {
  bytes: Buffer;
  sizeBytes: number;
  /** The file's contents at its last sync, which survive a power failure. */
  synced: Buffer;
  isEntrySynced: boolean;
  /** The offsets of the pages that a failed sync has marked clean, although the disk lacks their bytes. */
  lostPages: readonly number[];
}

export class MemoryFileSystem implements FileSystem {
  readonly files = new Map<string, MemoryFile>();
  readonly directories = new Set<string>();
  /**
   * The files that were removed or renamed since their directory's last sync, by their old path.
   * A power failure can restore them.
   */
  readonly #removed = new Map<string, MemoryFile>();
  /** Bytes that may still be written before ENOSPC. */
  freeBytes = Number.POSITIVE_INFINITY;
  /** While this is set, each write stores half of its bytes and then fails with this error code. */
  failWriteWith: string | undefined;
  failReadWith: string | undefined;
  failSyncWith: string | undefined;
  failTruncateWith: string | undefined;
  syncCount = 0;
  readonly blockingReads = { count: 0, sizeBytes: 0 };
  readonly backgroundReads = { count: 0, sizeBytes: 0 };
  /** Delays each background read, or fails it by rejecting. */
  beforeBackgroundRead: (() => Promise<void>) | undefined;
  /** Delays each background write in append mode. */
  beforeAppend: (() => Promise<void>) | undefined;
  /** While true, background syncs wait until `releaseSyncs` is called. */
  holdsSyncs = false;
  /** Called for each call that would block on a real disk. Writes do not count, because they only fill the page cache. */
  onBlockingCall: ((name: string) => void) | undefined;
  #held: (() => void)[] = [];

  list(directory: string): readonly string[] {
    this.onBlockingCall?.("list");
    if (!this.directories.has(directory)) throw new FileError("ENOENT", directory);
    return [...this.files.keys()]
      .filter((path) => path.startsWith(`${directory}/`))
      .map((path) => path.slice(directory.length + 1))
      .filter((name) => !name.includes("/"))
      .sort();
  }

  makeDirectory(directory: string): void {
    this.onBlockingCall?.("makeDirectory");
    this.directories.add(directory);
  }

  open(path: string, mode: "create" | "write" | "read"): LogFile {
    if (mode === "create") this.onBlockingCall?.("create");
    return this.#open(path, mode);
  }

  async makeDirectoryInBackground(directory: string): Promise<void> {
    this.directories.add(directory);
  }

  async writeInBackground(path: string, buf: Buffer, { mode, position = 0, sync }: BackgroundWrite): Promise<void> {
    if (mode === "append") return await this.#append(path, buf);
    const file = this.#open(path, mode);
    file.write(buf, { start: 0, end: buf.length }, position);
    if (sync) await file.sync();
  }

  /** On a full disk, it appends as much as fits. */
  async #append(path: string, buf: Buffer): Promise<void> {
    if (this.beforeAppend) await this.beforeAppend();
    const file = this.#open(path, "write");
    const end = Math.max(0, Math.min(buf.length, this.freeBytes));
    file.write(buf, { start: 0, end }, file.sizeBytes());
    if (end < buf.length) throw new FileError("ENOSPC", path);
  }

  #open(path: string, mode: "create" | "write" | "read"): LogFile {
    const known = this.files.get(path);
    if (mode === "create" && known) throw new FileError("EEXIST", path);
    if (mode !== "create" && !known) throw new FileError("ENOENT", path);
    const file = known ?? {
      bytes: Buffer.alloc(0),
      sizeBytes: 0,
      synced: Buffer.alloc(0),
      isEntrySynced: false,
      lostPages: [],
    };
    this.files.set(path, file);
    return new MemoryLogFile(this, file, path);
  }

  async readInBackground(path: string, buf: Buffer, position: number): Promise<number> {
    const file = this.files.get(path);
    if (!file) throw new FileError("ENOENT", path);
    await this.beforeBackgroundRead?.();
    if (this.failReadWith) throw new FileError(this.failReadWith, path);
    this.backgroundReads.count++;
    const sizeBytes = copyOut(file, buf, position);
    this.backgroundReads.sizeBytes += sizeBytes;
    return sizeBytes;
  }

  remove(path: string): void {
    this.onBlockingCall?.("remove");
    this.#remove(path);
  }

  #remove(path: string): void {
    const file = this.files.get(path);
    if (!file) throw new FileError("ENOENT", path);
    this.files.delete(path);
    if (file.isEntrySynced) this.#removed.set(path, file);
  }

  rename(from: string, to: string): void {
    this.onBlockingCall?.("rename");
    const file = this.files.get(from);
    if (!file) throw new FileError("ENOENT", from);
    this.#remove(from);
    if (file.isEntrySynced) this.#removed.set(from, { ...file });
    // Move the same object to the new path, so that open handles follow the rename.
    file.isEntrySynced = false;
    this.files.set(to, file);
  }

  syncDirectory(directory: string): void {
    this.onBlockingCall?.("syncDirectory");
    this.#syncDirectory(directory);
  }

  #syncDirectory(directory: string): void {
    for (const [path, file] of this.files) if (path.startsWith(`${directory}/`)) file.isEntrySynced = true;
    for (const path of this.#removed.keys()) if (path.startsWith(`${directory}/`)) this.#removed.delete(path);
  }

  async removeInBackground(path: string): Promise<void> {
    this.#remove(path);
  }

  async syncDirectoryInBackground(directory: string): Promise<void> {
    this.#syncDirectory(directory);
  }

  room(): { readonly availableBytes: number; readonly sizeBytes: number } {
    const availableBytes = Math.min(this.freeBytes, 1e12);
    return { availableBytes, sizeBytes: 1e12 };
  }

  /** Returns a copy of the file system for the next process. Late writes of the previous process do not reach the copy. */
  takeOver(): MemoryFileSystem {
    const next = new MemoryFileSystem();
    const copies = [
      [this.files, next.files],
      [this.#removed, next.#removed],
    ] as const;
    for (const [from, to] of copies) {
      for (const [path, { bytes, synced, ...rest }] of from) {
        to.set(path, { bytes: Buffer.from(bytes), synced: Buffer.from(synced), ...rest });
      }
    }
    for (const directory of this.directories) next.directories.add(directory);
    next.freeBytes = this.freeBytes;
    return next;
  }

  /** Evicts the clean pages, so that reads return what the disk has. */
  dropPageCache(): void {
    for (const file of this.files.values()) {
      revertLostPages(file, file.bytes);
      file.lostPages = [];
    }
  }

  /** Simulates a power failure. Each file loses a part of its unsynced data, which `seed` chooses. */
  losePower(seed: number): void {
    const prng = new Prng(seed);
    for (const [path, file] of this.#removed)
      if (!this.files.has(path) && prng.nextBelow(2) === 0) this.files.set(path, file);
    this.#removed.clear();
    this.dropPageCache();
    for (const [path, file] of [...this.files]) {
      if (!file.isEntrySynced && file.synced.length === 0 && prng.nextBelow(2) === 0) {
        this.files.delete(path);
        continue;
      }
      file.bytes = keepSome(file, prng);
      file.sizeBytes = file.bytes.length;
      file.synced = Buffer.from(file.bytes);
      file.isEntrySynced = true;
    }
  }

  /** Resumes the background syncs that `holdsSyncs` has held back. */
  releaseSyncs(): void {
    this.holdsSyncs = false;
    for (const release of this.#held.splice(0)) release();
  }

  /** For MemoryLogFile: resolves when a background sync may run. */
  awaitRelease(): Promise<void> {
    if (!this.holdsSyncs) return Promise.resolve();
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#held.push(resolve);
    return promise;
  }
}

function copyOut(file: MemoryFile, buf: Buffer, position: number): number {
  const end = Math.min(file.sizeBytes, position + buf.length);
  return position >= end ? 0 : file.bytes.copy(buf, 0, position, end);
}

/** Gives the file's lost pages in `target` the bytes that the disk has. A block that was never written reads as zeros. */
function revertLostPages({ lostPages, synced }: MemoryFile, target: Buffer): void {
  for (const at of lostPages) {
    const page = target.subarray(at, at + PAGE_BYTES).fill(0);
    synced.subarray(at, at + PAGE_BYTES).copy(page);
  }
}

function findUnsyncedPages({ bytes, sizeBytes, synced }: MemoryFile): number[] {
  const pages: number[] = [];
  for (let at = 0; at < sizeBytes; at += PAGE_BYTES) {
    const end = Math.min(sizeBytes, at + PAGE_BYTES);
    if (!bytes.subarray(at, end).equals(synced.subarray(at, end))) pages.push(at);
  }
  return pages;
}

/**
 * Returns a file's contents after a power failure. A synced sector that was overwritten has its old or its new bytes.
 * The unsynced rest is truncated at a random length, and some of its 512-byte sectors may be zeroed.
 */
function keepSome(file: MemoryFile, prng: Prng): Buffer {
  const extra = Math.max(0, file.sizeBytes - file.synced.length);
  const size = file.synced.length + (extra === 0 ? 0 : prng.nextBelow(extra + 1));
  const kept = Buffer.alloc(size);
  file.synced.copy(kept);
  const isWhole = prng.nextBelow(2) === 0;
  for (let at = file.synced.length; at < size; at += 512) {
    if (isWhole || prng.nextBelow(2) === 0) file.bytes.copy(kept, at, at, Math.min(size, at + 512));
  }
  const sharedBytes = Math.min(file.synced.length, file.sizeBytes);
  for (let at = 0; at < sharedBytes; at += 512) {
    const end = Math.min(sharedBytes, at + 512);
    const isOverwritten = file.bytes.compare(file.synced, at, end, at, end) !== 0;
    if (isOverwritten && prng.nextBelow(2) === 0) file.bytes.copy(kept, at, at, end);
  }
  return kept;
}

class MemoryLogFile implements LogFile {
  readonly #system: MemoryFileSystem;
  readonly #file: MemoryFile;
  readonly #path: string;
  #isClosed = false;

  constructor(system: MemoryFileSystem, file: MemoryFile, path: string) {
    this.#system = system;
    this.#file = file;
    this.#path = path;
  }

  write(buf: Buffer, range: { readonly start: number; readonly end: number }, position: number): void {
    this.#check();
    const wanted = range.end - range.start;
    const growth = Math.max(0, position + wanted - this.#file.sizeBytes);
    const isFull = growth > Math.max(0, this.#system.freeBytes);
    const code = this.#system.failWriteWith ?? (isFull ? "ENOSPC" : undefined);
    const size = code === undefined ? wanted : Math.trunc(wanted / 2);
    this.#ensure(position + size);
    buf.copy(this.#file.bytes, position, range.start, range.start + size);
    if (size > 0 && this.#file.lostPages.length > 0)
      this.#file.lostPages = this.#file.lostPages.filter((at) => at + PAGE_BYTES <= position || at >= position + size);
    const end = Math.max(this.#file.sizeBytes, position + size);
    this.#system.freeBytes -= end - this.#file.sizeBytes;
    this.#file.sizeBytes = end;
    if (code !== undefined) throw new FileError(code, this.#path);
  }

  read(buf: Buffer, position: number): number {
    this.#check();
    if (this.#system.failReadWith) throw new FileError(this.#system.failReadWith, this.#path);
    const sizeBytes = copyOut(this.#file, buf, position);
    this.#system.onBlockingCall?.("read");
    this.#system.blockingReads.count++;
    this.#system.blockingReads.sizeBytes += sizeBytes;
    return sizeBytes;
  }

  truncate(sizeBytes: number): void {
    this.#check();
    if (this.#system.failTruncateWith) throw new FileError(this.#system.failTruncateWith, this.#path);
    this.#system.onBlockingCall?.("truncate");
    this.#ensure(sizeBytes);
    if (sizeBytes < this.#file.sizeBytes) this.#file.bytes.fill(0, sizeBytes);
    this.#system.freeBytes += this.#file.sizeBytes - sizeBytes;
    this.#file.sizeBytes = sizeBytes;
    this.#file.lostPages = this.#file.lostPages.filter((at) => at < sizeBytes);
  }

  syncNow(): void {
    this.#system.onBlockingCall?.("sync");
    this.#sync();
  }

  #sync(): void {
    this.#check();
    const file = this.#file;
    if (this.#system.failSyncWith) {
      file.lostPages = findUnsyncedPages(file);
      throw new FileError(this.#system.failSyncWith, this.#path);
    }
    this.#system.syncCount++;
    const synced = Buffer.from(file.bytes.subarray(0, file.sizeBytes));
    revertLostPages(file, synced);
    file.synced = synced;
  }

  async sync(): Promise<void> {
    this.#check();
    await this.#system.awaitRelease();
    this.#sync();
  }

  sizeBytes(): number {
    this.#check();
    return this.#file.sizeBytes;
  }

  close(): void {
    this.#check();
    this.#isClosed = true;
  }

  #check(): void {
    if (this.#isClosed) throw new FileError("EBADF", this.#path);
  }

  #ensure(sizeBytes: number): void {
    if (this.#file.bytes.length >= sizeBytes) return;
    const grown = Buffer.alloc(Math.max(sizeBytes, 2 * this.#file.bytes.length));
    this.#file.bytes.copy(grown, 0, 0, this.#file.sizeBytes);
    this.#file.bytes = grown;
  }
}
