/**
 * A reply's dependency names the slot that its command read or wrote. The reply is valid only if this node was that slot's leader
 * at the time. It is checked only when the lease has expired, or on a node with consistent tables.
 * But every local command records one, so it is encoded as a number to avoid an allocation.
 */

import type { TableId } from "../../meta/ids.ts";
import type { SlotCall } from "../slot-call.ts";

export type Dependency = number;
/** The dependency of a reply that reveals nothing about this node's data. */
export const NO_DEPENDENCY: Dependency = 0;
/**
 * A Dependency packs a table id and a slot into one number.
 * Each table gets this many values, which is enough for all slots and `LED_SLOTS`.
 */
const SLOT_CODES = 32_768;

export function dependencyOf(call: Pick<SlotCall, "table" | "slot" | "isWrite">): Dependency {
  return 2 * (call.table.id * SLOT_CODES + call.slot + 1) + (call.isWrite ? 1 : 0);
}

export function readDependency(dependency: Dependency): { table: TableId; slot: number; isWrite: boolean } {
  const code = Math.floor(dependency / 2);
  return {
    table: Math.floor(code / SLOT_CODES) as TableId,
    slot: (code % SLOT_CODES) - 1,
    isWrite: dependency % 2 === 1,
  };
}

/** Reply bytes that were copied out of the turn's buffer. If they have a dependency, they are exactly one reply. */
export interface DependentBytes {
  readonly bytes: Buffer;
  readonly dependency: Dependency;
}

/** The dependencies of the replies in one turn's buffer, in the order of their bytes. */
export class TurnDependencies {
  /** Three numbers for each reply: its start offset, its end offset and its dependency. */
  #numbers = new Float64Array(3 * 1024);
  #usedCount = 0;

  add(start: number, end: number, dependency: Dependency): void {
    const at = this.#usedCount;
    if (at === this.#numbers.length) {
      const grown = new Float64Array(2 * at);
      grown.set(this.#numbers);
      this.#numbers = grown;
    }
    const numbers = this.#numbers;
    numbers[at] = start;
    numbers[at + 1] = end;
    numbers[at + 2] = dependency;
    this.#usedCount = at + 3;
  }

  clear(): void {
    this.#usedCount = 0;
  }

  /** Whether `gate` requires any reply in bytes [start, end) of the turn's buffer to be held back. */
  isHeld(start: number, end: number, gate: { holds(dependency: Dependency): boolean }): boolean {
    const numbers = this.#numbers;
    for (let at = this.#firstFrom(start); at < this.#usedCount && (numbers[at] as number) < end; at += 3) {
      if (gate.holds(numbers[at + 2] as Dependency)) return true;
    }
    return false;
  }

  /** Copies `buf[start, end)` into pieces. Each reply that has a dependency becomes its own piece. */
  cut(buf: Buffer, start: number, end: number): DependentBytes[] {
    const numbers = this.#numbers;
    const pieces: DependentBytes[] = [];
    let from = start;
    const take = (to: number, dependency: Dependency) => {
      if (to > from) pieces.push({ bytes: Buffer.from(buf.subarray(from, to)), dependency });
      from = to;
    };
    for (let at = this.#firstFrom(start); at < this.#usedCount && (numbers[at] as number) < end; at += 3) {
      take(numbers[at] as number, NO_DEPENDENCY);
      take(numbers[at + 1] as number, numbers[at + 2] as Dependency);
    }
    take(end, NO_DEPENDENCY);
    return pieces;
  }

  #firstFrom(start: number): number {
    let low = 0;
    for (let high = this.#usedCount / 3; low < high; ) {
      const middle = (low + high) >>> 1;
      if ((this.#numbers[3 * middle] as number) < start) low = middle + 1;
      else high = middle;
    }
    return 3 * low;
  }
}
