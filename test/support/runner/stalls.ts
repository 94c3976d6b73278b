/**
 * Stalls the process for some milliseconds at random readings of the clock, as a busy machine does. Time slices then end
 * in unusual places, so a test that depends on the order of turns fails within a few runs instead of once in a thousand.
 */

import { beforeEach } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";

/** The length of a stall. It exceeds every time slice of the product. */
const STALL_MS = 6;
const FIRST_GAP_MS = 1;
/** After this many stalls, the longest gap between them has grown by FIRST_GAP_MS. The growth lets long tests still finish. */
const STALLS_PER_STEP = 20;

const neverSignalled = new Int32Array(new SharedArrayBuffer(4));
let stallCount = 0;
let nextStallMs = 0;

function readStallingClock(): number {
  if (performance.now() >= nextStallMs) {
    Atomics.wait(neverSignalled, 0, 0, STALL_MS);
    const longestGapMs = FIRST_GAP_MS * (1 + ++stallCount / STALLS_PER_STEP);
    nextStallMs = performance.now() + Math.random() * longestGapMs;
  }
  return performance.now();
}

/** Switches the stalls on. Call it before each test file. */
export function stallAtRandom(): void {
  SystemClock.prototype.monotonicMs = readStallingClock;
  beforeEach(() => {
    stallCount = 0;
    nextStallMs = 0;
  });
}
