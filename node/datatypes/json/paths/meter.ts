/**
 * Counts the work and the memory of one evaluation of a path. It says when to pause, and ends an evaluation that exceeds a limit.
 *
 * A unit of work is one scanned byte; other operations have fixed prices. The counts depend only on the document and the path, so
 * a follower that executes a write again reaches the same result. Changing a price or limit needs a new feature level.
 */

import { PAUSE_BYTES } from "../../../base/steps.ts";
import { PathFault } from "./path.ts";

/** The most values that an evaluation holds at once: matches, and the operands of filters. */
export const MAX_MATCHES = 500_000;
/** The work units charged for applying one path step to one value, or for one operation in a filter. A scanned byte costs 1. */
export const OPERATION_COST = 48;

const BASE_WORK = 2 ** 25;
const WORK_PER_BYTE = 1024;
export const MAX_WORK = 2 ** 29;

export function workLimitOf(documentBytes: number): number {
  return Math.min(MAX_WORK, BASE_WORK + WORK_PER_BYTE * documentBytes);
}

/** Counts the work of several evaluations together. It may throw to end them. */
export interface SharedWork {
  spend(work: number): void;
}

export class Meter {
  /** The work that is left before the next pause. Always positive. */
  credit = PAUSE_BYTES;
  /**
   * The number of values that the evaluation holds in memory.
   * After a filter has tested a candidate, it resets this to the earlier count, because the test's temporary values are gone.
   */
  heldCount = 0;
  #keptCount = 0;
  #workLeft: number;
  readonly #shared: SharedWork | undefined;

  constructor(workLimit = Number.POSITIVE_INFINITY, shared?: SharedWork) {
    this.#shared = shared;
    this.#workLeft = workLimit;
  }

  /** Charges `work` units, and returns whether the caller should yield now. @throws PathFault if the work limit is exceeded. */
  isDue(work: number): boolean {
    this.credit -= work;
    if (this.credit > 0) return false;
    const doneWork = PAUSE_BYTES - this.credit;
    this.#workLeft -= doneWork;
    this.credit = PAUSE_BYTES;
    if (this.#workLeft < 0)
      throw new PathFault("the JSON path needs too much work on this document; use fewer '..', wildcards or filters");
    this.#shared?.spend(doneWork);
    return true;
  }

  /** Ends the evaluation, and returns its work since the last pause. */
  finish(): number {
    const doneWork = PAUSE_BYTES - this.credit;
    this.#shared?.spend(doneWork);
    return doneWork;
  }

  /** Counts `count` more values as held in memory. @throws PathFault beyond MAX_MATCHES. */
  hold(count: number): void {
    this.heldCount += count;
    if (this.heldCount + this.#keptCount <= MAX_MATCHES) return;
    throw new PathFault(
      `the JSON path selects more than ${MAX_MATCHES} values; select fewer, for example with a slice`,
    );
  }

  /**
   * Marks `count` of the held values as retained until the evaluation ends.
   * They then still count towards MAX_MATCHES after a filter has reset `heldCount`.
   */
  keep(count: number): void {
    this.heldCount -= count;
    this.#keptCount += count;
  }
}
