/**
 * Receives a copy of a source table's slot from a replicator, and writes it through a `CopyStager`.
 * The replicator pipelines the chunks, without waiting for each reply.
 *
 * Invariants
 * 1. The stager gets one call at a time, and gets the chunks in order. Queued chunks are combined into one write.
 * 2. The copy can finish only after all its chunks have arrived.
 * 3. The first failure aborts the stager. All pending calls then fail with that error.
 */

import { OperatingError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { sizeOfEntries } from "../../shard/copies/copy-ranges.ts";
import { WRITE_BYTES } from "../../shard/copies/incoming-copy.ts";
import type { CopyStager } from "../../shard/standby/standby-slot.ts";
import type { SnapshotChunk, SnapshotEntry } from "../../wire/replication/snapshot.ts";
import type { StandbyCopyEnd } from "../../wire/replication/standby.ts";

export interface CopyReceiverDeps {
  readonly logger: Logger;
  /** Called when the copy is finished or aborted. It accepts no more calls then. */
  readonly onEnded: () => void;
}

export class CopyReceiver {
  readonly #opening: Promise<CopyStager>;
  readonly #deps: CopyReceiverDeps;
  /** The chunks that have been received but not written yet. */
  readonly #waiting: SnapshotChunk[] = [];
  #receivedCount = 0;
  readonly #steps = new SerialQueue();
  #failure: { readonly error: unknown } | undefined;
  #isEnded = false;

  constructor(opening: Promise<CopyStager>, deps: CopyReceiverDeps) {
    this.#opening = opening;
    this.#deps = deps;
  }

  /** Resolves when the slot has accepted the copy. */
  begin(): Promise<void> {
    return this.#queue(async () => {});
  }

  write(chunk: SnapshotChunk): Promise<void> {
    const { number } = chunk;
    if (number === this.#receivedCount++) this.#waiting.push(chunk);
    else this.#fail(`chunk ${number} of the copy is out of order`);
    return this.#queue(async (stager) => {
      if (this.#waiting[0]?.number === number) await stager.write(this.#takeWaiting());
    });
  }

  finish({ chunkCount, cut }: StandbyCopyEnd): Promise<void> {
    if (chunkCount !== this.#receivedCount) this.#fail(`the copy has ${this.#receivedCount} of ${chunkCount} chunks`);
    return this.#queue(async (stager) => {
      await stager.finish(cut);
      this.#end();
    });
  }

  /** Aborts the copy, and resolves when all its work has stopped. Never rejects. A `finish` that has begun is not undone. */
  async abort(): Promise<void> {
    this.#fail("the copy was aborted");
    await this.#queue(async () => {}).catch(() => undefined);
  }

  #fail(text: string): void {
    this.#failure ??= { error: new OperatingError("OutOfStep", text) };
  }

  #queue(step: (stager: CopyStager) => Promise<void>): Promise<void> {
    return this.#steps.run(() => this.#run(step));
  }

  async #run(step: (stager: CopyStager) => Promise<void>): Promise<void> {
    let stager: CopyStager | undefined;
    try {
      stager = await this.#opening;
      if (this.#isEnded) this.#fail("the copy has ended");
      if (this.#failure === undefined) return await step(stager);
    } catch (error) {
      this.#failure ??= { error };
    }
    this.#waiting.length = 0;
    if (!this.#isEnded) {
      await stager?.abort().catch((error: unknown) => this.#deps.logger.warn({ error }, "cannot abort a staged copy"));
      this.#end();
    }
    throw this.#failure.error;
  }

  #end(): void {
    this.#isEnded = true;
    this.#deps.onEnded();
  }

  #takeWaiting(): SnapshotEntry[] {
    const entries: SnapshotEntry[] = [];
    for (let sizeBytes = 0; sizeBytes < WRITE_BYTES;) {
      const chunk = this.#waiting.shift();
      if (chunk === undefined) break;
      sizeBytes += chunk.entries.sizeBytes ?? sizeOfEntries(chunk.entries);
      for (const entry of chunk.entries) entries.push(entry);
    }
    return entries;
  }
}
