/** Bugs of the following import that `make test-long PART=migration` must find. */

import { present } from "../../node/base/assert.ts";
import type { ProcessOptions } from "../support/processes/pika-process.ts";
import { PIKA_FROM_SOURCES } from "../support/processes/program.ts";
import { type Patch, patchSources } from "../support/runner/source-patches.ts";

interface Mutant {
  readonly patches: readonly Patch[];
  /** A line of the checker that counts as finding it. */
  readonly foundBy: RegExp;
}

/** `finish` compares the last 2,000 keys, which in a short test are all. With more keys it would not see these bugs. */
const WITHOUT_LAST_COMPARISON: Patch = {
  file: "migrate/import/settle/final-steps.ts",
  edits: [["unequal = found.differing;", ""]],
};

/** `finish` would also notice from the counts that keys are missing or extra. */
const WITHOUT_COUNTS: Patch = {
  file: "migrate/import/follow/cutover.ts",
  edits: [["await compareCounts(deps)", "undefined"]],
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

/** The mutant's sources, by URL. @throws if it does not fit the source. */
export function mutate(name: string): ReadonlyMap<string, string> {
  return patchSources(name, present(MUTANTS[name], `a mutant named ${name}`).patches);
}

/** Runs the program from its sources, with the bug. */
export function withMutant(name: string): ProcessOptions {
  const preload = new URL("plant-mutant.ts", import.meta.url);
  return { program: [PIKA_FROM_SOURCES], environment: { NODE_OPTIONS: `--import=${preload}`, MUTANT: name } };
}
