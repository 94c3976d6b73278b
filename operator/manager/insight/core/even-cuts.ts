/**
 * Splits weighted keys into ranges of about the same weight. Pure. Keys are strings with one character per byte.
 *
 * Invariants
 * 1. The boundaries are valid split keys in ascending order, and every range has at least one key.
 * 2. The result has the requested number of ranges, unless no further split key can separate the keys.
 * 3. Keys with a common prefix, such as `user:42:*`, stay together if they fill at most half a range.
 *    Invariant 2 takes precedence.
 */

import { findFirst } from "../../../../node/base/find-first.ts";
import type { Measure } from "../../../../node/meta/api/ranges-api.ts";
import { findKeyBetween } from "./key-between.ts";

/** A range boundary may shift by up to this fraction of a range to get a shorter split key. */
const SHORTER_WITHIN = 0.02;
const SEPARATORS = /[:/|#]/g;
/** How many keys or cuts are processed between two yields to the event loop. Either takes about a millisecond. */
const STEP = { keys: 512, cuts: 32 };

/** A computation that yields after each step, so that it does not block the event loop. */
export type Steps<Result> = Generator<void, Result, void>;

export type Weights = Readonly<Record<Measure, number>>;

/** A sampled key, weighted with the number of keys and bytes that it represents. */
export interface WeightedKey extends Weights {
  readonly key: string;
  /**
   * Set if this entry is a placeholder for an existing range from which no keys were sampled.
   * That range runs from `key` up to `endKey`, and no split key is proposed inside it.
   */
  readonly endKey?: string | undefined;
}

/** A contiguous run of keys that goes into one range. */
export interface Part extends Weights {
  /** The split key at which the part begins, or "" for the first part. */
  readonly firstKey: string;
}

/** A run of adjacent keys that no valid split key can separate, so they must stay in one range. */
interface Atom extends Part {
  /** The lowest sampled key in the atom. `firstKey` is the split key at or just below it. */
  readonly key: string;
}

/** Splits the sampled keys into at most `count` ranges of about equal weight, and returns them in key order. */
export function* cutEvenly(sample: readonly WeightedKey[], count: number, by: Measure): Steps<Part[]> {
  const atoms = yield* findAtoms(yield* sortByKey(sample));
  const weights = atoms.map((atom) => atom[by]);
  const starts = atoms.length <= count ? [...atoms.keys()] : yield* chooseStarts(atoms, sumUp(weights, count), count);
  return starts.map((start, index) => {
    const own = atoms.slice(start, starts[index + 1]);
    const total = (measure: Measure): number => own.reduce((sum, atom) => sum + atom[measure], 0);
    return { firstKey: (atoms[start] as Atom).firstKey, keys: total("keys"), bytes: total("bytes") };
  });
}

/** Sorts the keys in steps. It uses a merge sort, because the built-in sort would block the event loop until it is done. */
function* sortByKey(keys: readonly WeightedKey[]): Steps<WeightedKey[]> {
  yield;
  if (keys.length <= STEP.keys) return keys.toSorted((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
  const left = yield* sortByKey(keys.slice(0, keys.length >>> 1));
  const right = yield* sortByKey(keys.slice(keys.length >>> 1));
  const merged: WeightedKey[] = [];
  let [i, j] = [0, 0];
  while (i < left.length && j < right.length) {
    const isLeft = (left[i] as WeightedKey).key <= (right[j] as WeightedKey).key;
    if (merged.push((isLeft ? left[i++] : right[j++]) as WeightedKey) % (8 * STEP.keys) === 0) yield;
  }
  return merged.concat(left.slice(i), right.slice(j));
}

function* findAtoms(sorted: readonly WeightedKey[]): Steps<Atom[]> {
  const atoms: Atom[] = [];
  let previous: WeightedKey | undefined;
  for (const [index, one] of sorted.entries()) {
    if (index % STEP.keys === 0) yield;
    const { key, keys, bytes } = one;
    const firstKey = previous === undefined ? "" : (previous.endKey ?? findKeyBetween(previous.key, key));
    if (firstKey === undefined) {
      const last = atoms.pop() as Atom;
      atoms.push({ ...last, keys: last.keys + keys, bytes: last.bytes + bytes });
    } else atoms.push({ firstKey, key, keys, bytes });
    previous = one;
  }
  return atoms;
}

/**
 * Returns the running totals of `weights`, from which the cuts into `count` ranges are chosen.
 * No weight counts for more than one range's fair share. A huge key therefore uses up only one range, and the other keys are
 * spread evenly over the rest.
 */
function sumUp(weights: readonly number[], count: number): Float64Array {
  const ascending = Float64Array.from(weights).sort();
  let rest = ascending.reduce((sum, weight) => sum + weight, 0);
  let rangesLeft = count;
  for (let at = ascending.length - 1; rangesLeft > 1 && (ascending[at] as number) > rest / rangesLeft; at--) {
    rest -= ascending[at] as number;
    rangesLeft--;
  }
  const sums = new Float64Array(weights.length + 1);
  for (const [at, weight] of weights.entries())
    sums[at + 1] = (sums[at] as number) + Math.min(weight, rest / rangesLeft);
  return sums;
}

/** Returns the index in `atoms` at which each range starts. `atoms` must have more than `count` entries. */
function* chooseStarts(atoms: readonly Atom[], sums: Float64Array, count: number): Steps<number[]> {
  const before = (at: number): number => sums[at] as number;
  const lengthAt = (at: number): number => (atoms[at] as Atom).firstKey.length;
  const starts = [0];
  for (let rangesLeft = count; rangesLeft > 1; rangesLeft--) {
    if (starts.length % STEP.cuts === 1) yield;
    const start = starts.at(-1) as number;
    const fair = (before(atoms.length) - before(start)) / rangesLeft;
    const distanceOf = (at: number): number => Math.abs(before(at) - before(start) - fair);
    // Whether the next range may start at `atoms[at]`. No range may be empty, so the current range and each later one must get at
    // least one atom (a run of keys that cannot be split).
    const isAllowed = (at: number): boolean => at > start && at <= atoms.length - rangesLeft + 1;
    const nearest = (places: readonly number[]): number | undefined =>
      places.filter(isAllowed).sort((a, b) => distanceOf(a) - distanceOf(b))[0];
    const beyond = findFirst(start + 1, atoms.length - rangesLeft + 1, (at) => before(at) >= before(start) + fair);
    const exact = nearest([beyond - 1, beyond]) as number;
    const isNear = (at: number): boolean => isAllowed(at) && distanceOf(at) <= SHORTER_WITHIN * fair;
    const near = [exact];
    for (const step of [-1, 1]) for (let at = exact + step; isNear(at); at += step) near.push(at);
    const shortest = near.sort((a, b) => lengthAt(a) - lengthAt(b) || distanceOf(a) - distanceOf(b))[0] as number;
    const small = listGroupsCut(atoms, shortest).filter(([first, end]) => before(end) - before(first) <= fair / 2);
    starts.push(small.map(nearest).find((at) => at !== undefined) ?? shortest);
  }
  return starts;
}

/**
 * Lists the key prefixes, such as `user:` and `user:42:`, whose keys would be split if a range began at `atoms[at]`.
 * Each prefix is returned as the start and end index of its keys in `atoms`. The shortest prefix comes first.
 */
function listGroupsCut(atoms: readonly Atom[], at: number): [first: number, end: number][] {
  const { firstKey } = atoms[at] as Atom;
  return [...firstKey.matchAll(SEPARATORS)].map(({ index }) => {
    const prefix = firstKey.slice(0, index + 1);
    const isInside = (place: number): boolean => (atoms[place] as Atom).key.startsWith(prefix);
    return [findFirst(0, at, isInside), findFirst(at, atoms.length, (place) => !isInside(place))];
  });
}
