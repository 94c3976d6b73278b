/**
 * A reply's dependency names the slot that its command read or wrote. The reply is valid only if this node was that slot's leader
 * at the time. It is checked only when the lease has expired, or while entries wait for their commit.
 * But every local command records one, so it is encoded as a number to avoid an allocation.
 */

import { type BufferRange, copyOfRange } from "../../base/bytes/bytes.ts";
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

const IS_WRITE = 1;
const IS_INDEPENDENT = 2;
const FLAG_CODES = 4;

export function dependencyOf(
  call: Pick<SlotCall, "table" | "slot" | "isWrite"> & { readonly isIndependent?: boolean },
): Dependency {
  const flags = call.isWrite ? IS_WRITE : call.isIndependent ? IS_INDEPENDENT : 0;
  return FLAG_CODES * (call.table.id * SLOT_CODES + call.slot + 1) + flags;
}

export function isOfWrite(dependency: Dependency): boolean {
  return dependency % FLAG_CODES === IS_WRITE;
}

/** Whether the reply needs only the node's lease, because it shows nothing unconfirmed. */
export function isIndependent(dependency: Dependency): boolean {
  return dependency % FLAG_CODES === IS_INDEPENDENT;
}

export function readDependency(dependency: Dependency): { table: TableId; slot: number } {
  const code = Math.floor(dependency / FLAG_CODES);
  return { table: Math.floor(code / SLOT_CODES) as TableId, slot: (code % SLOT_CODES) - 1 };
}

/** Reply bytes that were copied out of the turn's buffer. If they have a dependency, they are `count` replies that share its fate. */
export interface DependentBytes {
  readonly bytes: Buffer;
  readonly dependency: Dependency;
  readonly count: number;
}

/** Says what a reply waits for. Replies of the same kind that wait for the same object are held as one piece. */
export interface Blockers {
  /** Returns undefined if the reply may be sent now, and a string if it waits on its own. */
  findBlocker(dependency: Dependency): object | string | undefined;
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
  isHeld(start: number, end: number, gate: Blockers): boolean {
    const numbers = this.#numbers;
    for (let at = this.#firstFrom(start); at < this.#usedCount && (numbers[at] as number) < end; at += 3) {
      if (gate.findBlocker(numbers[at + 2] as Dependency) !== undefined) return true;
    }
    return false;
  }

  /** Copies `buf[start, end)` into as few pieces as possible. A piece without a dependency may be sent now. */
  cut({ buf, start, end }: BufferRange, gate: Blockers): DependentBytes[] {
    const numbers = this.#numbers;
    const pieces: DependentBytes[] = [];
    let from = start;
    let to = start;
    let dependency = NO_DEPENDENCY;
    let blocker: ReturnType<Blockers["findBlocker"]>;
    let count = 0;
    const take = (until: number, held: Dependency) => {
      if (until > from) pieces.push({ bytes: copyOfRange(buf, from, until), dependency: held, count });
      from = until;
    };
    for (let at = this.#firstFrom(start); at < this.#usedCount && (numbers[at] as number) < end; at += 3) {
      const [replyStart, replyEnd, its] = [numbers[at] as number, numbers[at + 1] as number, numbers[at + 2] as number];
      const found = replyEnd > replyStart ? gate.findBlocker(its) : undefined;
      if (found === undefined) continue;
      const isAlike = found === blocker && typeof found === "object" && isOfWrite(its) === isOfWrite(dependency);
      if (!isAlike || replyStart !== to) {
        take(to, dependency);
        take(replyStart, NO_DEPENDENCY);
        [dependency, blocker, count] = [its, found, 0];
      }
      to = replyEnd;
      count++;
    }
    take(to, dependency);
    take(end, NO_DEPENDENCY);
    return pieces;
  }

  #firstFrom(start: number): number {
    let low = 0;
    for (let high = this.#usedCount / 3; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#numbers[3 * middle] as number) < start) low = middle + 1;
      else high = middle;
    }
    return 3 * low;
  }
}
