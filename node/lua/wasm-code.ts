/**
 * Encodes the WebAssembly instructions that interpreter-module.ts emits. `changeBody` also rewrites a function's calls, and
 * inserts code into its loops. It supports WebAssembly 1.0 with sign extension, and refuses other instructions.
 */

import { assert } from "../base/assert.ts";
import { ByteWriter } from "../base/bytes/byte-writer.ts";
import { type Bytes, signed, unsigned, WasmReader } from "../base/wasm/wasm-binary.ts";

export const I32 = 0x7f;
const NO_RESULT = 0x40;
const LOOP = 0x03;
const END = 0x0b;
const BRANCH_TABLE = 0x0e;
const CALL = 0x10;
const FLOAT = 0x43;
const DOUBLE = 0x44;
const UNKNOWN = -1;

/** How many LEB128 numbers follow each opcode. */
const NUMBER_COUNTS = Int8Array.from({ length: 256 }, (_, opcode) => {
  const isIn = (first: number, last: number) => opcode >= first && opcode <= last;
  if (isIn(0x20, 0x24) || isIn(0x3f, 0x42) || isIn(0x02, 0x04) || isIn(0x0c, 0x0d)) return 1;
  if (isIn(0x28, 0x3e) || opcode === 0x11) return 2;
  const isPlain = isIn(0x45, 0xc4) || isIn(0x00, 0x01) || isIn(0x1a, 0x1b) || [0x05, END, 0x0f].includes(opcode);
  return isPlain ? 0 : UNKNOWN;
});

export const op = {
  constant: (value: number): Bytes => [0x41, ...signed(value)],
  local: (index: number): Bytes => [0x20, index],
  setLocal: (index: number): Bytes => [0x21, index],
  global: (index: number): Bytes => [0x23, index],
  setGlobal: (index: number): Bytes => [0x24, index],
  call: (index: number): Bytes => [CALL, ...unsigned(index)],
  callIndirect: (type: number): Bytes => [0x11, ...unsigned(type), 0],
  loadByte: (offset: number): Bytes => [0x2d, 0, offset],
  when: (...body: Bytes[]): Bytes => [0x04, NO_RESULT, ...body.flat(), END],
  loop: (...body: Bytes[]): Bytes => [LOOP, NO_RESULT, ...body.flat(), END],
  /** Branches to the enclosing block or loop that is `depth` levels further out. */
  branch: (depth: number): Bytes => [0x0c, depth],
  /** A try block with an empty catch. If `body` throws an exception with this tag, execution continues after the block. */
  catching: (tag: number, ...body: Bytes[]): Bytes => [
    ...[0x02, NO_RESULT, 0x1f, NO_RESULT, 1, 0, tag, 0],
    ...body.flat(),
    ...[END, END],
  ],
  throw: (tag: number): Bytes => [0x08, tag],
  return: [0x0f],
  drop: [0x1a],
  isLess: [0x48],
  isAtLeast: [0x4e],
  subtract: [0x6b],
  and: [0x71],
  shiftRight: [0x76],
  truncateSaturating: [0xfc, 2],
  copyMemory: [0xfc, 10, 0, 0],
} as const;

/** Encodes the body of a function that has one i32 local besides its parameters. */
export function functionBody(...code: Bytes[]): Buffer {
  return Buffer.from([1, 1, I32, ...code.flat(), END]);
}

export interface BodyChanges {
  /** Runs before the function's own code. */
  readonly prologue: Bytes;
  /** Runs at the start of every loop iteration. */
  readonly inLoops: Bytes;
  readonly callee: (index: number) => number;
}

/**
 * Returns a WebAssembly function body with the changes applied.
 * This is written as one plain loop, so that it is fast even before V8 optimizes it.
 * The process's first script has to wait for it.
 */
export function changeBody(body: Buffer, { prologue, inLoops, callee }: BodyChanges): Buffer {
  const reader = new WasmReader(body);
  reader.vector(() => [reader.number(), reader.byte()]);
  const changed = new ByteWriter(Buffer.allocUnsafe(2 * body.length));
  let copiedEnd = 0;
  const insert = (at: number, code: Bytes) => {
    changed.raw(body, copiedEnd, at);
    changed.reserve(code.length);
    changed.buf.set(code, changed.length);
    changed.length += code.length;
    copiedEnd = at;
  };
  insert(reader.at, prologue);
  for (let at = reader.at; at < body.length;) {
    const opcode = body[at++] as number;
    let numberCount = NUMBER_COUNTS[opcode] as number;
    if (opcode === CALL || opcode === BRANCH_TABLE) {
      reader.at = at;
      const operand = reader.number();
      if (opcode === CALL) {
        insert(at, unsigned(callee(operand)));
        copiedEnd = reader.at;
      } else numberCount = operand + 1;
      at = reader.at;
    } else if (opcode === FLOAT || opcode === DOUBLE) at += opcode === FLOAT ? 4 : 8;
    else if (numberCount === UNKNOWN) assert(false, "the interpreter uses only instructions that are known here");
    while (numberCount > 0) if ((body[at++] as number) < 128) numberCount--;
    if (opcode === LOOP) insert(at, inLoops);
  }
  insert(body.length, []);
  return changed.written();
}

/** Returns the indexes of the functions that a body calls, in the order of its code. */
export function calleesOf(body: Buffer): number[] {
  const callees: number[] = [];
  const callee = (index: number) => callees.push(index);
  changeBody(body, { prologue: [], inLoops: [], callee });
  return callees;
}
