/**
 * A rate-limited view of the store for the periodic check.
 * Its reads also pause while the archiver's backlog is at least half full.
 */

import { delay } from "../../../node/base/clock.ts";
import type { ListCall, ListedObject, ObjectStore, PutCall, StoreCall } from "../../store/object-store.ts";
import type { ArchiverContext } from "../table-context.ts";

/** Each request counts as this many bytes, so that one rate limits both requests and bytes. */
export const REQUEST_BYTES = 256 * 1024;
/** The highest read rate. Each request counts as REQUEST_BYTES, so this also allows at most 128 requests a second. */
export const MAX_BYTES_PER_SECOND = 32 * 1024 * 1024;
/** S3 lists this many objects in one request. */
const PAGE_SIZE = 1000;
const BACKLOG_POLL_MS = 1000;

export class ThrottledStore implements ObjectStore {
  /**
   * The rate limit for downloading whole log objects and the parts of base copies.
   * Listings, JSON documents and headers always use MAX_BYTES_PER_SECOND,
   * because the check must repeat some of them after each restart.
   */
  bytesPerSecond = MAX_BYTES_PER_SECOND;
  readonly label: string;
  readonly #context: Pick<ArchiverContext, "store" | "clock" | "backlog">;
  /** Monotonic time at which the next request may start. */
  #freeMs = 0;

  constructor(context: Pick<ArchiverContext, "store" | "clock" | "backlog">) {
    this.#context = context;
    this.label = context.store.label;
  }

  async get(key: string, call?: StoreCall & { readonly maxBytes?: number }): Promise<Buffer | undefined> {
    const isSmall = call?.maxBytes !== undefined || key.endsWith(".json");
    const rate = isSmall ? MAX_BYTES_PER_SECOND : this.bytesPerSecond;
    await this.#wait(rate, call);
    const bytes = await this.#context.store.get(key, call);
    this.#freeMs += (1000 * (bytes?.length ?? 0)) / rate;
    return bytes;
  }

  async *list(folder: string, call?: ListCall): AsyncGenerator<ListedObject> {
    await this.#wait(MAX_BYTES_PER_SECOND, call);
    let count = 0;
    for await (const object of this.#context.store.list(folder, call)) {
      yield object;
      if (++count % PAGE_SIZE === 0) await this.#wait(MAX_BYTES_PER_SECOND, call);
    }
  }

  async listFolders(folder: string, call?: StoreCall): Promise<string[]> {
    await this.#wait(MAX_BYTES_PER_SECOND, call);
    return await this.#context.store.listFolders(folder, call);
  }

  put(key: string, bytes: Buffer, call?: PutCall): Promise<void> {
    return this.#context.store.put(key, bytes, call);
  }

  delete(key: string, call?: StoreCall): Promise<void> {
    return this.#context.store.delete(key, call);
  }

  close(): void {}

  async #wait(bytesPerSecond: number, { signal }: StoreCall = {}): Promise<void> {
    const { clock, backlog } = this.#context;
    while (2 * backlog.sizeBytes >= backlog.limitBytes) await delay(clock, BACKLOG_POLL_MS, signal);
    const nowMs = clock.monotonicMs();
    const startMs = Math.max(nowMs, this.#freeMs);
    this.#freeMs = startMs + (1000 * REQUEST_BYTES) / bytesPerSecond;
    if (startMs > nowMs) await delay(clock, Math.ceil(startMs - nowMs), signal);
  }
}
