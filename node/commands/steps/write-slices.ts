/**
 * How a large write to one key is cut into small ones that make the same value: RPUSH of many elements into several
 * RPUSH, SET of a long string into appends. A command's row says so with `slicing`; shard/long-runs/drafted-write.ts runs the slices.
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
import type { DataCommand, DataContext } from "../table/command.ts";
import { type Elements, findElements, firstElement, isReordered, orderElements } from "./element-order.ts";
import { WHOLE_REPLY } from "./reply-part.ts";

/** A write with more arguments, or more bytes of them, takes several milliseconds. */
export const LONG_WRITE_ARGUMENTS = 2048;
export const LONG_WRITE_BYTES = 512 * 1024;
/** A slice begins again after each miss, so it is small. Its bytes fill whole pages of a string. */
const SLICE_ELEMENTS = 64;
const SLICE_BYTES = 16 * CHUNK_MAX_BYTES;
/** Pauses of the sort that count as one slice. */
const SLICE_PAUSES = 4;
const ERROR_MARK = "-".charCodeAt(0);

const record = new LiveRecord();
const sliceReply = new ReplyWriter();

/** What the slices have made of the key. */
export interface SlicedValue {
  /** The record's value; undefined where the key was deleted. */
  readonly value: Buffer | undefined;
  readonly isChanged: boolean;
  /** Makes the value's trees those of the slot, and answers their descriptors there. */
  readonly adoptTrees: (descriptors: Buffer) => Buffer;
}

export interface WriteSlices {
  /** Whether the slices change what the key holds. Otherwise they begin with an absent key. */
  readonly needsOldValue: boolean;
  readonly isDone: boolean;
  /**
   * Executes the next slice; after a MISS the same one again. False: the command has an error and must run as a whole.
   * @param level the feature level of the write's entry, the same in all calls.
   */
  executeNext(tx: Transaction, level: number): boolean;
  /** Stores the value in the slot's transaction and writes the command's reply. */
  finish(context: DataContext, made: SlicedValue): void;
}

/** A long write folds no tree, so both limits are constants of LONG_RECORDS_LEVEL. */
export function isLongWrite(argv: Argv): boolean {
  return argv.count > LONG_WRITE_ARGUMENTS || argv.sizeBytes() > LONG_WRITE_BYTES;
}

/** The slices of a command, or undefined where it is small or cannot be cut. */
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

  /** The command itself decides by its options whether the string is stored. */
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
  /** See `orderElements`. Undefined for the order of the arguments. */
  #order: Uint32Array | undefined;
  /** How many elements are done. */
  #next = 0;
  #result = 0;
  /** Of no use, but that the bytes are read. See `#fillSlice`. */
  touched = 0;

  constructor(command: DataCommand, elements: Elements) {
    this.#command = command;
    this.#elements = elements;
  }

  get isDone(): boolean {
    return this.#next === this.#elements.count;
  }

  executeNext(tx: Transaction, level: number): boolean {
    if (this.#order === undefined && isReordered(this.#elements, level)) {
      this.#ordering ??= orderElements(tx.hashKey, this.#elements);
      for (let i = 0; i < SLICE_PAUSES && this.#order === undefined; i++) {
        const next = this.#ordering.next();
        if (next.done) this.#order = next.value;
      }
      return true;
    }
    const { slicing, first } = this.#elements;
    const end = this.#fillSlice();
    // A wrong element at the start of a slice may look like an option.
    if (firstElement(slicing, this.#slice) !== first) return false;
    sliceReply.rewind(0);
    this.#command.execute({
      argv: this.#slice,
      reply: sliceReply,
      tx,
      part: WHOLE_REPLY,
      stamp: { level },
      isSlice: true,
      isReordered: this.#order !== undefined,
    });
    if (sliceReply.buf[0] === ERROR_MARK) return false;
    const result = Number(sliceReply.buf.toString("latin1", 1, sliceReply.length));
    this.#result = slicing.reply === "sum" ? this.#result + result : result;
    this.#next = end;
    return true;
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

  /** Makes `#slice` the command with the next elements only. Answers how many are done behind it. */
  #fillSlice(): number {
    const { argv, slicing, first, count } = this.#elements;
    const slice = this.#slice;
    slice.reset(argv.buf);
    slice.database = argv.database;
    for (let i = 0; i < first; i++) slice.push(argv.start(i), argv.end(i));
    const limit = Math.min(count, this.#next + SLICE_ELEMENTS);
    let next = this.#next;
    for (let sizeBytes = 0; next < limit && sizeBytes < SLICE_BYTES; next++) {
      let at = this.#order?.[next] ?? first + slicing.width * next;
      for (const end = at + slicing.width; at < end; at++) {
        slice.push(argv.start(at), argv.end(at));
        sizeBytes += argv.lengthOf(at);
      }
    }
    // Reordered elements lie all over a large buffer. In a loop as short as this one, the waits for memory overlap.
    for (let i = first; i < slice.count; i++) this.touched ^= argv.buf[slice.start(i)] ?? 0;
    return next;
  }
}

function payloadOf(value: Buffer): Buffer {
  return value.subarray(recordPayloadStart(value, 0));
}
