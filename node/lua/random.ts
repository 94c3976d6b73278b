/** `math.random` and `math.randomseed`. They use the generator of POSIX's `lrand48`, so a seed gives the same numbers as in Redis. */

import { integerArgument } from "./arguments.ts";
import { LuaError, type LuaMachine } from "./machine.ts";

const MULTIPLIER = 0x5deece66dn;
const INCREMENT = 11n;
const LOW_SEED_BITS = 0x330en;
const MAX_DRAWN = 2 ** 31 - 1;

export class LuaRandom {
  #seed = 0;
  /** The generator's state. It is derived from the seed on first use, because most scripts need no random numbers. */
  #state: bigint | undefined;

  reseed(seed: number): void {
    this.#seed = seed;
    this.#state = undefined;
  }

  readonly library = {
    random: (lua: LuaMachine): number => {
      const fraction = this.#draw();
      const count = lua.top;
      if (count > 2) throw new LuaError("wrong number of arguments");
      const least = count === 2 ? integerArgument(lua, 1) | 0 : 1;
      const most = count === 0 ? 1 : integerArgument(lua, count) | 0;
      if (least > most) throw new LuaError("interval is empty", count);
      lua.pushNumber(count === 0 ? fraction : Math.floor(fraction * (most - least + 1)) + least);
      return 1;
    },
    randomseed: (lua: LuaMachine): number => {
      this.reseed(integerArgument(lua, 1));
      return 0;
    },
  };

  #draw(): number {
    const state = this.#state ?? (BigInt(this.#seed >>> 0) << 16n) | LOW_SEED_BITS;
    this.#state = BigInt.asUintN(48, state * MULTIPLIER + INCREMENT);
    return (Number(this.#state >> 17n) % MAX_DRAWN) / MAX_DRAWN;
  }
}
