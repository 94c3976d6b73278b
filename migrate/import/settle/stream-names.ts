/**
 * Remembers which of the source's keys are streams, so that their consumer groups can be copied at the end of the import.
 * If the names exceed the memory limit, they are all dropped, and the streams are found with SCAN instead.
 */

import { interrupted } from "../../../operator/redis/link.ts";
import { itemsOf, type Server, stringsOf } from "../../../operator/redis/server.ts";
import { findMasters, type ServerFacts } from "../../../operator/redis/survey.ts";
import { isWorkKey } from "../../../operator/redis/writer/work-keys.ts";
import { idOf, type KeyName, nameOf } from "./recent-names.ts";

export interface ListedStream extends KeyName {
  /** The data that StreamNames keeps about the stream. Absent if the names outgrew their limit, and SCAN found the stream instead. */
  readonly record?: StreamRecord;
}

interface StreamRecord {
  /**
   * Set when the stream is handed out for a check, and cleared when it is copied again.
   * That keeps `forget` from dropping a stream that was recreated during the check.
   */
  isListed: boolean;
  pendingCount: number;
}

/** The memory overhead of each stored name. */
const RECORD_BYTES = 160;
const SCAN_COUNT = 1000;
const PAGE_BYTES = 128 * 1024 * 1024;

export class StreamNames {
  isOverflowed = false;
  /** The number of known streams. It stops changing once `isOverflowed` is set. */
  count = 0;
  /** The total number of pending entries in all streams, from the latest calls of `notePending`. */
  pendingCount = 0;
  readonly #maxBytes: number;
  readonly #records = new Map<string, StreamRecord>();
  #sizeBytes = 0;
  #rotation: Iterator<[string, StreamRecord]> | undefined;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  add(name: KeyName): void {
    if (this.isOverflowed) return;
    const id = idOf(name);
    const known = this.#records.get(id);
    if (known !== undefined) {
      known.isListed = false;
      return;
    }
    this.count = this.#records.set(id, { isListed: false, pendingCount: 0 }).size;
    this.#sizeBytes += RECORD_BYTES + id.length;
    this.isOverflowed = this.#sizeBytes > this.#maxBytes;
    if (this.isOverflowed) this.#records.clear();
  }

  /**
   * Removes a key that the caller has found to be no stream any more.
   * Does nothing if `add` was called for the key in the meantime, because the stream may have been recreated.
   */
  forget(stream: ListedStream): void {
    const id = idOf(stream);
    if (!stream.record?.isListed || !this.#records.delete(id)) return;
    this.notePending(stream, 0);
    this.#sizeBytes -= RECORD_BYTES + id.length;
    this.count--;
  }

  notePending({ record }: ListedStream, count: number): void {
    if (record === undefined) return;
    this.pendingCount += count - record.pendingCount;
    record.pendingCount = count;
  }

  /** Returns the next streams in round-robin order, continuing where the last call stopped. */
  listNext(maxCount: number): ListedStream[] {
    const streams: ListedStream[] = [];
    this.#rotation ??= this.#records.entries();
    while (this.#rotation !== undefined && streams.length < maxCount) {
      const next = this.#rotation.next();
      if (next.done) this.#rotation = undefined;
      else streams.push(toListed(next.value));
    }
    return streams;
  }

  /** Lists every stream at least once. @param sources a server for each database. */
  async *listAll(sources: ReadonlyMap<number, Server>, facts: ServerFacts): AsyncGenerator<ListedStream> {
    for (const entry of this.#records) yield toListed(entry);
    if (!this.isOverflowed) return;
    for (const [database, source] of sources) {
      for await (const key of scanStreams(source, facts)) yield { key, database };
    }
  }
}

function toListed([id, record]: [string, StreamRecord]): ListedStream {
  record.isListed = true;
  return { ...nameOf(id), record };
}

async function* scanStreams(source: Server, facts: ServerFacts): AsyncGenerator<Buffer> {
  const masters = await findMasters(source, facts);
  const { interruptionCount } = source;
  for (const { node } of masters) {
    let cursor = "0";
    do {
      const scan = ["SCAN", cursor, "COUNT", SCAN_COUNT, "TYPE", "stream"];
      const [next, keys] = itemsOf(await source.callAt(node, scan, PAGE_BYTES));
      // Abort the scan after a broken connection. The server may have restarted, and the cursor would then be invalid.
      if (source.interruptionCount !== interruptionCount) throw interrupted("the connection to the source was broken");
      yield* stringsOf(keys).filter((key) => !isWorkKey(key.toString("latin1")));
      cursor = String(next);
    } while (cursor !== "0");
  }
}
