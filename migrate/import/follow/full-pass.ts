/** A full pass: copies every key of the source, and then finds the keys that only the target has. */

import type { Side } from "../../../operator/redis/address.ts";
import { unlessRefused } from "../../../operator/redis/server.ts";
import { START_OF_PASS } from "../journal.ts";
import type { ScanPosition } from "../key-pages.ts";
import type { Keyspaces } from "./keyspaces.ts";
import type { ChangeFeed } from "./ports.ts";
import type { SharedPatience } from "./shared-patience.ts";

export interface PassRequest {
  /** Why the pass is needed, as a message for the user. */
  readonly reason: string;
  /** The databases to copy. Undefined means all imported databases. */
  readonly databases?: readonly number[] | undefined;
  /** Skips the scan for keys that only the target has. Set for the first pass into an empty target, which can have no such keys. */
  readonly skipsTarget?: boolean;
}

interface PassDeps {
  readonly keyspaces: Keyspaces;
  readonly feed: Pick<ChangeFeed, "noteScan">;
  readonly patience: SharedPatience;
  /**
   * Makes one key equal in the target, and resolves once that has succeeded or failed. It never rejects.
   * Returns undefined if the key was queued to be copied later instead.
   */
  readonly sync: (key: Buffer, database: number) => Promise<void> | undefined;
  readonly signal: AbortSignal;
}

const MAX_NAMED_GAPS = 20;

export class FullPass {
  readonly request: PassRequest;
  /** The side that is being scanned. `doneCount` counts its processed keys. */
  side: Side = "source";
  doneCount = 0;
  /** The number of keys that were found only in the target. */
  extraCount = 0;
  /** Messages about damaged data in the source or the target that SCAN could not list. */
  readonly gaps: string[] = [];
  /** Set to end the pass early, because another one must follow anyway. */
  isAbandoned = false;
  readonly #deps: PassDeps;

  constructor(request: PassRequest, deps: PassDeps) {
    this.request = request;
    this.#deps = deps;
  }

  /** Runs the pass, and returns the number of keys that it found in the source. */
  async run(): Promise<number> {
    const { keyspaces, patience, sync } = this.#deps;
    const databases = this.request.databases ?? [...keyspaces.numbers];
    for (const database of databases) await this.#scan(database, (key) => sync(key, database));
    const sourceCount = this.doneCount;
    if (this.request.skipsTarget) return sourceCount;
    this.side = "target";
    this.doneCount = 0;
    for (const database of databases) {
      const keyspace = keyspaces.at(database);
      await this.#scan(database, async (key) => {
        const isInSource = await unlessRefused(patience.insist(() => keyspace.isInSource(key)));
        if (isInSource === false) this.extraCount++;
        if (!isInSource) await sync(key, database);
      });
    }
    return sourceCount;
  }

  /** Visits every key of one database. It keeps two pages in flight, so that the servers are not idle between pages. */
  async #scan(database: number, visit: (key: Buffer) => Promise<void> | undefined): Promise<void> {
    const { keyspaces, feed, patience, signal } = this.#deps;
    let position: ScanPosition = START_OF_PASS;
    let previous: Promise<void> | undefined;
    while (!this.isAbandoned) {
      signal.throwIfAborted();
      feed.noteScan?.(true);
      const page = await patience.insist(() => keyspaces.at(database).readPage(this.side, position));
      if (page === undefined) break;
      if (page.gap !== undefined && this.gaps.length < MAX_NAMED_GAPS) this.gaps.push(page.gap);
      position = page.next;
      const current = Promise.all(page.keys.map(visit)).then(() => {
        this.doneCount += page.keys.length;
      });
      // Avoid an unhandled rejection. The error is thrown one page later, when this promise is awaited.
      current.catch(() => {});
      await previous;
      previous = current;
    }
    await previous;
    feed.noteScan?.(false);
  }
}
