/**
 * Keeps the seed of a random command that had a cache miss, for its retry.
 * With a new seed, the retry would pick other records than those that were loaded, and could miss again and again.
 *
 * A retry is recognized by its arguments. Commands with the same arguments may use each other's seeds.
 * If a command is never retried, the next such command gets its seed.
 */

import type { Argv } from "../base/argv.ts";
import { hash32 } from "../base/bytes/hash.ts";

/** The most seeds that are kept, with the oldest dropped first. Seeds pile up when clients disconnect before their retry. */
const MAX_KEPT = 1024;
/**
 * A retry is matched to its seed by only this many arguments, and this many bytes of each.
 * Two commands that differ only beyond that may get each other's seeds.
 */
const COMPARED_ARGUMENTS = 16;
const COMPARED_BYTES = 64;
const HASH_KEY = { k0: 0x72616e64, k1: 0x6f6d6c79 };

export class KeptSeeds {
  readonly #seeds: { readonly digest: number; readonly seed: number }[] = [];

  /**
   * Removes and returns the seed of an earlier attempt with the same arguments, or returns undefined.
   * With that seed, the retry picks the same records, which have been loaded meanwhile.
   */
  take(argvs: readonly Argv[]): number | undefined {
    if (this.#seeds.length === 0) return undefined;
    const digest = digestOf(argvs);
    const at = this.#seeds.findIndex((kept) => kept.digest === digest);
    return at < 0 ? undefined : this.#seeds.splice(at, 1)[0]?.seed;
  }

  /** Keeps the seed of a command that had a cache miss. It becomes available to `take` once `loaded` resolves. */
  keep(argvs: readonly Argv[], seed: number, loaded: Promise<void>): void {
    const digest = digestOf(argvs);
    void loaded.then(() => {
      if (this.#seeds.push({ digest, seed }) > MAX_KEPT) this.#seeds.shift();
    });
  }
}

function digestOf(argvs: readonly Argv[]): number {
  let digest = argvs.length;
  let left = COMPARED_ARGUMENTS;
  for (const argv of argvs) {
    for (let i = 0; i < argv.count && left > 0; i++, left--) {
      const start = argv.start(i);
      const hash = hash32(HASH_KEY, argv.buf, start, Math.min(argv.end(i), start + COMPARED_BYTES));
      digest = (Math.imul(digest, 31) + hash) | 0;
    }
  }
  return digest;
}
