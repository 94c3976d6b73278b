/** The test's three invariants, and the pure functions that check a step's observations against them. */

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
  /** Whether the target has keys in the databases that the import writes to. */
  readonly hasKeys: boolean;
  readonly deletesExtra: boolean;
  readonly overwrites: boolean;
  /**
   * A description of another client that writes to the target's databases, if the import's user is able to detect that client.
   */
  readonly usedBy?: string | undefined;
  readonly resume?: ResumeFacts | undefined;
}

interface ResumeFacts {
  /**
   * Whether the source has changed since the stopped import: to another database, or to a server with none of the target's keys.
   */
  readonly hasOtherSource: boolean;
  readonly wasUsedMeanwhile: boolean;
  /** Whether the stopped import has saved the target's log positions, and these can still reveal later writes to the target. */
  readonly hasReading: boolean;
}

/** Returns why `pika import --follow` must refuse to start, or undefined if it has consent to delete the target's keys. */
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
  /** The target's contents before `pika import finish`. `after` holds the contents afterwards. */
  readonly before: Contents;
  readonly after: Contents;
  /** Whether another client has written this key in the target during the import. */
  isForeign(name: string): boolean;
  /** Whether the key has changed in the source during the run, so that the import had a reason to copy it again. */
  isChanged(name: string): boolean;
}

/** If at least this fraction of the keys differs, the chance that a sample of 100 keys shows no difference is below 10⁻¹⁵. */
const EVIDENT_SHARE = 0.3;

/**
 * Checks the target after `pika import finish` has exited with 0. The target may differ from the source only by other clients'
 * writes, and only if neither the key counts nor the import's sample revealed those writes.
 * The test cannot see the sample, but a repaired key proves that the sample showed a difference.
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

/**
 * Returns the expected contents of a target after a copy that deletes nothing.
 * `replaces` lets copied keys overwrite existing ones.
 */
export function merge(copied: Contents, existing: Contents, replaces: boolean): Contents {
  return new Map(replaces ? [...existing, ...copied] : [...copied, ...existing]);
}
