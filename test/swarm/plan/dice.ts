/** The random choices that plans and faults are made of. */

import { crc32 } from "node:zlib";
import { present } from "../../../node/base/assert.ts";
import { Prng } from "../../../node/base/prng.ts";

export class Dice extends Prng {
  chance(share: number): boolean {
    return this.nextFloat() < share;
  }

  /** A whole number from `least` to `most`, both included. */
  between(least: number, most: number): number {
    return least + this.nextBelow(most - least + 1);
  }

  pick<const T>(items: readonly T[]): T {
    return present(items[this.nextBelow(items.length)], "something to pick from");
  }

  shuffle<T>(items: readonly T[]): T[] {
    const left = [...items];
    return items.flatMap(() => left.splice(this.nextBelow(left.length), 1));
  }

  /** At least `least` of the items, in their order. */
  subset<T>(items: readonly T[], least = 1): T[] {
    const chosen = this.shuffle(items).slice(0, this.between(least, items.length));
    return items.filter((item) => chosen.includes(item));
  }

  /** Gives each name dice of its own, so that a new row of a table does not change what the other rows draw. */
  fork(): (name: string) => Dice {
    const seed = this.nextUint32();
    return (name) => new Dice(seed ^ crc32(name));
  }

  /** One of the names, with a probability in proportion to its weight. A new name changes only the draws that it wins. */
  pickWeighted<T extends string>(names: readonly T[], weightOf: (name: T) => number = () => 1): T {
    const diceOf = this.fork();
    const ticketOf = (name: T) => diceOf(name).nextFloat() ** (1 / weightOf(name));
    return present(names.toSorted((a, b) => ticketOf(b) - ticketOf(a))[0], "something to pick from");
  }

  /** `fields` or nothing, to be spread into an object. */
  maybe<T extends object>(fields: T, share = 0.5): Partial<T> {
    return this.chance(share) ? fields : {};
  }
}
