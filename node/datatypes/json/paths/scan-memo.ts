/**
 * Remembers how the large values that were measured last were scanned. Comparing bytes is thirty times as fast as scanning
 * them, so a value that begins as a remembered one is scanned only from where they differ. That makes repeated commands on a
 * large array cheap, above all appends.
 *
 * It goes by the bytes alone, so nothing has to invalidate it. The garbage collector may take a remembered text at any time.
 */

import { isPauseDue, type Steps } from "../../../base/steps.ts";
import { type Extent, type ScanState, Skipper } from "./scanner.ts";

/** A document of the largest size, or several smaller ones. */
const MAX_TEXT_BYTES = 16 * 1024 * 1024;
const MAX_SCANS = 64;
/** Comparing costs about as much as scanning 2^-5 of the bytes. */
const COMPARE_COST_SHIFT = 5;

interface Scan {
  readonly text: WeakRef<Buffer>;
  readonly textBytes: number;
  readonly start: number;
  /** The state at each pause, with `at` counted from `start`. */
  readonly states: readonly ScanState[];
}

/** The latest first. */
let scans: readonly Scan[] = [];

/** As `measureValue` without a meter. `text` must never change. */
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
    // Outside a container and a string, the state does not say whether the value has ended.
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
