/** The arguments of a host function, checked as Lua's own libraries check them and with their words. */

import { TYPE, TYPE_NAMES } from "./lua-api.ts";
import { LuaError, type LuaMachine } from "./machine.ts";

/** An error or a status that is longer is cut. */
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

/** The whole part of a number, or `absent` where that is given and the argument is not. */
export function integerArgument(lua: LuaMachine, index: number, absent?: number): number {
  return absent !== undefined && isAbsent(lua, index) ? absent : Math.trunc(numberArgument(lua, index)) || 0;
}

export function textArgument(lua: LuaMachine, index: number): string {
  if (!lua.isText(index)) throw wrongType(lua, index, "string");
  return lua.text(index);
}

/** A copy of a string's bytes, which stays valid while the machine's memory grows. */
export function bytesArgument(lua: LuaMachine, index: number): Buffer {
  if (!lua.isText(index)) throw wrongType(lua, index, "string");
  const pointer = lua.pointerTo(index);
  return Buffer.from(lua.heap.subarray(pointer, pointer + lua.length));
}

/** A string for one line of a reply, which ends at a zero byte. */
export function lineAt(lua: LuaMachine, index: number): string {
  return untilZero(lua.text(index, MAX_LINE_BYTES));
}

/** What C sees of a string. */
export function untilZero(text: string): string {
  const end = text.indexOf("\0");
  return end < 0 ? text : text.slice(0, end);
}

/** A number as a processor of 64 bits makes it whole: what does not fit becomes the least value. */
export function toInt64(value: number): bigint {
  return Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : -(2n ** 63n);
}

/** The same without a sign. Negative numbers wrap around. */
export function toUint64(value: number): bigint {
  if (value >= 2 ** 64) return 0n;
  return value >= 0 ? BigInt(Math.trunc(value)) : BigInt.asUintN(64, toInt64(value));
}

function wrongType(lua: LuaMachine, index: number, expected: string): LuaError {
  return new LuaError(`${expected} expected, got ${typeNameAt(lua, index)}`, index);
}
