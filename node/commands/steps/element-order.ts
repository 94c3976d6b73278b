/**
 * The order in which a large write takes the elements of a hash, set or sorted set: by the hashes of their names, as its tree
 * has them, so that one leaf gets all its changes together. Equal names keep their order, so the reply and the content are
 * those of the arguments' order. The pages are not, so the whole command and its slices (write-slices.ts) use the same order.
 */

import { Argv } from "../../base/argv.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import { radixSortIndexes } from "../../base/radix-sort.ts";
import { finishSteps, isPauseDueAfterCopy, type Steps } from "../../base/steps.ts";
import { FULL_PAGES_LEVEL } from "../../datatypes/collections/collection.ts";
import { makeRoom } from "../../resp/memory-shortage.ts";
import type { DataCommand, DataContext, ElementSlicing } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";
import { UNMEASURED_BYTES } from "./work-memory.ts";

/** Only a write with more arguments is reordered. This and the next two are constants of FULL_PAGES_LEVEL. */
const MAX_UNORDERED_ARGUMENTS = 2048;
/** Each so many elements are sorted by themselves, which bounds the memory for it. */
const WINDOW_ELEMENTS = 2 ** 21;
/** Fewer different names may fit an inline hash, which shows its fields in the order of their arrival. */
const MIN_DIFFERENT_HASHES = 1024;
/** What an element takes while it is sorted, and an argument of the reordered command. */
const SORT_BYTES = 20;
const ARGUMENT_BYTES = 8;

/** The arguments from `first` on are `count` elements. */
export interface Elements {
  readonly argv: Argv;
  readonly slicing: ElementSlicing;
  readonly first: number;
  readonly count: number;
}

export function firstElement(slicing: ElementSlicing, argv: Argv): number {
  return slicing.findFirst?.(argv) ?? 2;
}

/** Undefined where the arguments are not several whole elements. */
export function findElements(slicing: ElementSlicing, argv: Argv): Elements | undefined {
  const first = firstElement(slicing, argv);
  const count = (argv.count - first) / slicing.width;
  return Number.isInteger(count) && count > 1 ? { argv, slicing, first, count } : undefined;
}

/** Whether an entry of this feature level takes them in the order of `orderElements`. */
export function isReordered({ argv, slicing }: Elements, level: number): boolean {
  return slicing.nameOffset !== undefined && argv.count > MAX_UNORDERED_ARGUMENTS && level >= FULL_PAGES_LEVEL;
}

/** The first argument of each element, in the order in which they are taken. */
export function* orderElements(key: HashKey, elements: Elements): Steps<Uint32Array> {
  const { first, count, slicing } = elements;
  reserve(Uint32Array.BYTES_PER_ELEMENT * count + SORT_BYTES * Math.min(count, WINDOW_ELEMENTS));
  const order = new Uint32Array(count);
  for (let from = 0; from < count; from += WINDOW_ELEMENTS) {
    const window = order.subarray(from, from + WINDOW_ELEMENTS);
    yield* orderWindow(key, { ...elements, first: first + slicing.width * from, count: window.length }, window);
  }
  return order;
}

function* orderWindow(key: HashKey, { argv, slicing, first, count }: Elements, order: Uint32Array): Steps {
  const { width, nameOffset = 0 } = slicing;
  const hashes = new Int32Array(count);
  const hashFrom = (from: number): number => {
    for (let i = from; i < count; i++) {
      const name = first + width * i + nameOffset;
      hashes[i] = hash32(key, argv.buf, argv.start(name), argv.end(name));
      if (isPauseDueAfterCopy(argv.lengthOf(name))) return i + 1;
    }
    return count;
  };
  for (let next = hashFrom(0); next < count; next = hashFrom(next)) yield;
  const indexes = yield* radixSortIndexes(count, {
    wordAt: (index, depth) => (depth === 0 ? (hashes[index] as number) : 0),
    compare: (one, other) => ((hashes[one] as number) >>> 0) - ((hashes[other] as number) >>> 0) || one - other,
  });
  let differentCount = 1;
  for (let i = 1; i < count && differentCount < MIN_DIFFERENT_HASHES; i++) {
    if (hashes[indexes[i] as number] !== hashes[indexes[i - 1] as number]) differentCount++;
  }
  const isSorted = differentCount >= MIN_DIFFERENT_HASHES;
  for (let i = 0; i < count; i++) order[i] = first + width * (isSorted ? (indexes[i] as number) : i);
}

/** The `execute` and the `slicing` of a write that takes any number of named elements. */
export function byNames(
  execute: (context: DataContext) => void,
  slicing: ElementSlicing & { readonly nameOffset: number },
): Pick<DataCommand, "execute" | "slicing"> {
  return {
    execute: (context) => execute(context.argv.count > MAX_UNORDERED_ARGUMENTS ? reorder(context, slicing) : context),
    slicing,
  };
}

function reorder(context: DataContext, slicing: ElementSlicing): DataContext {
  const { argv, tx } = context;
  const elements = findElements(slicing, argv);
  if (elements === undefined || !isReordered(elements, levelOf(context))) return context;
  const order = finishSteps(orderElements(tx.hashKey, elements));
  reserve(ARGUMENT_BYTES * argv.count);
  const ordered = new Argv(argv.buf, argv.count);
  ordered.database = argv.database;
  for (let i = 0; i < elements.first; i++) ordered.push(argv.start(i), argv.end(i));
  for (const at of order) for (let i = at; i < at + slicing.width; i++) ordered.push(argv.start(i), argv.end(i));
  // A wrong element that has come to the front may look like an option.
  return firstElement(slicing, ordered) === elements.first ? { ...context, argv: ordered, isReordered: true } : context;
}

/** The cache gives way. Nothing is refused: the memory is of the size of the command, which the node has accepted. */
function reserve(sizeBytes: number): void {
  if (sizeBytes > UNMEASURED_BYTES) makeRoom(sizeBytes);
}
