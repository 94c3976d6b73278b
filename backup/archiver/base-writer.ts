/** Splits one slot's snapshot into parts and stores them. The caller writes done.json, without which the copy does not count. */

import { ByteWriter } from "../../node/base/bytes/byte-writer.ts";
import { OperatingError } from "../../node/base/errors.ts";
import type { SnapshotBegin, SnapshotChunk, SnapshotEnd } from "../../node/wire/replication/snapshot.ts";
import { baseFolder, basePartKey } from "../archive/names.ts";
import { type BaseCopy, packPart } from "../archive/objects.ts";
import { archiveLevel, type TableContext } from "./table-context.ts";

const PART_BYTES = 4 * 1024 * 1024;
/** Extra room in a part's buffer, which is usually enough for the chunk that crosses PART_BYTES. */
const SLACK_BYTES = 256 * 1024;

export class BaseWriter {
  readonly folder: string;
  readonly #context: TableContext;
  readonly #signal: AbortSignal;
  readonly #copy: BaseCopy;
  readonly #uploads = new Set<Promise<void>>();
  #failure: { readonly error: unknown } | undefined;
  #part: ByteWriter;
  #partEntryCount = 0;
  #chunkCount = 0;

  constructor(
    context: TableContext,
    start: Pick<BaseCopy, "slot" | "timeMs" | "logAfterMs"> & { readonly begin: SnapshotBegin },
    signal: AbortSignal,
  ) {
    const { begin, ...place } = start;
    const { position, nowMs, keyCount, expiringCount, termEnds, databases } = begin;
    this.#context = context;
    this.#signal = signal;
    this.folder = baseFolder(context.folder, place.slot, { timeMs: place.timeMs, run: context.run });
    this.#copy = {
      ...place,
      partCount: 0,
      entryCount: 0,
      sizeBytes: 0,
      storedBytes: 0,
      position,
      nowMs,
      keyCount,
      expiringCount,
      ...(termEnds && { termEnds: [...termEnds] }),
      ...(databases && { databases: { ...databases, states: [...databases.states] } }),
    };
    this.#part = this.#newPart();
  }

  /** Adds a chunk to the copy. Resolves with its size in bytes once there is room for the next chunk. */
  async write({ number, entries }: SnapshotChunk): Promise<number> {
    if (number !== this.#chunkCount++) throw new OperatingError("BadSnapshot", "a chunk of the snapshot is missing");
    const part = this.#part;
    let sizeBytes = 0;
    for (const { key, value } of entries) {
      part.bytes(key, 0, key.length);
      part.bytes(value, 0, value.length);
      sizeBytes += key.length + value.length;
    }
    this.#partEntryCount += entries.length;
    this.#copy.entryCount += entries.length;
    this.#copy.sizeBytes += sizeBytes;
    if (part.length < PART_BYTES) return sizeBytes;
    await this.#startUpload();
    this.#part = this.#newPart();
    return sizeBytes;
  }

  /** Resolves when all parts are stored. */
  async finish(end: SnapshotEnd): Promise<BaseCopy> {
    if (end.chunkCount !== this.#chunkCount || end.entryCount !== this.#copy.entryCount) {
      throw new OperatingError("BadSnapshot", "the snapshot lacks entries");
    }
    if (this.#partEntryCount > 0) await this.#startUpload();
    else this.#recycle(this.#part);
    await Promise.all(this.#uploads);
    if (this.#failure !== undefined) throw this.#failure.error;
    return this.#copy;
  }

  /** Deletes the parts of a failed copy. Retention later deletes any parts that are left. */
  async discard(): Promise<void> {
    await Promise.all(this.#uploads);
    const signal = this.#signal;
    for (let part = 0; part < this.#copy.partCount; part++) {
      await this.#context.store.delete(basePartKey(this.folder, part), { signal });
    }
  }

  #newPart(): ByteWriter {
    return new ByteWriter(this.#context.spareParts.pop() ?? PART_BYTES + SLACK_BYTES);
  }

  /** Returns a part's buffer to the pool, unless the buffer has grown for a large value. */
  #recycle({ buf }: ByteWriter): void {
    if (buf.length === PART_BYTES + SLACK_BYTES) this.#context.spareParts.push(buf);
  }

  /** Uploads the current part in the background. Resolves as soon as the concurrency limit lets the upload begin. */
  async #startUpload(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.error;
    const { store, partUploads } = this.#context;
    const copy = this.#copy;
    const header = { slot: copy.slot, timeMs: copy.timeMs, part: copy.partCount++, entryCount: this.#partEntryCount };
    const part = this.#part;
    this.#partEntryCount = 0;
    const started = Promise.withResolvers<void>();
    const upload: Promise<void> = partUploads
      .run(async () => {
        started.resolve();
        const bytes = await packPart(header, part.written(), archiveLevel(this.#context));
        this.#recycle(part);
        await store.put(basePartKey(this.folder, header.part), bytes, { signal: this.#signal });
        copy.storedBytes += bytes.length;
      })
      .catch((error: unknown) => {
        this.#failure ??= { error };
      })
      .finally(() => this.#uploads.delete(upload));
    this.#uploads.add(upload);
    await started.promise;
  }
}
