/** A seeded random generator, with the kinds of choices that plans and faults need. */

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

  /** Returns a random subset of at least `least` items, in their original order. */
  subset<T>(items: readonly T[], least = 1): T[] {
    const chosen = this.shuffle(items).slice(0, this.between(least, items.length));
    return items.filter((item) => chosen.includes(item));
  }

  /**
   * Returns a function that derives an independent generator from a name. With one generator for each field or fault, adding a
   * new field or fault does not change the random values of the existing ones.
   */
  fork(): (name: string) => Dice {
    const seed = this.nextUint32();
    return (name) => new Dice(seed ^ crc32(name));
  }

  /**
   * Picks a name with a probability proportional to its weight. Adding a name to the list changes the result only for the seeds
   * in which the new name is picked.
   */
  pickWeighted<T extends string>(names: readonly T[], weightOf: (name: T) => number = () => 1): T {
    const diceOf = this.fork();
    const ticketOf = (name: T) => diceOf(name).nextFloat() ** (1 / weightOf(name));
    return present(names.toSorted((a, b) => ticketOf(b) - ticketOf(a))[0], "something to pick from");
  }

  /** Returns `fields` with probability `share`, and otherwise `{}`. The result is meant to be spread into an object. */
  maybe<T extends object>(fields: T, share = 0.5): Partial<T> {
    return this.chance(share) ? fields : {};
  }
}
