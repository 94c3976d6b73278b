/**
 * `cjson.encode`: encodes a Lua value as JSON. A table whose keys are all positive integers becomes an array.
 * An empty table becomes an object.
 */

import { typeNameAt } from "./arguments.ts";
import { TYPE } from "./lua-api.ts";
import { LuaError, type LuaMachine } from "./machine.ts";
import { formatGeneral } from "./number-text.ts";
import { Output } from "./output.ts";

export interface EncodeSettings {
  /** If true, an array with too many holes is encoded as an object. If false, it causes an error. */
  readonly convertsSparse: boolean;
  readonly sparseRatio: number;
  readonly safeSparseLength: number;
  readonly maxDepth: number;
  readonly precision: number;
  readonly invalidNumbers: "refused" | "written" | "null";
}

const NAMED: Readonly<Record<string, string>> = { "\b": "b", "\t": "t", "\n": "n", "\f": "f", "\r": "r" };

/** The JSON escape of each byte, or undefined if the byte needs none. */
const ESCAPES = Array.from({ length: 256 }, (_, byte) => {
  const character = String.fromCharCode(byte);
  if (character in NAMED || '"\\/'.includes(character)) return `\\${NAMED[character] ?? character}`;
  return byte < 32 || byte === 127 ? `\\u${byte.toString(16).padStart(4, "0")}` : undefined;
});

/** Pushes the JSON of argument 1. */
export function encodeJson(lua: LuaMachine, settings: EncodeSettings): void {
  const encoder = new Encoder(lua, settings);
  encoder.value(1, 0);
  encoder.output.push();
}

class Encoder {
  readonly output: Output;
  readonly #lua: LuaMachine;
  readonly #settings: EncodeSettings;

  constructor(lua: LuaMachine, settings: EncodeSettings) {
    this.#lua = lua;
    this.#settings = settings;
    this.output = new Output(lua);
  }

  /** @param index the stack index of the value, which must be on top of the stack. */
  value(index: number, depth: number): void {
    const lua = this.#lua;
    const type = lua.type(index);
    if (type === TYPE.string) this.#string(index);
    else if (type === TYPE.number) this.#number(index);
    else if (type === TYPE.boolean) this.output.text(lua.api.lua_toboolean(lua.state, index) ? "true" : "false");
    else if (type === TYPE.nil || type === TYPE.pointer) this.output.text("null");
    else if (type !== TYPE.table) throw this.#refusal(index, "type not supported");
    else if (depth >= this.#settings.maxDepth || !lua.hasRoom(3)) {
      throw new LuaError(`Cannot serialise, excessive nesting (${depth + 1})`);
    } else {
      const length = this.#arrayLength(index);
      if (length > 0) this.#array(index, length, depth + 1);
      else this.#object(index, depth + 1);
    }
  }

  /** Returns the table's length as an array, or 0 if it must be encoded as an object. */
  #arrayLength(index: number): number {
    const lua = this.#lua;
    let count = 0;
    let length = 0;
    for (lua.pushNil(); lua.next(index); lua.pop()) {
      const key = lua.type(-2) === TYPE.number ? lua.number(-2) : 0;
      if (key < 1 || !Number.isInteger(key) || key >= 2 ** 31) {
        lua.pop(2);
        return 0;
      }
      length = Math.max(length, key);
      count++;
    }
    const { sparseRatio, safeSparseLength, convertsSparse } = this.#settings;
    if (sparseRatio === 0 || length <= count * sparseRatio || length <= safeSparseLength) return length;
    if (convertsSparse) return 0;
    throw this.#refusal(index, "excessively sparse array");
  }

  #array(index: number, length: number, depth: number): void {
    const lua = this.#lua;
    for (let i = 1; i <= length; i++, lua.pop()) {
      this.output.text(i === 1 ? "[" : ",");
      lua.api.lua_rawgeti(lua.state, index, i);
      this.value(index + 1, depth);
    }
    this.output.text("]");
  }

  #object(index: number, depth: number): void {
    const lua = this.#lua;
    const { output } = this;
    const key = index + 1;
    output.text("{");
    const start = output.length;
    for (lua.pushNil(); lua.next(index); lua.pop()) {
      if (output.length > start) output.text(",");
      const type = lua.type(key);
      if (type === TYPE.string) this.#string(key);
      else if (type === TYPE.number) {
        output.text('"');
        this.#number(key);
        output.text('"');
      } else throw this.#refusal(key, "table key must be a number or string");
      output.text(":");
      this.value(key + 1, depth);
    }
    output.text("}");
  }

  #string(index: number): void {
    const { output } = this;
    let plain = this.#lua.pointerTo(index);
    const { heap, length } = this.#lua;
    const end = plain + length;
    output.text('"');
    for (let at = plain; at < end; at++) {
      const escaped = ESCAPES[heap[at] as number];
      if (escaped === undefined) continue;
      output.bytes(heap, plain, at);
      output.text(escaped);
      plain = at + 1;
    }
    output.bytes(heap, plain, end);
    output.text('"');
  }

  #number(index: number): void {
    const value = this.#lua.number(index);
    const { invalidNumbers, precision } = this.#settings;
    if (Number.isFinite(value) || invalidNumbers === "written") this.output.text(formatGeneral(value, precision));
    else if (invalidNumbers === "null") this.output.text("null");
    else throw this.#refusal(index, "must not be NaN or Inf");
  }

  #refusal(index: number, reason: string): LuaError {
    return new LuaError(`Cannot serialise ${typeNameAt(this.#lua, index)}: ${reason}`);
  }
}
