/**
 * Which keys a database had at one moment, kept as the differences from its present keys. No write waits for it.
 * Each covered slot lists it in `keySnapshots`, with the slot's time at that moment (`thenMs`).
 * Invariant: a wanted key that is not in `changed` looks the same to every scan since the moment.
 */

import type { BufferRange } from "../../base/bytes/bytes.ts";
import type { ReplacedDatabases } from "../../meta/tables/databases.ts";
import type { Overlay } from "./overlay.ts";
import { OVERLAY_DELETED, OVERLAY_WRITTEN } from "./overlay-entry.ts";

/** The memory that one entry of `changed` takes beside its key. */
const ENTRY_BYTES = 64;

export class KeySnapshot {
  /** For each key that has come or gone since, whether it existed at the moment. A name has one character per byte. */
  readonly changed = new Map<string, boolean>();
  /** Set once the former keys are unknown, for example because the database was flushed or swapped. */
  isLost = false;
  /** The memory that `changed` may still take. Once it is negative, `changed` is incomplete and no longer grows. */
  leftBytes: number;
  readonly #database: number;
  readonly #isWanted: (key: BufferRange) => boolean;

  constructor(database: number, isWanted: (key: BufferRange) => boolean, maxBytes: number) {
    this.#database = database;
    this.#isWanted = isWanted;
    this.leftBytes = maxBytes;
  }

  noteCommit(overlay: Overlay, { flushed, swapped }: ReplacedDatabases, thenMs: number): void {
    if ((flushed | swapped) & (1 << this.#database)) this.isLost = true;
    for (let i = 0; i < overlay.count && !this.isLost; i++) {
      const entry = overlay.at(i);
      const isWritten = entry.state === OVERLAY_WRITTEN;
      if (entry.pageFlag !== 0 || (!isWritten && entry.state !== OVERLAY_DELETED)) continue;
      // No write is blind while a snapshot is open, unless its transaction began earlier.
      this.isLost = entry.isBlind;
      const hasExisted = entry.existed && (entry.oldEndMs || Infinity) > thenMs;
      const isListed = isWritten && (entry.endMs || Infinity) > thenMs;
      if (hasExisted !== isListed) this.noteChange(entry.database, entry.keyRange, hasExisted);
    }
  }

  /** Records that a key has come or gone. Only its first change says whether it existed at the moment. */
  noteChange(database: number, key: BufferRange, hasExisted: boolean): void {
    if (database !== this.#database || this.leftBytes < 0 || !this.#isWanted(key)) return;
    const name = key.buf.toString("latin1", key.start, key.end);
    if (this.changed.has(name)) return;
    this.changed.set(name, hasExisted);
    this.leftBytes -= name.length + ENTRY_BYTES;
  }
}
