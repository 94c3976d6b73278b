/**
 * A growing buffer in which JavaScript code, such as `cjson.encode`, builds a Lua string.
 * It counts towards the script's memory limit.
 */

import { copyRange } from "../base/bytes/bytes.ts";
import type { LuaMachine } from "./machine.ts";

const INITIAL_BYTES = 512;
const PIECE_COST_BYTES = 32;

export class Output {
  buf = Buffer.allocUnsafe(INITIAL_BYTES);
  length = 0;
  readonly #lua: LuaMachine;

  constructor(lua: LuaMachine) {
    this.#lua = lua;
  }

  /** Reserves `sizeBytes` at the end, and returns their offset. It may replace `buf`. */
  take(sizeBytes: number): number {
    const at = this.length;
    this.#lua.spend(sizeBytes + PIECE_COST_BYTES);
    if (at + sizeBytes > this.buf.length) this.#grow(at + sizeBytes);
    this.length += sizeBytes;
    return at;
  }

  byte(value: number): void {
    const at = this.take(1);
    this.buf[at] = value;
  }

  /** Appends latin1 text, with one byte for each character. */
  text(text: string): void {
    const at = this.take(text.length);
    for (let i = 0; i < text.length; i++) this.buf[at + i] = text.charCodeAt(i);
  }

  bytes(from: Buffer, start = 0, end = from.length): void {
    const at = this.take(end - start);
    copyRange(from, start, end, this.buf, at);
  }

  /** Pushes the collected bytes onto the Lua stack as a string. */
  push(): void {
    this.#lua.pushBytes(this.buf, 0, this.length);
  }

  #grow(neededBytes: number): void {
    const sizeBytes = Math.max(neededBytes, 2 * this.buf.length);
    this.#lua.supervisor.requireMemory(this.#lua.grownBytes + neededBytes, sizeBytes);
    const old = this.buf;
    this.buf = Buffer.allocUnsafe(sizeBytes);
    old.copy(this.buf, 0, 0, this.length);
  }
}
