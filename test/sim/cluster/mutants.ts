/** Bugs that the simulation must find. They are planted in the product's source while it is loaded. */

import { readFileSync } from "node:fs";
import { registerHooks } from "node:module";
import { present } from "../../../node/base/assert.ts";

interface Mutant {
  readonly file: string;
  readonly edits: readonly (readonly [right: string, wrong: string])[];
  /** The checks that count as finding it. A mutant that only crashes proves nothing. */
  readonly foundBy: RegExp;
  /** The story in which it is looked for, where that is not one of the usual ones. */
  readonly story?: string;
}

export const MUTANTS: Readonly<Record<string, Mutant>> = {
  "skip-failover-fence": {
    file: "operator/manager/core/failover.ts",
    edits: [["if (!isFenced(state, fencing, view)) return state;", ""]],
    foundBy: /^two leaders/,
  },
  "skip-hand-over-fence": {
    file: "node/replication/hand-overs.ts",
    edits: [["log.setFenced(true)", "log.setFenced(false)"]],
    foundBy: /^(lost write|error reply|early hand-over)/,
  },
  "promote-copying-replica": {
    file: "operator/manager/core/failover.ts",
    edits: [
      ["!== REPLICA_COPYING", "!== undefined"],
      // A copy that has lost its leader is reported as catching up.
      ["this.#isReady(slot, replica)", "true"],
    ],
    foundBy: /^unfinished copy/,
  },
  "ignore-term": {
    file: "node/replication/replica-roles.ts",
    edits: [["const isNewTerm =", 'if (log.role === "leader") continue; const isNewTerm =']],
    foundBy: /^two leaders/,
  },
  "answer-before-log": {
    file: "node/calls/turn.ts",
    edits: [["const error = this.#append();", "const error = void setImmediate(this.#append);"]],
    foundBy: /^(lost write|not set aside)/,
  },
  "forget-grants-at-restart": {
    file: "node/replication/granter.ts",
    edits: [["?? this.#startedMs", "?? -Infinity"]],
    foundBy: /^two leaders/,
  },
  "lead-unconfirmed": {
    file: "node/replication/core/replica-roles.ts",
    edits: [
      [
        "(replica.successor === undefined ? raise : follow).push(replica)",
        "lead.push({ ...replica, term: Math.max(replica.term, own?.term ?? 0) + 1 })",
      ],
    ],
    foundBy: /^two (leaders|entries)/,
    story: "restartAfterHandOver",
  },
  "count-only-followers-grants": {
    file: "node/replication/grant-asker.ts",
    edits: [
      [
        ".filter((node) => node !== self)",
        `.filter((node) => node !== self && [...source.current().assignments.values()].flat().some(
          ({ replicas, leader }) => replicas[leader]?.node === self && replicas.some((one) => one.node === node)))`,
      ],
    ],
    foundBy: /^two leaders/,
  },
  "append-part-of-group": {
    file: "node/replication/held-entries.ts",
    edits: [["if (this.isEmpty && !entries.some(isOfGroup)) return false;", "return false;"]],
    foundBy: /^half a transaction/,
    story: "transactions",
  },
  "promote-torn-follower": {
    file: "node/member/node-report.ts",
    edits: [['status.isTorn && state !== "copying"', "false"]],
    foundBy: /^(half a transaction|unfinished copy)/,
    story: "deathAmidSnapshots",
  },
  "fetch-snapshot-of-torn": {
    file: "node/replication/position-answerer.ts",
    edits: [["isWithheld || ", ""]],
    foundBy: /^half a transaction/,
    story: "deathAmidSnapshots",
  },
  "recover-part-of-group": {
    file: "node/binlog/recovery.ts",
    edits: [["!hasGroupEnd(bytes, view, end)", "false"]],
    foundBy: /^half a transaction/,
    story: "transactions",
  },
};

/** @throws unless each of the mutant's patterns is in its file exactly once. */
export function mutate(name: string): { readonly url: string; readonly source: string } {
  const { file, edits } = present(MUTANTS[name], `a mutant named ${name}`);
  const url = new URL(`../../../${file}`, import.meta.url);
  let source = readFileSync(url, "utf8");
  for (const [right, wrong] of edits) {
    const parts = source.split(right);
    if (parts.length !== 2)
      throw new Error(`mutant ${name}: ${file} has "${right}" ${parts.length - 1} times, not once`);
    source = parts.join(wrong);
  }
  return { url: url.href, source };
}

export function plant(name: string): void {
  const { url, source } = mutate(name);
  registerHooks({ load: (loaded, context, next) => ({ ...next(loaded, context), ...(loaded === url && { source }) }) });
}
