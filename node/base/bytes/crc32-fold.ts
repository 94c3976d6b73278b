/**
 * A CRC-32 for large buffers. It is several times as fast as Node's zlib, which is built without hardware CRC support.
 *
 * It shortens the message without changing its CRC. Each step removes the first 16-byte word, and XORs it into the words 145,
 * 183, 211 and 300 positions later. This is valid because x^300 + x^155 + x^117 + x^89 + 1 is a multiple of the CRC's polynomial,
 * and so is its 128th power. A WebAssembly SIMD loop repeats the step, and zlib computes the CRC of the short remainder.
 * Source: Sam Russell, "Chorba: A novel CRC32 implementation", 2024.
 */

import { crc32 as nativeCrc32 } from "node:zlib";
import { type Bytes, SECTION, signed, sized, unsigned, vector } from "../wasm/wasm-binary.ts";
import { type WasmMemory, webAssembly } from "../wasm/web-assembly.ts";

const WORD_BYTES = 16;
const DISTANCES = [145, 183, 211, 300].map((words) => words * WORD_BYTES);
const REACH_BYTES = Math.max(...DISTANCES);
/**
 * The input is copied into WebAssembly memory in blocks of this size, each behind the last REACH_BYTES of the previous block.
 * Together they fit in the CPU's cache.
 */
const BLOCK_BYTES = 32 * 1024;
const REST_AT = 2 * REACH_BYTES;

/** The input size from which folding is faster than zlib. */
export const FOLD_FROM_BYTES = 32 * 1024;

interface Folder {
  readonly memory: Buffer;
  /**
   * XORs four source words into each word of `[to, to + sizeBytes)`.
   * For the word at `to + i`, the sources are at `from + REACH_BYTES + i - d`, for each d in DISTANCES.
   */
  readonly fold: (from: number, to: number, sizeBytes: number) => void;
}

let folder: Folder | undefined;

/** The CRC-32 of at least FOLD_FROM_BYTES. `seed` is the CRC of the bytes before them, as in zlib. */
export function foldCrc32(bytes: Uint8Array, seed: number): number {
  folder ??= makeFolder();
  const { memory, fold } = folder;
  const foldedBytes = bytes.length - (bytes.length % WORD_BYTES) - REACH_BYTES;
  memory.fill(0, 0, REACH_BYTES);
  for (let at = 0; at < foldedBytes; at += BLOCK_BYTES) {
    const sizeBytes = Math.min(BLOCK_BYTES, foldedBytes - at);
    memory.set(bytes.subarray(at, at + sizeBytes), REACH_BYTES);
    // Apply the seed. Starting a CRC with a value is equivalent to XORing that value into the first four bytes.
    if (at === 0) memory.writeInt32LE(memory.readInt32LE(REACH_BYTES) ^ ~seed, REACH_BYTES);
    fold(0, REACH_BYTES, sizeBytes);
    memory.copyWithin(0, sizeBytes, sizeBytes + REACH_BYTES);
  }
  // Apply the XORs that the last removed words still owe to the tail, which is the part left for zlib.
  // `fold` would also XOR the tail's own words into later ones. To prevent that, it reads zeros in their place.
  memory.fill(0, REACH_BYTES, REST_AT);
  memory.set(bytes.subarray(foldedBytes), REST_AT);
  fold(0, REST_AT, REACH_BYTES);
  return nativeCrc32(memory.subarray(REST_AT, REST_AT + bytes.length - foldedBytes), 0xffffffff);
}

function makeFolder(): Folder {
  const [I32, FUNCTION] = [0x7f, 0x60];
  const section = (id: number, ...items: readonly (Bytes | Buffer)[]) => [id, ...sized(vector(items))];
  const exported = (name: string, kind: number) => [...sized(Buffer.from(name)), kind, 0];
  const binary = Uint8Array.from([
    ...Buffer.from("\0asm\x01\0\0\0"),
    ...section(SECTION.type, [FUNCTION, 3, I32, I32, I32, 0]),
    ...section(SECTION.function, [0]),
    ...section(SECTION.memory, [1, 1, 1]),
    ...section(SECTION.export, exported("fold", 0), exported("memory", 2)),
    ...section(SECTION.code, sized(foldBody())),
  ]);
  const { exports } = new webAssembly.Instance(new webAssembly.Module(binary), {});
  const { fold, memory } = exports as { readonly fold: Folder["fold"]; readonly memory: WasmMemory };
  return { fold, memory: Buffer.from(memory.buffer) };
}

function foldBody(): Bytes {
  const [FROM, TO, SIZE] = [0, 1, 2];
  const [NO_LOCALS, LOOP, END, XOR, STORE, REPEAT_IF] = [
    [0],
    [0x03, 0x40],
    [0x0b],
    [0xfd, 0x51],
    [0xfd, 11, 4, 0],
    [0x0d, 0],
  ];
  const get = (local: number) => [0x20, local];
  const load = (local: number, offset: number) => [...get(local), 0xfd, 0, 4, ...unsigned(offset)];
  const add = (local: number, value: number) => [...get(local), 0x41, ...signed(value), 0x6a, 0x21, local];
  return [
    NO_LOCALS,
    LOOP,
    get(TO),
    load(TO, 0),
    ...DISTANCES.flatMap((distance) => [load(FROM, REACH_BYTES - distance), XOR]),
    STORE,
    add(FROM, WORD_BYTES),
    add(TO, WORD_BYTES),
    add(SIZE, -WORD_BYTES),
    get(SIZE),
    REPEAT_IF,
    END,
    END,
  ].flat();
}
