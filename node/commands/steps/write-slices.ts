/**
 * Cuts a large write to one key into small writes (slices) that produce the same value. An RPUSH of many elements becomes several
 * RPUSH commands, and a SET of a long string becomes appends. A command opts in with `slicing` in its row.
 * shard/long-runs/drafted-write.ts runs the slices.
 */

import { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { withPreparedString } from "../../datatypes/string/long-string.ts";
import { appendToString } from "../../datatypes/string/string.ts";
import { isRecordTree, recordKind, recordPayloadStart } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { CHUNK_MAX_BYTES } from "../../engine/trees/page.ts";
import { ReplyWriter } from "../../resp/reply.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { UNMEASURED_MEMORY } from "../../resp/working-memory.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import { type Elements, findElements, firstElement, isReordered, orderElements } from "./element-order.ts";
import { WHOLE_REPLY } from "./reply-part.ts";

/** A write counts as long if its arguments exceed this count or LONG_WRITE_BYTES. Such a write takes several milliseconds. */
export const LONG_WRITE_ARGUMENTS = 2048;
export const LONG_WRITE_BYTES = 512 * 1024;
/**
 * The size of one slice of a long write. It is small, because a slice runs again from its start after each cache miss.
 * SLICE_BYTES is a multiple of a string page's size.
 */
const SLICE_ELEMENTS = 64;
const SLICE_BYTES = 16 * CHUNK_MAX_BYTES;
/** `rehearse` takes one in `stride` of the next elements. */
const SAMPLE = { elementCount: 256, stride: 8 };
/** While the elements are being sorted, one call of `executeNext` runs this many steps of the sort. */
const SLICE_PAUSES = 4;
const ERROR_MARK = "-".charCodeAt(0);

const record = new LiveRecord();
const sliceReply = new ReplyWriter(UNMEASURED_MEMORY);

/** The key's value after all slices have run. */
export interface SlicedValue {
  /** The record's value; undefined where the key was deleted. */
  readonly value: Buffer | undefined;
  readonly isChanged: boolean;
  /** Moves the trees that the slices have built outside the slot into the slot. Returns the trees' new descriptors. */
  readonly adoptTrees: (descriptors: Buffer) => Buffer;
}

export interface WriteSlices {
  /** Whether the slices start from the key's current value. Otherwise they start from a missing key. */
  readonly needsOldValue: boolean;
  readonly isDone: boolean;
  /**
   * Executes the next slice, or repeats it after a MISS. Returns false on an error: the command must then run unsliced.
   * @param level the feature level of the write's entry, the same in all calls.
   */
  executeNext(tx: Transaction, level: number, memory: WorkingMemory): boolean;
  /** Executes a sample of the later slices' elements, so that its MISS names their pages. The caller must roll `tx` back. */
  rehearse?(tx: Transaction, level: number, memory: WorkingMemory): void;
  /** Stores the value in the slot's transaction and writes the command's reply. */
  finish(context: DataContext, made: SlicedValue): void;
}

/**
 * Whether a write has more than LONG_WRITE_ARGUMENTS arguments or LONG_WRITE_BYTES bytes.
 * The answer affects how the value is stored, because a long write never converts a tree back to an inline value.
 * So both limits are part of the replay rule `longInlineCollections`, and changing them needs a new rule.
 */
export function isLongWrite(argv: Argv): boolean {
  return argv.count > LONG_WRITE_ARGUMENTS || argv.sizeBytes() > LONG_WRITE_BYTES;
}

/** Splits a large write into slices, which run one after the other. Returns undefined if the write is small or cannot be split. */
export function sliceWrite(command: DataCommand, argv: Argv): WriteSlices | undefined {
  const { slicing } = command;
  if (slicing === undefined) return undefined;
  if ("valueIndex" in slicing) {
    const { valueIndex } = slicing;
    return argv.lengthOf(valueIndex) > LONG_WRITE_BYTES ? new StringSlices(command, argv, valueIndex) : undefined;
  }
  if (!isLongWrite(argv)) return undefined;
  const elements = findElements(slicing, argv);
  return elements && new ElementSlices(command, elements);
}

class StringSlices implements WriteSlices {
  readonly needsOldValue = false;
  readonly #command: DataCommand;
  readonly #argv: Argv;
  readonly #end: number;
  #next: number;

  constructor(command: DataCommand, argv: Argv, valueIndex: number) {
    this.#command = command;
    this.#argv = argv;
    this.#next = argv.start(valueIndex);
    this.#end = argv.end(valueIndex);
  }

  get isDone(): boolean {
    return this.#next === this.#end;
  }

  executeNext(tx: Transaction): boolean {
    const end = Math.min(this.#end, this.#next + SLICE_BYTES);
    record.findArgument(tx, this.#argv, 1);
    appendToString(tx, record, this.#argv.buf, this.#next, end);
    this.#next = end;
    return true;
  }

  /**
   * Runs the original command, using the string that the slices have built as its value.
   * So options such as NX still decide whether the string is stored.
   */
  finish(context: DataContext, { value, adoptTrees }: SlicedValue): void {
    withPreparedString(
      () => adoptTrees(payloadOf(present(value, "the string that was appended to"))),
      () => this.#command.execute(context),
    );
  }
}

class ElementSlices implements WriteSlices {
  readonly needsOldValue = true;
  readonly #command: DataCommand;
  readonly #elements: Elements;
  readonly #slice = new Argv();
  #ordering: Steps<Uint32Array> | undefined;
  /** The result of `orderElements`. Undefined if the elements are applied in the order of the arguments. */
  #order: Uint32Array | undefined;
  /** How many elements are done. */
  #next = 0;
  #result = 0;
  /** A sink for the bytes that `#fillSlice` reads to warm the CPU cache. The value is never used. */
  touched = 0;

  constructor(command: DataCommand, elements: Elements) {
    this.#command = command;
    this.#elements = elements;
  }

  get isDone(): boolean {
    return this.#next === this.#elements.count;
  }

  executeNext(tx: Transaction, level: number, memory: WorkingMemory): boolean {
    if (this.#order === undefined && isReordered(this.#elements, level)) {
      this.#ordering ??= orderElements(tx.hashKey, this.#elements, memory);
      for (let i = 0; i < SLICE_PAUSES && this.#order === undefined; i++) {
        const next = this.#ordering.next();
        if (next.done) this.#order = next.value;
      }
      return true;
    }
    const end = this.#fillSlice(SLICE_ELEMENTS, 1);
    if (!this.#executeSlice(tx, level, memory)) return false;
    const result = Number(sliceReply.buf.toString("latin1", 1, sliceReply.length));
    this.#result = this.#elements.slicing.reply === "sum" ? this.#result + result : result;
    this.#next = end;
    return true;
  }

  rehearse(tx: Transaction, level: number, memory: WorkingMemory): void {
    this.#fillSlice(SAMPLE.elementCount, SAMPLE.stride);
    this.#executeSlice(tx, level, memory);
  }

  /** Executes `#slice`, and leaves its reply in `sliceReply`. Returns false on an error. */
  #executeSlice(tx: Transaction, level: number, memory: WorkingMemory): boolean {
    const { slicing, first } = this.#elements;
    // An invalid element at the start of a slice could be mistaken for an option. Run the command unsliced in that case.
    if (firstElement(slicing, this.#slice) !== first) return false;
    sliceReply.rewind(0);
    sliceReply.memory = memory;
    this.#command.execute({
      argv: this.#slice,
      reply: sliceReply,
      tx,
      part: WHOLE_REPLY,
      stamp: { level },
      isSlice: true,
      isReordered: this.#order !== undefined,
    });
    return sliceReply.buf[0] !== ERROR_MARK;
  }

  finish({ argv, reply, tx }: DataContext, { value, isChanged, adoptTrees }: SlicedValue): void {
    record.findArgument(tx, argv, 1);
    if (isChanged && value !== undefined) {
      const payload = isRecordTree(value, 0) ? adoptTrees(payloadOf(value)) : payloadOf(value);
      record.takeFieldExpiries(value, 0);
      record.write(tx, recordKind(value, 0), payload, 0, payload.length);
    } else if (isChanged) record.delete(tx);
    if (this.#elements.slicing.reply === "ok") reply.ok();
    else reply.integer(this.#result);
  }

  /** Fills `#slice` with the command for the next batch of elements. Returns how many elements will be done after that batch. */
  #fillSlice(elementCount: number, stride: number): number {
    const { argv, slicing, first, count } = this.#elements;
    const slice = this.#slice;
    slice.reset(argv.buf);
    slice.database = argv.database;
    for (let i = 0; i < first; i++) slice.push(argv.start(i), argv.end(i));
    const limit = Math.min(count, this.#next + elementCount * stride);
    let next = this.#next;
    for (let sizeBytes = 0; next < limit && sizeBytes < SLICE_BYTES; next += stride) {
      let at = this.#order?.[next] ?? first + slicing.width * next;
      for (const end = at + slicing.width; at < end; at++) {
        slice.push(argv.start(at), argv.end(at));
        sizeBytes += argv.lengthOf(at);
      }
    }
    // Read one byte of each argument to load it into the CPU cache.
    // After reordering, the arguments are scattered over a large buffer.
    // In a tight loop like this one, the CPU can wait for many cache misses in parallel.
    for (let i = first; i < slice.count; i++) this.touched ^= argv.buf[slice.start(i)] ?? 0;
    return next;
  }
}

function payloadOf(value: Buffer): Buffer {
  return value.subarray(recordPayloadStart(value, 0));
}
