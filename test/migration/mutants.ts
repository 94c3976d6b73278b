/** Bugs (mutants) to plant in `pika import --follow`. `make test-long PART=migration` must detect each of them. */

import { present } from "../../node/base/assert.ts";
import type { ProcessOptions } from "../support/processes/pika-process.ts";
import { PIKA_FROM_SOURCES } from "../support/processes/program.ts";
import { type Patch, patchSources } from "../support/runner/source-patches.ts";

interface Mutant {
  readonly patches: readonly Patch[];
  /** Matches the line from `listDifferences` that counts as detecting this bug. */
  readonly foundBy: RegExp;
}

/**
 * Disables the final comparison of `pika import finish`. It covers the last 2,000 keys, which are all keys in this short test.
 * With a realistic number of keys, it would not catch the planted bugs.
 */
const WITHOUT_LAST_COMPARISON: Patch = {
  file: "migrate/import/settle/final-steps.ts",
  edits: [["unequal = found.differing;", ""]],
};

/** Disables the comparisons of key counts and of all values, by which `pika import finish` would also notice missing or extra keys. */
const WITHOUT_COUNTS: Patch = {
  file: "migrate/import/follow/cutover.ts",
  edits: [
    ["await compareCounts(deps)", "undefined"],
    ["await patience.insist(() => keyspaces.findOtherWriters())", "undefined"],
  ],
};

const RELEASE = "release(name: KeyName): void {";

export const MUTANTS: Readonly<Record<string, Mutant>> = {
  "clear-name-after-copy": {
    patches: [
      { file: "migrate/import/follow/core/backlog.ts", edits: [[RELEASE, `${RELEASE} this.#forget(name);`]] },
      WITHOUT_LAST_COMPARISON,
      WITHOUT_COUNTS,
    ],
    foundBy: /^value \d burst:/,
  },
  "omit-groups": {
    patches: [
      { file: "migrate/import/settle/final-steps.ts", edits: [["this.#streams.note({ key, database });", ""]] },
    ],
    foundBy: /^groups 0 idle-stream/,
  },
  "omit-delete": {
    patches: [
      { file: "migrate/import/follow/key-sync.ts", edits: [["keyspace.remove(key)", "Promise.resolve(false)"]] },
      WITHOUT_LAST_COMPARISON,
      WITHOUT_COUNTS,
    ],
    foundBy: /^extra \d ticket:/,
  },
};

/** Returns the mutant's patched source files, by URL. @throws if a patch no longer applies. */
export function mutate(name: string): ReadonlyMap<string, string> {
  return patchSources(name, present(MUTANTS[name], `a mutant named ${name}`).patches);
}

/** Returns process options that run the program from its sources, with the named bug planted. */
export function withMutant(name: string): ProcessOptions {
  const preload = new URL("plant-mutant.ts", import.meta.url);
  return { program: [PIKA_FROM_SOURCES], environment: { NODE_OPTIONS: `--import=${preload}`, MUTANT: name } };
}
