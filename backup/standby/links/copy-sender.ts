/**
 * Sends a slot's copy to its leader in chunks, with a window of them in flight.
 * `write` does not wait for the node's disk. If a chunk fails, a later `write` or `finish` throws the error.
 */

import { sizeOfEntry } from "../../../node/base/bytes/entry-view.ts";
import type { CutMark } from "../../../node/meta/tables/standby.ts";
import type { CopyStager } from "../../../node/shard/standby/standby-slot.ts";
import type { MessageOf } from "../../../node/wire/messages.ts";
import type { SnapshotEntry } from "../../../node/wire/replication/snapshot.ts";
import type { NodeLink } from "./node-link.ts";

/** The size of one chunk, which is sent as one frame. As for snapshots, it is small enough that malloc does not use mmap for it. */
const CHUNK_BYTES = 96 * 1024;
/** How many chunks may be in flight. The node writes half of them to disk while the other half arrives. */
const WINDOW_CHUNKS = 32;
const WINDOW_BYTES = WINDOW_CHUNKS * CHUNK_BYTES;

export class CopySender implements CopyStager {
  readonly #link: NodeLink;
  readonly #copy: number;
  readonly #onEnd: () => void;
  /** The chunks that await the node's reply, oldest first. `written` never rejects, because errors are saved in `#failure`. */
  readonly #inFlight: { readonly sizeBytes: number; readonly written: Promise<unknown> }[] = [];
  #inFlightBytes = 0;
  #chunkCount = 0;
  #failure: { readonly error: unknown } | undefined;

  /** @param copy the id of the `standbyCopyBegin` call, which identifies the copy. */
  private constructor(link: NodeLink, copy: number, onEnd: () => void) {
    this.#link = link;
    this.#copy = copy;
    this.#onEnd = onEnd;
  }

  /**
   * Begins sending a slot's copy, after waiting for any other copy to the same node.
   * The caller must end it with `finish` or `abort`.
   */
  static begin(link: NodeLink, begin: MessageOf<"standbyCopyBegin">): Promise<CopySender> {
    const { promise, resolve, reject } = Promise.withResolvers<CopySender>();
    const send = async (): Promise<void> => {
      const { id } = await link.call("standbyCopyBegin", begin, { reply: "done" });
      await new Promise<void>((onEnd) => resolve(new CopySender(link, id, onEnd)));
    };
    link.copies.run(send).catch(reject);
    return promise;
  }

  async write(entries: readonly SnapshotEntry[]): Promise<void> {
    let start = 0;
    let sizeBytes = 0;
    for (let end = 1; end <= entries.length; end++) {
      sizeBytes += sizeOfEntry(entries[end - 1] as SnapshotEntry);
      if (sizeBytes < CHUNK_BYTES && end < entries.length) continue;
      await this.#send(entries.slice(start, end), sizeBytes);
      start = end;
      sizeBytes = 0;
    }
  }

  async finish(cut: CutMark): Promise<void> {
    await this.#waitWhile(() => this.#inFlight.length > 0).finally(this.#onEnd);
    const end = { copy: this.#copy, chunkCount: this.#chunkCount, cut };
    await this.#link.call("standbyCopyEnd", end, { reply: "done", silenceMs: Number.POSITIVE_INFINITY });
  }

  /** Asks the node to discard the copy. A failure is ignored, because the node also discards the copy when the link closes. */
  async abort(): Promise<void> {
    this.#onEnd();
    await this.#link.call("standbyCopyAbort", { copy: this.#copy }, { reply: "done" }).catch(() => undefined);
  }

  async #send(entries: readonly SnapshotEntry[], sizeBytes: number): Promise<void> {
    await this.#waitWhile(() => this.#inFlight.length >= WINDOW_CHUNKS || this.#inFlightBytes >= WINDOW_BYTES);
    const chunk = { copy: this.#copy, number: this.#chunkCount++, entries };
    const written = this.#link.call("standbyCopyChunk", chunk, { reply: "done", sizeBytes }).catch((error: unknown) => {
      this.#failure ??= { error };
    });
    this.#inFlight.push({ sizeBytes, written });
    this.#inFlightBytes += sizeBytes;
  }

  /**
   * Awaits the replies to the chunks in flight, oldest first, until `mustWait` returns false.
   * @throws the first failure of any chunk.
   */
  async #waitWhile(mustWait: () => boolean): Promise<void> {
    while (this.#failure === undefined && mustWait()) {
      const oldest = this.#inFlight.shift();
      this.#inFlightBytes -= oldest?.sizeBytes ?? 0;
      await oldest?.written;
    }
    if (this.#failure !== undefined) throw this.#failure.error;
  }
}
