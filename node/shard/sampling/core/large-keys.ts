/**
 * The largest keys of one table that a node has come across, in bounded memory. Pure.
 * A size is only a hint by which keys compete for a place. Whoever shows the keys measures them again.
 */

export const MAX_CANDIDATES = 32;
/** The limit for all names together. A key is kept whole, or it could not be measured again. */
const MAX_NAME_BYTES = 8 * 1024;

export interface Candidate {
  readonly slot: number;
  readonly database: number;
  /** The key as a latin1 string, with one character per byte. */
  readonly key: string;
  readonly sizeBytes: number;
}

export class LargeKeys {
  /** The largest first. */
  #candidates: Candidate[] = [];

  get candidates(): readonly Candidate[] {
    return this.#candidates;
  }

  /** Whether a key of this size would enter the list. Checking first spares the caller a copy of the key. */
  admits(sizeBytes: number): boolean {
    return sizeBytes > (this.#candidates[MAX_CANDIDATES - 1]?.sizeBytes ?? 0);
  }

  /**
   * Adds a key if it is large enough. A known key keeps the higher of its two sizes, because a command may have read only part of
   * it.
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
