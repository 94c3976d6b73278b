/**
 * Tracks the most used keys of one table, from weighted samples, in bounded memory. Pure.
 * When the summary is full, it keeps the heavier half. A key that enters later may have been dropped before, so it carries the
 * weight of the heaviest dropped key as its possible error (as in the Space-Saving algorithm).
 * Weights decay exponentially. New samples are scaled up instead of old weights down, so a sample touches only one entry.
 */

/** The weight of a use decays to 1/e in this time. */
export const DECAY_MS = 20_000;
/**
 * The weights of new samples grow exponentially.
 * To avoid overflow, all weights are rescaled when that factor reaches e^MAX_EXPONENT.
 */
const MAX_EXPONENT = 30;
/** A key counts as hot only with this many samples, adjusted for their weights. Even a cold key can get one or two by chance. */
const MIN_SAMPLES = 2.5;
const MIN_AGE_MS = 1000;

interface Entry {
  readonly slot: number;
  weight: number;
  /** The sum of the samples' squared weights, which estimates the variance of `weight`. */
  squares: number;
  /** An upper bound on the weight that the key had before it was tracked. The key may have been tracked and dropped earlier. */
  missed: number;
}

export interface HotEntry {
  readonly name: string;
  readonly slot: number;
  readonly perSecond: number;
  /** The error bound of `perSecond`: two standard deviations of the sampling, plus the weight that the summary may have dropped. */
  readonly errorPerSecond: number;
}

export interface KeySample {
  readonly name: string;
  readonly slot: number;
  /** How many uses of the key this one sample represents. */
  readonly weight: number;
  readonly nowMs: number;
}

export class HotKeys {
  #entries = new Map<string, Entry>();
  readonly #startMs: number;
  /** The reference time of the decay. A use at this time is stored with weight 1, and later uses with exponentially more. */
  #originMs: number;
  #total = 0;
  #dropped = 0;

  constructor(nowMs: number) {
    this.#startMs = nowMs;
    this.#originMs = nowMs;
  }

  get size(): number {
    return this.#entries.size;
  }

  add({ name, slot, weight, nowMs }: KeySample, capacity: number): void {
    if (nowMs - this.#originMs > MAX_EXPONENT * DECAY_MS) this.#rescale(nowMs);
    const raised = weight / this.#fadeAt(nowMs);
    this.#total += raised;
    const entry = this.#entries.get(name);
    if (entry !== undefined) {
      entry.weight += raised;
      entry.squares += raised * raised;
      return;
    }
    if (this.#entries.size >= capacity) this.shrink(capacity >> 1);
    this.#entries.set(name, { slot, weight: raised, squares: raised * raised, missed: this.#dropped });
  }

  /** Keeps the heaviest `count` keys at most. */
  shrink(count: number): void {
    if (this.#entries.size <= count) return;
    const bounds = new Float64Array(this.#entries.size);
    let at = 0;
    for (const { weight, missed } of this.#entries.values()) bounds[at++] = weight + missed;
    const limit = bounds.sort()[bounds.length - count - 1] as number;
    this.#dropped = Math.max(this.#dropped, limit);
    for (const [name, { weight, missed }] of this.#entries) if (weight + missed <= limit) this.#entries.delete(name);
  }

  /** Returns the number of uses of a key, with exponential decay applied. Returns 0 unless the key is known to be hot. */
  usesOf(name: string, nowMs: number): number {
    const entry = this.#entries.get(name);
    const uses = entry !== undefined && entry.weight ** 2 >= MIN_SAMPLES * entry.squares ? entry.weight : 0;
    const faded = uses * this.#fadeAt(nowMs);
    return faded < 1 ? 0 : faded;
  }

  /** Returns the number of uses of all keys, with exponential decay applied. */
  totalUses(nowMs: number): number {
    return this.#total * this.#fadeAt(nowMs);
  }

  totalPerSecond(nowMs: number): number {
    return this.totalUses(nowMs) / this.#spanSeconds(nowMs);
  }

  /** Returns the hot keys with their rates, hottest first. */
  list(nowMs: number): HotEntry[] {
    const scale = this.#fadeAt(nowMs) / this.#spanSeconds(nowMs);
    return [...this.#entries]
      .filter(([name]) => this.usesOf(name, nowMs) > 0)
      .map(([name, { slot, weight, squares, missed }]) => ({
        name,
        slot,
        perSecond: weight * scale,
        errorPerSecond: (2 * Math.sqrt(squares) + missed) * scale,
      }))
      .sort((a, b) => b.perSecond - a.perSecond);
  }

  /** Returns the decayed count that one use per second would have reached by now. Dividing a count by it gives a rate. */
  #spanSeconds(nowMs: number): number {
    return (DECAY_MS / 1000) * -Math.expm1(-Math.max(MIN_AGE_MS, nowMs - this.#startMs) / DECAY_MS);
  }

  #fadeAt(nowMs: number): number {
    return Math.exp((this.#originMs - nowMs) / DECAY_MS);
  }

  #rescale(nowMs: number): void {
    const fade = this.#fadeAt(nowMs);
    this.#originMs = nowMs;
    this.#total *= fade;
    this.#dropped *= fade;
    for (const entry of this.#entries.values()) {
      entry.weight *= fade;
      entry.squares *= fade * fade;
      entry.missed *= fade;
    }
  }
}
