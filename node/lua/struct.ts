/**
 * The Lua library `struct`, which packs values into bytes according to a format string.
 * Type sizes are those of a 64-bit little-endian machine. Source: the section on struct in Redis's Lua API reference.
 */

import { bytesArgument, integerArgument, numberArgument, textArgument, toUint64, untilZero } from "./arguments.ts";
import { LuaError, type LuaMachine } from "./machine.ts";
import { Output } from "./output.ts";

const FIXED_SIZES: Readonly<Record<string, number>> = {
  b: 1,
  B: 1,
  h: 2,
  H: 2,
  l: 8,
  L: 8,
  T: 8,
  f: 4,
  d: 8,
  x: 1,
  s: 0,
};
const MAX_INTEGER_BYTES = 32;
const NATIVE_ALIGNMENT = 8;
const FIELD_COST_BYTES = 256;

interface Field {
  readonly letter: string;
  readonly sizeBytes: number;
  readonly isLittleEndian: boolean;
  readonly alignment: number;
}

/** Parses the format in argument 1. @param skipsUnknown ignores unknown letters, as `struct.size` does. */
function* fieldsOf(lua: LuaMachine, skipsUnknown = false): Generator<Field> {
  let isLittleEndian = true;
  let maxAlignment = 1;
  for (const [token, digits] of untilZero(textArgument(lua, 1)).matchAll(/[ciI!](\d+)?|./gs)) {
    lua.spend(FIELD_COST_BYTES);
    const letter = token.charAt(0);
    const count = digits === undefined ? undefined : Number(digits);
    if (count !== undefined && count >= 2 ** 31) throw new LuaError("integral size overflow");
    const sizeBytes = letter === "c" ? (count ?? 1) : "iI".includes(letter) ? (count ?? 4) : FIXED_SIZES[letter];
    if (letter !== "c" && (sizeBytes ?? 0) > MAX_INTEGER_BYTES) {
      throw new LuaError(`integral size ${sizeBytes} is larger than limit of ${MAX_INTEGER_BYTES}`);
    }
    if (sizeBytes !== undefined) {
      const alignment = letter === "c" ? 1 : Math.max(1, Math.min(sizeBytes, maxAlignment));
      yield { letter, sizeBytes, isLittleEndian, alignment };
    } else if (letter === "<" || letter === ">") isLittleEndian = letter === "<";
    else if (letter === "!") {
      maxAlignment = count ?? NATIVE_ALIGNMENT;
      const isPower = maxAlignment > 0 && (maxAlignment & (maxAlignment - 1)) === 0;
      if (!isPower) throw new LuaError(`alignment ${maxAlignment} is not a power of 2`);
    } else if (letter !== " " && !(skipsUnknown && /[a-z\d]/i.test(letter))) {
      throw new LuaError(`invalid format option '${letter}'`, 1);
    }
  }
}

function paddingBefore({ alignment }: Field, position: number): number {
  return (alignment - (position & (alignment - 1))) & (alignment - 1);
}

function pack(lua: LuaMachine): number {
  const output = new Output(lua);
  let index = 2;
  // Push a nil, so that the error for a missing argument says "got nil", as in Redis.
  lua.pushNil();
  for (const field of fieldsOf(lua)) {
    const { letter, sizeBytes } = field;
    output.bytes(Buffer.alloc(paddingBefore(field, output.length)));
    if (letter === "x") output.byte(0);
    else if (letter === "c" || letter === "s") {
      const bytes = bytesArgument(lua, index++);
      if (bytes.length < sizeBytes) throw new LuaError("string too short", index);
      output.bytes(bytes, 0, sizeBytes || bytes.length);
      if (letter === "s") output.byte(0);
    } else output.bytes(encodeNumber(field, numberArgument(lua, index++)));
  }
  output.push();
  return 1;
}

function encodeNumber({ letter, sizeBytes, isLittleEndian }: Field, value: number): Buffer {
  const room = Buffer.alloc(MAX_INTEGER_BYTES);
  if (letter === "f") room.writeFloatLE(value);
  else if (letter === "d") room.writeDoubleLE(value);
  else room.writeBigUInt64LE(toUint64(value));
  const bytes = room.subarray(0, sizeBytes);
  return isLittleEndian ? bytes : bytes.reverse();
}

function decodeNumber({ letter, sizeBytes, isLittleEndian }: Field, bytes: Buffer): number {
  const room = Buffer.alloc(MAX_INTEGER_BYTES);
  bytes.copy(room);
  if (!isLittleEndian) room.subarray(0, sizeBytes).reverse();
  if (letter === "f") return room.readFloatLE();
  if (letter === "d") return room.readDoubleLE();
  const bits = room.readBigUInt64LE();
  return Number(letter >= "a" ? BigInt.asIntN(8 * Math.min(8, sizeBytes), bits) : bits);
}

function unpack(lua: LuaMachine): number {
  textArgument(lua, 1);
  if (!lua.isText(2)) textArgument(lua, 2);
  const start = lua.pointerTo(2);
  const { length } = lua;
  let at = integerArgument(lua, 3, 1) - 1;
  if (at === -1) throw new LuaError("offset must be 1 or greater", 3);
  const need = (sizeBytes: number) => {
    if (!(at >= 0 && sizeBytes >= 0 && at + sizeBytes <= length)) throw new LuaError("data string too short", 2);
    return sizeBytes;
  };
  const base = lua.top;
  for (const field of fieldsOf(lua)) {
    const { letter } = field;
    at += paddingBefore(field, at);
    let sizeBytes = need(field.sizeBytes);
    if (!lua.hasRoom(2)) throw new LuaError("stack overflow (too many results)");
    if (letter === "c" && sizeBytes === 0) sizeBytes = need(popSize(lua, base));
    if (letter === "s") sizeBytes = lua.heap.subarray(start + at, start + length).indexOf(0);
    if (sizeBytes < 0) throw new LuaError("unfinished string in data");
    if (letter === "c" || letter === "s") lua.api.lua_pushlstring(lua.state, start + at, sizeBytes);
    else if (letter !== "x") lua.pushNumber(decodeNumber(field, lua.heap.subarray(start + at, start + at + sizeBytes)));
    at += letter === "s" ? sizeBytes + 1 : sizeBytes;
  }
  lua.pushNumber(at + 1);
  return lua.top - base;
}

/** Pops the previously unpacked value, and returns it as a length. The format `c0` means a string of that length. */
function popSize(lua: LuaMachine, base: number): number {
  if (lua.top === base || !lua.api.lua_isnumber(lua.state, -1)) throw new LuaError("format 'c0' needs a previous size");
  const sizeBytes = Math.trunc(lua.number(-1));
  lua.pop();
  return sizeBytes;
}

function size(lua: LuaMachine): number {
  let total = 0;
  for (const field of fieldsOf(lua, true)) {
    if (field.letter === "s") throw new LuaError("option 's' has no fixed size", 1);
    if (field.letter === "c" && field.sizeBytes === 0) throw new LuaError("option 'c0' has no fixed size", 1);
    total += paddingBefore(field, total) + field.sizeBytes;
  }
  lua.pushNumber(total);
  return 1;
}

export const STRUCT_LIBRARY = { pack, unpack, size };
