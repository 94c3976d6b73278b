/**
 * Reorders the elements of a large write to a hash, set or sorted set.
 * The collection's tree is ordered by the hashes of the fields or members.
 * Applying the elements in that order gives each leaf page all its changes at once.
 *
 * Elements with the same name keep their order, so the reply and the resulting contents stay the same.
 * The page layout does depend on the order.
 * So a command must use the same order whether it runs whole or in slices (write-slices.ts).
 */

import { Argv } from "../../base/argv.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import { radixSortIndexes } from "../../base/radix-sort.ts";
import { finishSteps, isPauseDueAfterCopy, type Steps } from "../../base/steps.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import type { DataCommand, DataContext, ElementSlicing } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";
import { UNMEASURED_BYTES } from "./work-memory.ts";

/**
 * A write is reordered only if it has more arguments than this.
 * This constant and the next two affect the stored pages.
 * They are part of the replay rule `fullPages`, so changing them needs a new rule.
 */
const MAX_UNORDERED_ARGUMENTS = 2048;
/** Elements are sorted in separate windows of this size, which bounds the sort's memory. */
const WINDOW_ELEMENTS = 2 ** 21;
/**
 * A batch of elements is reordered only if their names have at least this many distinct hash values.
 * With fewer, the result might be small enough to be stored inline,
 * and an inline Redis hash must keep its fields in insertion order.
 */
const MIN_DIFFERENT_HASHES = 1024;
/** The memory per element during the sort, and the memory per argument of the reordered command. */
const SORT_BYTES = 20;
const ARGUMENT_BYTES = 8;

/** The elements in a command's arguments: `count` of them, starting at argument `first`. */
export interface Elements {
  readonly argv: Argv;
  readonly slicing: ElementSlicing;
  readonly first: number;
  readonly count: number;
}

export function firstElement(slicing: ElementSlicing, argv: Argv): number {
  return slicing.findFirst?.(argv) ?? 2;
}

/** Locates the elements in a command's arguments. Returns undefined if there are fewer than two, or if the last is incomplete. */
export function findElements(slicing: ElementSlicing, argv: Argv): Elements | undefined {
  const first = firstElement(slicing, argv);
  const count = (argv.count - first) / slicing.width;
  return Number.isInteger(count) && count > 1 ? { argv, slicing, first, count } : undefined;
}

/** Whether a log entry of this feature level applies the elements in the order of `orderElements`. */
export function isReordered({ argv, slicing }: Elements, level: number): boolean {
  return slicing.nameOffset !== undefined && argv.count > MAX_UNORDERED_ARGUMENTS && hasReplayRule(level, "fullPages");
}

/** Returns the index of each element's first argument, in the order in which the elements are to be applied. */
export function* orderElements(key: HashKey, elements: Elements, memory: WorkingMemory): Steps<Uint32Array> {
  const { first, count, slicing } = elements;
  reserve(memory, Uint32Array.BYTES_PER_ELEMENT * count + SORT_BYTES * Math.min(count, WINDOW_ELEMENTS));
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

/**
 * Builds the `execute` and `slicing` fields of a command row, for a write such as HSET or SADD.
 * If the command has many arguments, the returned `execute` first sorts the elements by the hashes of their names.
 */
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
  const order = finishSteps(orderElements(tx.hashKey, elements, context.reply.memory));
  reserve(context.reply.memory, ARGUMENT_BYTES * argv.count);
  const ordered = new Argv(argv.buf, argv.count);
  ordered.database = argv.database;
  for (let i = 0; i < elements.first; i++) ordered.push(argv.start(i), argv.end(i));
  for (const at of order) for (let i = at; i < at + slicing.width; i++) ordered.push(argv.start(i), argv.end(i));
  // Keep the original order if the new first element would be parsed as an option, such as an invalid ZADD score of `NX`.
  return firstElement(slicing, ordered) === elements.first ? { ...context, argv: ordered, isReordered: true } : context;
}

/**
 * Shrinks the cache to free `sizeBytes` for the sort.
 * It never refuses the command, because the node has already accepted it, and the sort's memory is proportional to its size.
 */
function reserve(memory: WorkingMemory, sizeBytes: number): void {
  if (sizeBytes > UNMEASURED_BYTES) memory.makeRoom(sizeBytes);
}
