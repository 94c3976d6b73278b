/**
 * The seeds of random commands that missed, for their next try: what was read for a command is what its draws wanted,
 * and other draws would want other records, again and again.
 *
 * A command that begins again is known by its arguments. Of several with the same ones it does not matter which one gets
 * which seed; so none is owned, and one that never comes back only leaves its seed to the next of its kind.
 */

import type { Argv } from "../base/argv.ts";
import { hash32 } from "../base/bytes/hash.ts";

/** Kept at most: of clients that left while their records were read. The oldest go first. */
const MAX_KEPT = 1024;
/** Commands are compared only up to these limits. Two that differ beyond them may exchange seeds. */
const COMPARED_ARGUMENTS = 16;
const COMPARED_BYTES = 64;
const HASH_KEY = { k0: 0x72616e64, k1: 0x6f6d6c79 };

export class KeptSeeds {
  readonly #seeds: { readonly digest: number; readonly seed: number }[] = [];

  /** A seed whose records have been read for a command with these arguments, or undefined. */
  take(argvs: readonly Argv[]): number | undefined {
    if (this.#seeds.length === 0) return undefined;
    const digest = digestOf(argvs);
    const at = this.#seeds.findIndex((kept) => kept.digest === digest);
    return at < 0 ? undefined : this.#seeds.splice(at, 1)[0]?.seed;
  }

  /** The command missed with `seed`: it is for its next try, once `loaded` resolves. */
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
