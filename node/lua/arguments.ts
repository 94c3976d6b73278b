/** Reads the arguments of a host function, with the same checks and error messages as Lua's own libraries. */

import { TYPE, TYPE_NAMES } from "./lua-api.ts";
import { LuaError, type LuaMachine } from "./machine.ts";

/** Error and status replies are truncated to this length. */
export const MAX_LINE_BYTES = 1024 * 1024;

export function typeNameAt(lua: LuaMachine, index: number): string {
  return TYPE_NAMES[lua.type(index) + 1] as string;
}

export function isAbsent(lua: LuaMachine, index: number): boolean {
  return lua.type(index) <= TYPE.nil;
}

export function numberArgument(lua: LuaMachine, index: number): number {
  const value = lua.number(index);
  if (value === 0 && !lua.api.lua_isnumber(lua.state, index)) throw wrongType(lua, index, "number");
  return value;
}

/** Returns a number argument, truncated to an integer. `absent` is the default for a missing or nil argument. */
export function integerArgument(lua: LuaMachine, index: number, absent?: number): number {
  return absent !== undefined && isAbsent(lua, index) ? absent : Math.trunc(numberArgument(lua, index)) || 0;
}

export function textArgument(lua: LuaMachine, index: number): string {
  if (!lua.isText(index)) throw wrongType(lua, index, "string");
  return lua.text(index);
}

/** Returns a copy of a string argument's bytes. The copy stays valid when the machine's memory grows. */
export function bytesArgument(lua: LuaMachine, index: number): Buffer {
  if (!lua.isText(index)) throw wrongType(lua, index, "string");
  const pointer = lua.pointerTo(index);
  return Buffer.from(lua.heap.subarray(pointer, pointer + lua.length));
}

/** Returns the string at `index` for an error or status reply. It is cut at the first zero byte. */
export function lineAt(lua: LuaMachine, index: number): string {
  return untilZero(lua.text(index, MAX_LINE_BYTES));
}

/** Returns the text before the first zero byte, as C would read it. */
export function untilZero(text: string): string {
  const end = text.indexOf("\0");
  return end < 0 ? text : text.slice(0, end);
}

/** Truncates a number to an int64, as a cast on x86-64 does. A number out of range becomes -2^63. */
export function toInt64(value: number): bigint {
  return Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : -(2n ** 63n);
}

/** Truncates a number to a uint64. Negative numbers wrap around. */
export function toUint64(value: number): bigint {
  if (value >= 2 ** 64) return 0n;
  return value >= 0 ? BigInt(Math.trunc(value)) : BigInt.asUintN(64, toInt64(value));
}

function wrongType(lua: LuaMachine, index: number, expected: string): LuaError {
  return new LuaError(`${expected} expected, got ${typeNameAt(lua, index)}`, index);
}
