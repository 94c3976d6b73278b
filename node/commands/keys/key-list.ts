/** Collects the keys of a reply over several steps. It stores them encoded as RESP, which takes a third of the memory of strings. */

import type { BufferRange } from "../../base/bytes/bytes.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { NO_BYTES, Shortlist } from "../../datatypes/zset/shortlist.ts";
import { checkReplyRoom, type ReplyWriter } from "../../resp/reply.ts";
import { headerNumber, lineEnd } from "../../resp/reply-scan.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { bytesOf, textOf } from "./key-search.ts";

/** Pending keys are encoded into a chunk of RESP bytes once they reach this size. */
const CHUNK_BYTES = 16 * 1024;
/** The approximate overhead of RESP per key. */
const FRAME_BYTES = 7;

export class KeyList {
  count = 0;
  sizeBytes = 0;
  readonly #chunks: Buffer[] = [];
  #newest: string[] = [];
  #chunkedBytes = 0;
  readonly #memory: WorkingMemory;

  constructor(memory: WorkingMemory) {
    this.#memory = memory;
  }

  /** Adds a key. @throws OperatingError `CommandRefused` if there is no room for a reply of this size. */
  push(key: string): void {
    if (this.sizeBytes - this.#chunkedBytes >= CHUNK_BYTES) this.#closeChunk();
    this.#newest.push(key);
    this.count++;
    this.sizeBytes += key.length + FRAME_BYTES;
  }

  /** Removes and returns the last key. Call it at most once after a `push`. */
  pop(): string {
    this.count--;
    return this.#newest.pop() as string;
  }

  /** Yields the keys in batches. */
  *batches(): Iterable<readonly string[]> {
    for (const chunk of this.#chunks) yield readBulks(chunk, 0);
    yield this.#newest;
  }

  /** Writes the array of the keys. */
  write(reply: ReplyWriter): void {
    reply.array(this.count);
    for (const chunk of this.#chunks) reply.raw(chunk);
    reply.raw(encodeBulks(this.#newest));
  }

  /** Returns the bytes of `head`, followed by the array of the keys. */
  *render(head = ""): Steps<Buffer> {
    const pieces = [bytesOf(`${head}*${this.count}\r\n`), ...this.#chunks, encodeBulks(this.#newest)];
    const bytes = Buffer.allocUnsafe(pieces.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    for (const [index, piece] of pieces.entries()) {
      at += piece.copy(bytes, at);
      if (index % 8 === 7) yield;
    }
    return bytes;
  }

  #closeChunk(): void {
    checkReplyRoom(this.#memory, this.sizeBytes);
    this.#chunks.push(encodeBulks(this.#newest));
    this.#newest = [];
    this.#chunkedBytes = this.sizeBytes;
  }
}

/** Sorts keys and keeps the first `limit`. It is the fallback while the ordered index is incomplete. */
export class KeySorter {
  readonly #list: Shortlist;
  readonly #memory: WorkingMemory;

  constructor(memory: WorkingMemory, limit: number, isReverse: boolean) {
    this.#memory = memory;
    this.#list = new Shortlist({
      limit,
      isDescending: isReverse,
      checkRoom: (sizeBytes) => checkReplyRoom(memory, sizeBytes),
    });
  }

  *add(names: Iterable<BufferRange>): Steps {
    for (const name of names) {
      if (this.#list.add({ score: 0, name, payload: NO_BYTES, note: 0 })) yield* this.#list.cut();
      if (isPauseDue(name.end - name.start)) yield;
    }
  }

  *finish(): Steps<KeyList> {
    const keys = new KeyList(this.#memory);
    for (const index of yield* this.#list.orderInSteps()) {
      this.#list.stand(index);
      const key = textOf(this.#list.name);
      keys.push(key);
      if (isPauseDue(key.length)) yield;
    }
    return keys;
  }
}

/** Returns the reply of KEYS with its keys in order. */
export function* sortKeysReply(memory: WorkingMemory, reply: Buffer): Steps<Buffer> {
  const sorter = new KeySorter(memory, Number.POSITIVE_INFINITY, false);
  yield* sorter.add(findBulks(reply, lineEnd(reply, 0)));
  return yield* (yield* sorter.finish()).render();
}

export function encodeBulk(text: string): string {
  return `$${text.length}\r\n${text}\r\n`;
}

/** Returns the bulk strings from `buf[from]` to the end. They are slices of one string, and share its memory. */
export function readBulks(buf: Buffer, from: number): string[] {
  const text = buf.toString("latin1");
  const bulks: string[] = [];
  for (let at = from; at < buf.length;) {
    const start = text.indexOf("\n", at) + 1;
    const end = start + headerNumber(buf, at);
    bulks.push(text.slice(start, end));
    at = end + 2;
  }
  return bulks;
}

/** Yields the bulk strings from `buf[from]` to the end. */
export function* findBulks(buf: Buffer, from: number): Iterable<BufferRange> {
  for (let at = from; at < buf.length;) {
    const start = lineEnd(buf, at);
    const end = start + headerNumber(buf, at);
    yield { buf, start, end };
    at = end + 2;
  }
}

function encodeBulks(keys: readonly string[]): Buffer {
  return bytesOf(keys.map(encodeBulk).join(""));
}
