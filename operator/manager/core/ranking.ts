/** Numbers in the order of a comparison that has no ties. Remove a number before its rank changes, and add it again afterwards. */
export class Ranking {
  readonly items: number[];
  readonly #compare: (a: number, b: number) => number;

  constructor(items: number[], compare: (a: number, b: number) => number) {
    this.items = items.sort(compare);
    this.#compare = compare;
  }

  add(item: number): void {
    this.items.splice(this.#find(item), 0, item);
  }

  /** Whether it was there. */
  remove(item: number): boolean {
    const index = this.#find(item);
    return this.items[index] === item && this.items.splice(index, 1).length > 0;
  }

  #find(item: number): number {
    let low = 0;
    for (let high = this.items.length; low < high; ) {
      const middle = (low + high) >> 1;
      if (this.#compare(this.items[middle] as number, item) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
