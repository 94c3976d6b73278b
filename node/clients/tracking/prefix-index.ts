/**
 * A map from prefixes to values. The cost of a lookup grows with the number of distinct prefix lengths,
 * not with the number of prefixes.
 */

export class PrefixIndex<T> {
  readonly #values = new Map<string, T>();
  /** How many prefixes have each length. */
  readonly #lengths = new Map<number, number>();

  get size(): number {
    return this.#values.size;
  }

  get(prefix: string): T | undefined {
    return this.#values.get(prefix);
  }

  prefixes(): string[] {
    return [...this.#values.keys()];
  }

  set(prefix: string, value: T): void {
    if (!this.#values.has(prefix)) this.#count(prefix.length, 1);
    this.#values.set(prefix, value);
  }

  delete(prefix: string): void {
    if (this.#values.delete(prefix)) this.#count(prefix.length, -1);
  }

  /** The values of all prefixes that the name begins with. */
  matching(name: string): T[] {
    const found: T[] = [];
    for (const length of this.#lengths.keys()) {
      const value = length <= name.length ? this.#values.get(name.slice(0, length)) : undefined;
      if (value !== undefined) found.push(value);
    }
    return found;
  }

  covers(name: string): boolean {
    return this.#values.size > 0 && this.matching(name).length > 0;
  }

  #count(length: number, change: number): void {
    const count = (this.#lengths.get(length) ?? 0) + change;
    if (count === 0) this.#lengths.delete(length);
    else this.#lengths.set(length, count);
  }
}
