/**
 * A command family generates random commands for one data type or topic, and declares how their replies may differ from Redis's.
 */

import { present } from "../../../node/base/assert.ts";
import { Prng } from "../../../node/base/prng.ts";

/** The commands whose replies may differ from Redis's, and how. All other replies are compared byte by byte. */
export interface Tolerance {
  /** Lower-case names of commands whose array replies may come in any order. */
  readonly unordered?: readonly string[];
  /** Commands whose integer replies are times: they may differ by some milliseconds. */
  readonly times?: readonly string[];
  /** Commands whose replies are random, or differ from Redis's by design. Only the RESP type of the reply is compared. */
  readonly kindOnly?: readonly string[];
}

export interface CommandFamily {
  readonly tolerance: Tolerance;
  /** Returns the name and the arguments of one random command, as latin1 strings. */
  readonly generate: (random: RandomSource) => readonly string[];
}

/** The Redis versions for which commands can be generated, oldest first. */
export const REDIS_VERSIONS = ["7.0", "7.4", "8"] as const;
export type RedisVersion = (typeof REDIS_VERSIONS)[number];

/** A seeded random number generator, with helpers for building commands. */
export class RandomSource {
  readonly #prng: Prng;
  readonly #version: RedisVersion;

  constructor(seed: number, version: RedisVersion = "7.0") {
    this.#prng = new Prng(seed);
    this.#version = version;
  }

  /** Whether the Redis under comparison is at least `version`, so that the commands and options of that version may be sent. */
  has(version: RedisVersion): boolean {
    return REDIS_VERSIONS.indexOf(this.#version) >= REDIS_VERSIONS.indexOf(version);
  }

  /** A whole number in [from, to]. */
  integer(from: number, to: number): number {
    return from + this.#prng.nextBelow(to - from + 1);
  }

  /** Returns true with the given probability. */
  chance(probability: number): boolean {
    return this.#prng.nextFloat() < probability;
  }

  pick<T>(choices: readonly T[]): T {
    return present(choices[this.#prng.nextBelow(choices.length)], "a choice");
  }

  /** Returns between `from` and `to` random choices, which may repeat. */
  picks<T>(choices: readonly T[], from: number, to: number): T[] {
    return Array.from({ length: this.integer(from, to) }, () => this.pick(choices));
  }

  /** Returns the word unchanged, in upper case, or capitalized. */
  anyCase(word: string): string {
    return this.pick([word, word.toUpperCase(), word.charAt(0).toUpperCase() + word.slice(1)]);
  }
}

/** Arguments for commands that parse numbers: some ordinary values, many edge cases, and some invalid texts. */
export const NUMBER_TEXTS: readonly string[] = [
  ..."0 1 -1 2 7 10 -10 100 1.5 -0.5 3.0e3 1e2 5. .5 +1 01 -0 0x10 inf -inf +inf nan 1e400 1e-400 abc".split(" "),
  ..."9223372036854775807 -9223372036854775808 9223372036854775808 9007199254740993 4294967296 1e17 0.1".split(" "),
  "",
  " 1",
  "1 ",
  "123456789012345678901234567890",
];
