/** The test's three invariants, and the pure functions that check a step's observations against them. */

import { type Contents, listDifferences } from "../migration/checker.ts";
import { listSome } from "./keys.ts";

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
   * Whether the source has changed since the stopped import: to another database, or to a server that lacks a key of the target.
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

/**
 * Returns the expected contents of a target after a copy that deletes nothing.
 * `replaces` lets copied keys overwrite existing ones.
 */
export function merge(copied: Contents, existing: Contents, replaces: boolean): Contents {
  return new Map(replaces ? [...existing, ...copied] : [...copied, ...existing]);
}
