/** One slot's part of the sorted log, up to the cut, and what it does to the slot's keys. */

import type { HashKey } from "../../../node/base/bytes/hash.ts";
import { nextTurn } from "../../../node/base/clock.ts";
import { EntryHeader, readHeaderOf } from "../../../node/binlog/entry.ts";
import { Overwrites } from "../core/overwrites.ts";
import type { TouchedKeys } from "../core/touched-keys.ts";
import type { SortedLog } from "../sort-log.ts";
import { WHOLE_BYTES } from "../stored-value.ts";

const OVERWRITE_LIMITS = { valueBytes: WHOLE_BYTES, memoryBytes: 32 * 1024 * 1024 };

export class SlotLog {
  readonly #log: SortedLog;
  readonly #slot: number;
  readonly #signal: AbortSignal;

  constructor(log: SortedLog, slot: number, signal: AbortSignal) {
    this.#log = log;
    this.#slot = slot;
    this.#signal = signal;
  }

  async *read(): AsyncGenerator<Buffer[]> {
    const header = new EntryHeader();
    const endIndex = this.#log.cut.endOf(this.#slot);
    const isKept = (body: Buffer): boolean => {
      readHeaderOf(body, header);
      return header.index <= endIndex;
    };
    for (const bodies of this.#log.spool.read(this.#slot)) {
      // Timers must run meanwhile, or the journal's lease would lapse.
      await nextTurn();
      this.#signal.throwIfAborted();
      const kept = isKept(bodies.at(-1) as Buffer) ? bodies : bodies.filter(isKept);
      if (kept.length === 0) return;
      yield kept;
    }
  }

  /** The log's result if it only overwrites strings, and otherwise the keys that a replay needs. */
  async survey(hashKey: HashKey): Promise<Overwrites | TouchedKeys> {
    const overwrites = new Overwrites(OVERWRITE_LIMITS);
    for await (const bodies of this.read()) {
      if (!bodies.every((body) => overwrites.noteEntry(body))) return await this.#findTouched(hashKey);
    }
    return overwrites;
  }

  async #findTouched(hashKey: HashKey): Promise<TouchedKeys> {
    const { TouchedKeys } = await import("../core/touched-keys.ts");
    const touched = new TouchedKeys(hashKey, this.#log.spool.sizeOf(this.#slot));
    for await (const bodies of this.read()) for (const body of bodies) touched.noteEntry(body);
    return touched;
  }
}
