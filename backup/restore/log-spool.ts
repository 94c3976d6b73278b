/**
 * Sorts log entries into scratch files, one for each slot. A log object has entries of all slots, and slots are restored one
 * after the other, so this lets each object be downloaded once. Files are never synced.
 *
 * Grammar of a file: blocks. block = size u32 · entries. entry = size u32 · body.
 */

import { appendFileSync, closeSync, openSync, readSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ByteWriter } from "../../node/base/bytes/byte-writer.ts";
import { scratchError } from "./scratch-directory.ts";

/** Names a spool file: either a slot's number, or "links" for the file that records which entries belong to the same transaction. */
export type SpoolName = number | "links";

const SIZE_BYTES = 4;
/** A block is written when it reaches BLOCK_BYTES. All blocks are written when together they reach MAX_BUFFERED_BYTES. */
const BLOCK_BYTES = 1024 * 1024;
const MAX_BUFFERED_BYTES = 16 * 1024 * 1024;

/** `read` yields at most this many entries at a time. */
const BATCH_ENTRIES = 16_384;

export class LogSpool {
  #place: string | (() => string);
  #memoryBytes: number;
  readonly #blocks = new Map<SpoolName, ByteWriter>();
  readonly #fileBytes = new Map<SpoolName, number>();
  #bufferedBytes = 0;

  /**
   * @param directory the scratch directory, or a function that creates it when the first file is written.
   * @param memoryBytes no file is written until the entries exceed this size, or `flush` is called.
   */
  constructor(directory: string | (() => string), memoryBytes = 0) {
    this.#place = directory;
    this.#memoryBytes = memoryBytes;
  }

  add(name: SpoolName, body: Buffer): void {
    let block = this.#blocks.get(name);
    if (block === undefined) {
      block = new ByteWriter(256);
      block.u32(0);
      this.#blocks.set(name, block);
    }
    block.u32(body.length);
    block.raw(body, 0, body.length);
    this.#bufferedBytes += SIZE_BYTES + body.length;
    if (this.#bufferedBytes <= this.#memoryBytes) return;
    if (this.#memoryBytes > 0) this.flush();
    else if (block.length >= BLOCK_BYTES) this.#write(name, block);
    if (this.#bufferedBytes >= MAX_BUFFERED_BYTES) this.flush();
  }

  /** Writes all buffered entries to their files. Call it before `sizeOf`. */
  flush(): void {
    this.#memoryBytes = 0;
    for (const [name, block] of this.#blocks) this.#write(name, block);
  }

  sizeOf(name: SpoolName): number {
    return this.#fileBytes.get(name) ?? 0;
  }

  /** Yields the entries stored under `name` in batches, in the order in which they were added. Do not call `add` while iterating. */
  *read(name: SpoolName): Generator<Buffer[]> {
    for (let position = 0; position < this.sizeOf(name);) {
      const sizeBytes = this.#readAt(name, position, SIZE_BYTES).readUInt32BE();
      const block = this.#readAt(name, position + SIZE_BYTES, sizeBytes);
      position += SIZE_BYTES + sizeBytes;
      yield* splitBlock(block);
    }
    const unwritten = this.#blocks.get(name);
    if (unwritten !== undefined) yield* splitBlock(unwritten.written().subarray(SIZE_BYTES));
  }

  remove(name: SpoolName): void {
    this.#bufferedBytes -= (this.#blocks.get(name)?.length ?? SIZE_BYTES) - SIZE_BYTES;
    this.#blocks.delete(name);
    if (this.#fileBytes.delete(name)) rmSync(this.#pathOf(name), { force: true });
  }

  get #directory(): string {
    if (typeof this.#place !== "string") this.#place = this.#place();
    return this.#place;
  }

  #write(name: SpoolName, block: ByteWriter): void {
    const path = this.#pathOf(name);
    block.putU32At(0, block.length - SIZE_BYTES);
    try {
      appendFileSync(path, block.written());
    } catch (error) {
      throw scratchError(error, this.#directory);
    }
    this.#blocks.delete(name);
    this.#bufferedBytes -= block.length - SIZE_BYTES;
    this.#fileBytes.set(name, this.sizeOf(name) + block.length);
  }

  #readAt(name: SpoolName, position: number, sizeBytes: number): Buffer {
    const bytes = Buffer.allocUnsafe(sizeBytes);
    let fd: number | undefined;
    try {
      fd = openSync(this.#pathOf(name), "r");
      if (readSync(fd, bytes, 0, sizeBytes, position) < sizeBytes) throw new Error("a file was truncated");
      return bytes;
    } catch (error) {
      throw scratchError(error, this.#directory);
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  }

  #pathOf(name: SpoolName): string {
    return join(this.#directory, `${name}.log`);
  }
}

function* splitBlock(block: Buffer): Generator<Buffer[]> {
  for (let at = 0; at < block.length;) {
    const bodies: Buffer[] = [];
    while (at < block.length && bodies.length < BATCH_ENTRIES) {
      const end = at + SIZE_BYTES + block.readUInt32BE(at);
      bodies.push(block.subarray(at + SIZE_BYTES, end));
      at = end;
    }
    yield bodies;
  }
}
