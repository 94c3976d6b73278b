/**
 * A binary heap of nodes for the move planner, ordered by their load from one table,
 * then by their total load, then by node number.
 */

export interface Holdings {
  readonly loads: Float64Array;
  readonly totals: Float64Array;
}

export function compareHoldings({ loads, totals }: Holdings, a: number, b: number): number {
  return (loads[a] as number) - (loads[b] as number) || (totals[a] as number) - (totals[b] as number) || a - b;
}

export class Ranking {
  readonly #heap: number[];
  /** For each node, its index in the heap plus one, or 0 if it is not in the heap. */
  readonly #places: Int32Array;
  readonly #holdings: Holdings;
  readonly #sign: number;

  constructor(nodes: number[], holdings: Holdings, first: "emptiest" | "fullest") {
    this.#heap = nodes;
    this.#holdings = holdings;
    this.#sign = first === "emptiest" ? 1 : -1;
    this.#places = new Int32Array(holdings.loads.length);
    for (let index = nodes.length - 1; index >= 0; index--) this.#sink(nodes[index] as number, index);
  }

  get first(): number | undefined {
    return this.#heap[0];
  }

  /** The highest-ranked node that `judge` accepts. `judge` returns "stop" to reject a node and all nodes ranked after it. */
  find(judge: (node: number) => boolean | "stop", from = 0): number | undefined {
    if (from >= this.#heap.length) return undefined;
    const node = this.#heap[from] as number;
    const verdict = judge(node);
    if (verdict !== false) return verdict === true ? node : undefined;
    const left = this.find(judge, 2 * from + 1);
    const right = this.find(judge, 2 * from + 2);
    return left === undefined || (right !== undefined && this.#isBefore(right, left)) ? right : left;
  }

  /** Repositions a node after its load has changed. Like `remove`, this ignores a node that is not in the heap. */
  update(node: number): void {
    if (this.#places[node] !== 0) this.#settle(node, (this.#places[node] as number) - 1);
  }

  remove(node: number): void {
    const index = (this.#places[node] as number) - 1;
    if (index < 0) return;
    this.#places[node] = 0;
    const last = this.#heap.pop() as number;
    if (last !== node) this.#settle(last, index);
  }

  #settle(node: number, from: number): void {
    let index = from;
    for (; index > 0 && this.#isBefore(node, this.#heap[(index - 1) >> 1] as number); index = (index - 1) >> 1) {
      this.#put(this.#heap[(index - 1) >> 1] as number, index);
    }
    this.#sink(node, index);
  }

  #sink(node: number, from: number): void {
    const heap = this.#heap;
    let index = from;
    for (let child = 2 * index + 1; child < heap.length; child = 2 * index + 1) {
      if (child + 1 < heap.length && this.#isBefore(heap[child + 1] as number, heap[child] as number)) child++;
      if (!this.#isBefore(heap[child] as number, node)) break;
      this.#put(heap[child] as number, index);
      index = child;
    }
    this.#put(node, index);
  }

  #put(node: number, index: number): void {
    this.#heap[index] = node;
    this.#places[node] = index + 1;
  }

  #isBefore(a: number, b: number): boolean {
    return this.#sign * compareHoldings(this.#holdings, a, b) < 0;
  }
}
