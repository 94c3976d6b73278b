/** The three invariants, and the rules that apply them to what a step has observed. Nothing here talks to a process. */

import { type Contents, listDifferences } from "../migration/checker.ts";
import { DATABASES, databaseOf, listSome, selectKeys } from "./keys.ts";

const INVARIANTS = {
  complete: "exit code 0 means a complete copy",
  consent: "keys are deleted only with consent",
  manual: "the manual's procedures end with 0",
};

export class Violation extends Error {
  constructor(invariant: keyof typeof INVARIANTS, finding: string) {
    super(`violated "${INVARIANTS[invariant]}": ${finding}`);
  }
}

export function demandEqual(wanted: Contents, found: Contents): void {
  const differences = listDifferences(wanted, found);
  if (differences.length > 0) throw new Violation("complete", `keys differ: ${listSome(differences)}`);
}

export function demandSuccess(code: number | string): void {
  if (code !== 0) throw new Violation("manual", `the command ended with ${code}`);
}

export interface StartFacts {
  /** The target has keys in the databases of the import. */
  readonly hasKeys: boolean;
  readonly deletesExtra: boolean;
  readonly overwrites: boolean;
  /** Who writes to those databases, if the import's user can see that. */
  readonly usedBy?: string | undefined;
  readonly resume?: ResumeFacts | undefined;
}

interface ResumeFacts {
  /** The source is another database, or a server that has none of the target's keys. */
  readonly hasOtherSource: boolean;
  readonly wasUsedMeanwhile: boolean;
  /** The stopped import could record the state of the target's logs, and that record is still valid. */
  readonly hasReading: boolean;
}

/** Returns why a following import must not begin, or undefined if it has consent to delete the target's keys. */
export function findMissingConsent(facts: StartFacts): string | undefined {
  const { hasKeys, deletesExtra, overwrites, usedBy, resume } = facts;
  if (!hasKeys || overwrites) return undefined;
  if (usedBy !== undefined) return `${usedBy} writes to the target`;
  if (resume === undefined) return deletesExtra ? undefined : "the target has keys";
  if (resume.hasOtherSource) return "the stopped import had another source";
  return resume.wasUsedMeanwhile && resume.hasReading ? "the target was used since the import stopped" : undefined;
}

export interface MirrorFacts {
  /** The source's keys, under their names in the target. */
  readonly wanted: Contents;
  /** The target before and after `finish`. */
  readonly before: Contents;
  readonly after: Contents;
  /** Whether somebody else has written this key in the target during the run. */
  isForeign(name: string): boolean;
  /** Whether the key has changed in the source during the run, so that the import had a reason to copy it again. */
  isChanged(name: string): boolean;
}

/** A sample of a hundred keys misses a difference in this share of them less than once in 10¹⁵ times. */
const EVIDENT_SHARE = 0.3;

/**
 * Judges a `finish` that has exited with 0. Only the writes of others to the target may remain, and only if neither the counts
 * nor the sample showed them. The sample is not visible from outside, but a repaired key proves that it showed a difference.
 */
export function demandMirror({ wanted, before, after, isForeign, isChanged }: MirrorFacts): void {
  const listDiffering = (found: Contents) =>
    listDifferences(wanted, found).map((line) => line.split(" ", 3).slice(1).join(" ").replace(/:$/, ""));
  const left = new Set(listDiffering(after));
  if (left.size === 0) return;
  const fail = (evidence: string) => {
    throw new Violation("complete", `${evidence}, and keys differ: ${listSome(listDifferences(wanted, after))}`);
  };
  if (![...left].every(isForeign)) fail("nobody else has written them");
  const repaired = listDiffering(before).filter((name) => isForeign(name) && !isChanged(name) && !left.has(name));
  if (repaired.length > 0) fail(`finish has repaired only ${repaired.length} keys`);
  if (DATABASES.some((database) => countLasting(wanted, database) !== countLasting(after, database)))
    fail("the counts of keys without an expiry are unequal");
  const names = [...wanted.keys()];
  const groups = [...Map.groupBy(names, databaseOf).values()];
  const isEvident = (group: string[]) => group.filter((name) => left.has(name)).length >= EVIDENT_SHARE * group.length;
  if (names.length > 0 && !names.some(isChanged) && groups.every(isEvident)) fail("any sample shows a difference");
}

function countLasting(contents: Contents, database: number): number {
  const entries = [...selectKeys(contents, (name) => databaseOf(name) === database).values()];
  return entries.filter(({ expiresAtMs }) => expiresAtMs === Number.POSITIVE_INFINITY).length;
}

/** What a copy that deletes nothing must leave in its target. */
export function merge(copied: Contents, existing: Contents, replaces: boolean): Contents {
  return new Map(replaces ? [...existing, ...copied] : [...copied, ...existing]);
}
