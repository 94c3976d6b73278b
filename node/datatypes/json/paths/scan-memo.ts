/**
 * Caches the scanner's states for recently measured large JSON values. If a value starts with the same bytes as a cached one,
 * scanning resumes where they differ. Comparing bytes is thirty times as fast as scanning them.
 * This makes repeated commands on a large array cheap, especially appends.
 *
 * The cache is matched by content, so it never needs invalidation. The garbage collector may free a cached text at any time.
 */

import { isPauseDue, type Steps } from "../../../base/steps.ts";
import { type Extent, type ScanState, Skipper } from "./scanner.ts";

/** The limit on the total size of the cached texts. It fits one document of the maximum size, or several smaller ones. */
const MAX_TEXT_BYTES = 16 * 1024 * 1024;
const MAX_SCANS = 64;
/** Comparing n bytes with a cached text is counted as the work of scanning `n >> COMPARE_COST_SHIFT` bytes. */
const COMPARE_COST_SHIFT = 5;

interface Scan {
  readonly text: WeakRef<Buffer>;
  readonly textBytes: number;
  readonly start: number;
  /** Checkpoints from which the scan can resume, taken at its pauses. Their offsets (`at`) are relative to `start`. */
  readonly states: readonly ScanState[];
}

/** The cached scans, most recent first. */
let scans: readonly Scan[] = [];

/**
 * Returns the end and the child count of the value at `start`, like `measureValue`, but resumes from a cached scan if it can.
 * The work counts towards no limit. `text` must never change, because the cache refers to it.
 */
export function* measureWithMemo(text: Buffer, start: number): Steps<Extent> {
  const skipper = new Skipper(text);
  const states: ScanState[] = [];
  const similar = scans.find((scan) => scan.states[0] && hasSameBytes(scan, { text, start }, 0, scan.states[0].at));
  for (const state of similar?.states ?? []) {
    const from = states.at(-1)?.at ?? 0;
    if (similar === undefined || !hasSameBytes(similar, { text, start }, from, state.at)) break;
    states.push(state);
    if (isPauseDue((state.at - from) >>> COMPARE_COST_SHIFT)) yield;
  }
  Object.assign(skipper, states.at(-1));
  skipper.begin(start + skipper.at);
  while (!skipper.finish()) {
    const { at, depth, isInString, commaCount } = skipper;
    // Save a checkpoint only inside a container or a string, where the value has certainly not ended.
    // A scan that resumed from any other state could not tell whether the value was already complete.
    if (depth > 0 || isInString) states.push({ at: at - start, depth, isInString, commaCount });
    yield;
  }
  if (states.length > 1) remember({ text: new WeakRef(text), textBytes: text.length, start, states }, similar);
  return skipper.extentFrom(start);
}

function hasSameBytes(scan: Scan, { text, start }: { text: Buffer; start: number }, from: number, to: number): boolean {
  const known = scan.text.deref();
  if (known === undefined || start + to > text.length) return false;
  return text.compare(known, scan.start + from, scan.start + to, start + from, start + to) === 0;
}

function remember(scan: Scan, replaced: Scan | undefined): void {
  let sizeBytes = 0;
  const fits = ({ textBytes }: Scan, index: number): boolean => {
    sizeBytes += textBytes;
    return sizeBytes <= MAX_TEXT_BYTES && index < MAX_SCANS;
  };
  scans = [scan, ...scans.filter((other) => other !== replaced)].filter(fits);
}
