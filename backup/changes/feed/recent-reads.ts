/**
 * Remembers the keys that an import has read from its source, until their values are known to be archived.
 * The import may copy a write that a failover of the source then loses before it is archived.
 * The archive never mentions that key, so only this list shows that it must be copied again.
 */

const KEY_OVERHEAD_BYTES = 64;
const CONFIRM_BYTES = 8 * 1024 * 1024;
const MAX_BYTES = 32 * 1024 * 1024;

export class RecentReads {
  /** Maps each key, decoded as latin1, to the round in which it was last read. `beginConfirmation` ends a round. */
  readonly #keys = new Map<string, number>();
  #round = 0;
  #sizeBytes = 0;
  #roundBytes = 0;
  /**
   * The last round in which a key was read without being recorded in `#keys`.
   * Keys go unrecorded during a full scan, and when the map has reached MAX_BYTES.
   */
  #unnamedRound: number | undefined;

  noteKey(key: Buffer): void {
    const name = key.toString("latin1");
    const round = this.#keys.get(name);
    if (round === this.#round) return;
    const sizeBytes = key.length + KEY_OVERHEAD_BYTES;
    this.#roundBytes += sizeBytes;
    if (round === undefined) {
      if (this.#sizeBytes + sizeBytes > MAX_BYTES) return void this.noteUnnamed();
      this.#sizeBytes += sizeBytes;
    }
    this.#keys.set(name, this.#round);
  }

  noteUnnamed(): void {
    this.#unnamedRound = this.#round;
  }

  get needsConfirmation(): boolean {
    return this.#unnamedRound !== undefined || this.#roundBytes >= CONFIRM_BYTES;
  }

  /**
   * Starts a new round of reads, and returns a callback that forgets the old reads.
   * Run the callback once the archive has all writes that the source has made up to now.
   */
  beginConfirmation(): () => void {
    const ended = this.#round++;
    this.#roundBytes = 0;
    return () => {
      if (this.#unnamedRound !== undefined && this.#unnamedRound <= ended) this.#unnamedRound = undefined;
      for (const [name, round] of this.#keys) {
        // Keep each key for one more round, because reading a large value may outlast the round in which it began.
        if (round >= ended) continue;
        this.#keys.delete(name);
        this.#sizeBytes -= name.length + KEY_OVERHEAD_BYTES;
      }
    };
  }

  /** Returns the recently read keys, or undefined if some reads were not tracked by key. */
  listKeys(): Buffer[] | undefined {
    if (this.#unnamedRound !== undefined) return undefined;
    return Array.from(this.#keys.keys(), (name) => Buffer.from(name, "latin1"));
  }
}
