/**
 * The keys that a command may read or write, for overlap checks with other commands. The set points into the command's arguments,
 * and builds its index at the first lookup. So a command with a million keys builds no index while it runs alone.
 */

import { randomInt } from "node:crypto";
import type { Argv } from "../../base/argv.ts";
import { compareRanges } from "../../base/bytes/bytes.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import { findKeyPrefixes } from "../../commands/table/key-slots.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";

/** More prefixes than this are replaced by their common prefix, because each lookup compares the key with every prefix. */
const MAX_PREFIXES = 16;
/** A random hash key, so that clients cannot make keys collide. No result depends on it. */
const HASH_KEY: HashKey = { k0: randomInt(2 ** 32), k1: randomInt(2 ** 32) };
const WHOLE_TABLE = [Buffer.alloc(0)];

export interface KeyedCommand {
  readonly command: DataCommand;
  readonly argv: Argv;
}

export class KeySet {
  readonly #argv: Argv;
  readonly #positions: readonly number[];
  /** The key prefixes of SORT's patterns. A command that names no key gets the empty prefix, which matches every key. */
  readonly #prefixes: readonly Buffer[];
  /** A hash table with linear probing. Each cell holds the position of a key in `#argv`, or 0 if the cell is free. */
  #cells: Int32Array | undefined;

  constructor({ command, argv }: KeyedCommand) {
    this.#argv = argv;
    this.#positions = findKeyPositions(command.keys, argv) ?? [];
    const prefixes = this.#positions.length > 0 ? findKeyPrefixes(command.keys, argv) : WHOLE_TABLE;
    this.#prefixes = prefixes.length > MAX_PREFIXES ? [prefixes.reduce(sharedPrefix)] : prefixes;
  }

  has(buf: Buffer, start: number, end: number): boolean {
    if (this.#prefixes.some((prefix) => startsWith(prefix, buf, start, end))) return true;
    this.#cells ??= this.#index();
    return this.#cells[this.#findCell(this.#cells, buf, start, end)] !== 0;
  }

  overlaps(other: KeySet): boolean {
    if (other.#positions.length > this.#positions.length) return other.overlaps(this);
    const argv = other.#argv;
    return (
      other.#prefixes.some((prefix) => this.#reaches(prefix)) ||
      other.#positions.some((at) => this.has(argv.buf, argv.start(at), argv.end(at)))
    );
  }

  /** Whether any key in this set may begin with `prefix`. */
  #reaches(prefix: Buffer): boolean {
    const argv = this.#argv;
    return (
      this.#prefixes.some((own) => sharedPrefix(own, prefix).length === Math.min(own.length, prefix.length)) ||
      this.#positions.some((at) => startsWith(prefix, argv.buf, argv.start(at), argv.end(at)))
    );
  }

  #index(): Int32Array {
    const argv = this.#argv;
    const cells = new Int32Array(2 ** Math.ceil(Math.log2(2 * this.#positions.length + 1)));
    for (const at of this.#positions) cells[this.#findCell(cells, argv.buf, argv.start(at), argv.end(at))] = at;
    return cells;
  }

  /** Returns the index of the hash table's cell that holds the key. For an absent key, returns the free cell where it would go. */
  #findCell(cells: Int32Array, buf: Buffer, start: number, end: number): number {
    const argv = this.#argv;
    const mask = cells.length - 1;
    for (let cell = hash32(HASH_KEY, buf, start, end) & mask; ; cell = (cell + 1) & mask) {
      const at = cells[cell] as number;
      if (at === 0 || compareRanges(argv.buf, argv.start(at), argv.end(at), buf, start, end) === 0) return cell;
    }
  }
}

function startsWith(prefix: Buffer, buf: Buffer, start: number, end: number): boolean {
  return compareRanges(prefix, 0, prefix.length, buf, start, Math.min(end, start + prefix.length)) === 0;
}

function sharedPrefix(a: Buffer, b: Buffer): Buffer {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.subarray(0, length);
}
