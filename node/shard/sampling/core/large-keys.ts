/**
 * Tracks the largest keys of one table that a node has seen, in bounded memory. Pure.
 * The sizes are estimates that only rank the keys. The caller must measure a key again before showing it.
 */

export const MAX_CANDIDATES = 32;
/**
 * The limit on the total length of the tracked keys' names.
 * Names are never truncated, because they are needed to measure the keys.
 */
const MAX_NAME_BYTES = 8 * 1024;

export interface Candidate {
  readonly slot: number;
  readonly database: number;
  /** The key as a latin1 string, with one character per byte. */
  readonly key: string;
  readonly sizeBytes: number;
}

export class LargeKeys {
  /** The largest keys seen so far, in descending order of size. */
  #candidates: Candidate[] = [];

  get candidates(): readonly Candidate[] {
    return this.#candidates;
  }

  /** Whether a key of this size would enter the list. Checking first spares the caller a copy of the key. */
  admits(sizeBytes: number): boolean {
    return sizeBytes > (this.#candidates[MAX_CANDIDATES - 1]?.sizeBytes ?? 0);
  }

  /**
   * Adds a key if it is large enough. A known key keeps the higher of its two sizes,
   * because a command may have read only part of it.
   */
  offer(candidate: Candidate): void {
    if (candidate.key.length > MAX_NAME_BYTES || !this.admits(candidate.sizeBytes)) return;
    const known = this.#candidates.find((one) => isSameKey(one, candidate));
    if (known !== undefined && known.sizeBytes >= candidate.sizeBytes) return;
    const all = this.#candidates.filter((one) => one !== known);
    all.splice(all.findLastIndex(({ sizeBytes }) => sizeBytes >= candidate.sizeBytes) + 1, 0, candidate);
    let nameBytes = 0;
    this.#candidates = all.filter(({ key }, i) => {
      const fits = i < MAX_CANDIDATES && nameBytes + key.length <= MAX_NAME_BYTES;
      if (fits) nameBytes += key.length;
      return fits;
    });
  }

  /** Replaces a candidate's size with its measured `sizeBytes`. Pass 0 if the key is gone. */
  correct(candidate: Candidate, sizeBytes: number): void {
    this.#candidates = this.#candidates.filter((one) => !isSameKey(one, candidate));
    this.offer({ ...candidate, sizeBytes });
  }
}

export function isSameKey(one: Candidate, other: Candidate): boolean {
  return one.database === other.database && one.key === other.key;
}
