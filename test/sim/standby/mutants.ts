/** Bugs that `make sim PART=standby-mutants` patches into the standby's code. A test must detect each of them. */

import { present } from "../../../node/base/assert.ts";
import { type Patch, patchSources } from "../../support/runner/source-patches.ts";

interface Mutant extends Patch {
  /** The test that must detect the bug. The simulation only models the slots, so a bug in a node needs real-parts.test.ts. */
  readonly finder: "simulation" | "real parts";
  /** The pattern that a line of the failing test's output must match. */
  readonly foundBy: RegExp;
}

const WRITER = "backup/standby/loop/cut-writer.ts";
const TABLE = "backup/standby/loop/standby-table.ts";
const OWN_ENTRIES = "node/shard/standby/own-entries.ts";
const OWN_HEADER = "index: log.index + 1, previousCrc: log.crc";
const DIFFERENT = /AssertionError.*the standby equals its source/;
const UNREACHABLE = /the slots cannot reach the reported moment/;

export const MUTANTS: Readonly<Record<string, Mutant>> = {
  "promotion-in-mid-cut": {
    file: "backup/standby/core/survey.ts",
    edits: [["marks.filter((mark) => mark.digest.equals(digest))", "parts.length === 0 ? marks : []"]],
    finder: "simulation",
    foundBy: /the promoted table is not the source|the slots cannot reach the reported moment/,
  },
  "apply-before-all-is-staged": {
    file: WRITER,
    edits: [
      [
        "await send(cutter.take(), { cut, last });",
        "await send(cutter.take(), { cut, last }); await table.apply([{ slot, cut, last }]);",
      ],
    ],
    finder: "simulation",
    foundBy: UNREACHABLE,
  },
  "apply-before-followers-confirm": {
    file: TABLE,
    edits: [["await this.#confirm(parts.map(({ slot }) => slot));", ""]],
    finder: "simulation",
    foundBy: UNREACHABLE,
  },
  "staged-part-not-checked": {
    file: WRITER,
    edits: [["(await table.confirmParts(parts)).length > 0", "(await table.confirmParts(parts)).length < 0"]],
    finder: "simulation",
    foundBy: UNREACHABLE,
  },
  "promotion-before-followers-confirm": {
    file: TABLE,
    edits: [["(await this.#confirmView(view, acceptsLag)).some(", "(await this.readStatuses()).some("]],
    finder: "simulation",
    foundBy: /promoted before every replica was sealed/,
  },
  "shortfall-not-reported": {
    file: "backup/standby/core/promotion.ts",
    edits: [["numberOf(outcome) }", 'numberOf("complete") }']],
    finder: "simulation",
    foundBy: /has no shortfall/,
  },
  "local-time": {
    file: OWN_ENTRIES,
    edits: [[`${OWN_HEADER} });`, `${OWN_HEADER}, nowMs: this.#shard.nowMs() });`]],
    finder: "real parts",
    foundBy: DIFFERENT,
  },
  "fresh-seed": {
    file: OWN_ENTRIES,
    edits: [[`${OWN_HEADER} });`, `${OWN_HEADER}, seed: this.#deps.node.deps.seeds.nextUint32() });`]],
    finder: "real parts",
    foundBy: DIFFERENT,
  },
  "no-position-check": {
    file: "node/shard/standby/leader-standby.ts",
    edits: [["entries.filter(({ index }) => index > doneIndex)", "entries"]],
    finder: "real parts",
    foundBy: DIFFERENT,
  },
};

export function mutate(name: string): ReadonlyMap<string, string> {
  return patchSources(name, [present(MUTANTS[name], `the mutant ${name}`)]);
}
