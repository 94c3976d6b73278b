/**
 * How a large write to one key is cut into small ones that make the same value: RPUSH of many elements into several
 * RPUSH, SET of a long string into appends. A command's row says so with `slicing`; shard/long-runs/drafted-write.ts runs the slices.
 */

import { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { withPreparedString } from "../../datatypes/string/long-string.ts";
import { appendToString } from "../../datatypes/string/string.ts";
import { isRecordTree, recordKind, recordPayloadStart } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { CHUNK_MAX_BYTES } from "../../engine/trees/page.ts";
import { ReplyWriter } from "../../resp/reply.ts";
import type { DataCommand, DataContext, ElementSlicing } from "../table/command.ts";
import { WHOLE_REPLY } from "./reply-part.ts";

/** A write with more arguments, or more bytes of them, takes several milliseconds. */
export const LONG_WRITE_ARGUMENTS = 2048;
export const LONG_WRITE_BYTES = 512 * 1024;
/** A slice begins again after each miss, so it is small. Its bytes fill whole pages of a string. */
const SLICE_ELEMENTS = 64;
const SLICE_BYTES = 16 * CHUNK_MAX_BYTES;
const ERROR_MARK = "-".charCodeAt(0);

const record = new LiveRecord();
const sliceReply = new ReplyWriter();

/** What the slices have made of the key. */
export interface SlicedValue {
  /** The record's value; undefined where the key was deleted. */
  readonly value: Buffer | undefined;
  readonly isChanged: boolean;
  /** Makes the value's trees those of the slot, and answers their descriptors there. */
  readonly claimTrees: (descriptors: Buffer) => Buffer;
}

export interface WriteSlices {
  /** Whether the slices change what the key holds. Otherwise they begin with an absent key. */
  readonly needsOldValue: boolean;
  readonly isDone: boolean;
  /** Executes the next slice; after a MISS the same one again. False: the command has an error and must run as a whole. */
  executeNext(tx: Transaction): boolean;
  /** Stores the value in the slot's transaction and writes the command's reply. */
  finish(context: DataContext, made: SlicedValue): void;
}

/** The slices of a command, or undefined where it is small or cannot be cut. */
export function sliceWrite(command: DataCommand, argv: Argv): WriteSlices | undefined {
  const { slicing } = command;
  if (slicing === undefined) return undefined;
  if ("valueIndex" in slicing) {
    const { valueIndex } = slicing;
    return argv.lengthOf(valueIndex) > LONG_WRITE_BYTES ? new StringSlices(command, argv, valueIndex) : undefined;
  }
  if (argv.count <= LONG_WRITE_ARGUMENTS && argv.sizeBytes() <= LONG_WRITE_BYTES) return undefined;
  const first = firstElement(slicing, argv);
  const count = (argv.count - first) / slicing.width;
  return Number.isInteger(count) && count > 1 ? new ElementSlices(command, argv, slicing) : undefined;
}

function firstElement(slicing: ElementSlicing, argv: Argv): number {
  return slicing.findFirst?.(argv) ?? 2;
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
  finish(context: DataContext, { value, claimTrees }: SlicedValue): void {
    withPreparedString(
      () => claimTrees(payloadOf(present(value, "the string that was appended to"))),
      () => this.#command.execute(context),
    );
  }
}

class ElementSlices implements WriteSlices {
  readonly needsOldValue = true;
  readonly #command: DataCommand;
  readonly #argv: Argv;
  readonly #slicing: ElementSlicing;
  readonly #slice = new Argv();
  readonly #first: number;
  #next: number;
  #result = 0;

  constructor(command: DataCommand, argv: Argv, slicing: ElementSlicing) {
    this.#command = command;
    this.#argv = argv;
    this.#slicing = slicing;
    this.#first = firstElement(slicing, argv);
    this.#next = this.#first;
  }

  get isDone(): boolean {
    return this.#next === this.#argv.count;
  }

  executeNext(tx: Transaction): boolean {
    const end = this.#fillSlice();
    // A wrong element at the start of a slice may look like an option.
    if (firstElement(this.#slicing, this.#slice) !== this.#first) return false;
    sliceReply.rewind(0);
    this.#command.execute({ argv: this.#slice, reply: sliceReply, tx, part: WHOLE_REPLY });
    if (sliceReply.buf[0] === ERROR_MARK) return false;
    const result = Number(sliceReply.buf.toString("latin1", 1, sliceReply.length));
    this.#result = this.#slicing.reply === "sum" ? this.#result + result : result;
    this.#next = end;
    return true;
  }

  finish({ argv, reply, tx }: DataContext, { value, isChanged, claimTrees }: SlicedValue): void {
    record.findArgument(tx, argv, 1);
    if (isChanged && value !== undefined) {
      const payload = isRecordTree(value, 0) ? claimTrees(payloadOf(value)) : payloadOf(value);
      record.takeFieldExpiries(value, 0);
      record.write(tx, recordKind(value, 0), payload, 0, payload.length);
    } else if (isChanged) record.delete(tx);
    if (this.#slicing.reply === "ok") reply.ok();
    else reply.integer(this.#result);
  }

  /** Makes `#slice` the command with the next elements only. Answers the argument behind them. */
  #fillSlice(): number {
    const argv = this.#argv;
    const slice = this.#slice;
    slice.reset(argv.buf);
    slice.database = argv.database;
    for (let i = 0; i < this.#first; i++) slice.push(argv.start(i), argv.end(i));
    let at = this.#next;
    for (let count = 0, sizeBytes = 0; at < argv.count && count < SLICE_ELEMENTS && sizeBytes < SLICE_BYTES; count++) {
      for (const end = at + this.#slicing.width; at < end; at++) {
        slice.push(argv.start(at), argv.end(at));
        sizeBytes += argv.lengthOf(at);
      }
    }
    return at;
  }
}

function payloadOf(value: Buffer): Buffer {
  return value.subarray(recordPayloadStart(value, 0));
}
