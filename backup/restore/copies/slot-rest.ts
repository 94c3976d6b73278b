/**
 * A scratch file for the entries that cannot be part of a slot's bulk copy.
 * They are written key by key after the copy is applied.
 */

import { nextTurn } from "../../../node/base/clock.ts";
import type { SnapshotEntry } from "../../../node/shard/replica/replica-log.ts";
import { LogSpool } from "../log-spool.ts";
import { createScratchDirectory, removeScratch } from "../scratch-directory.ts";

const LENGTH_BYTES = 4;

export class SlotRest {
  sizeBytes = 0;
  readonly #slot: number;
  readonly #spool: LogSpool;
  #directory: string | undefined;

  /** @param parent the restore's scratch directory. */
  constructor(parent: string, slot: number) {
    this.#slot = slot;
    this.#spool = new LogSpool(() => {
      this.#directory = createScratchDirectory(parent, `rest-${slot}`);
      return this.#directory;
    });
  }

  /** @throws OperatingError ScratchFull, ScratchFailed */
  add({ key, value }: SnapshotEntry): void {
    const body = Buffer.allocUnsafe(LENGTH_BYTES + key.length + value.length);
    body.set(key, body.writeUInt32BE(key.length));
    body.set(value, LENGTH_BYTES + key.length);
    this.#spool.add(this.#slot, body);
    this.sizeBytes += body.length;
  }

  /** Yields the entries in order, in batches. Then deletes the file, to free the space for the replay of the log. */
  async *read(): AsyncGenerator<SnapshotEntry[]> {
    for (const bodies of this.#spool.read(this.#slot)) {
      await nextTurn();
      yield bodies.map((body) => {
        const keyEnd = LENGTH_BYTES + body.readUInt32BE();
        return { key: body.subarray(LENGTH_BYTES, keyEnd), value: body.subarray(keyEnd) };
      });
    }
    this.remove();
  }

  /** Deletes the scratch file. Idempotent. */
  remove(): void {
    this.#spool.remove(this.#slot);
    if (this.#directory !== undefined) removeScratch(this.#directory);
  }
}
