/**
 * The Lua library `cmsgpack`, which converts Lua values to and from MessagePack.
 * As in Redis 7.0, MessagePack's binary and extension types are not supported. Source: the specification at msgpack.org.
 */

import { integerArgument, textArgument } from "./arguments.ts";
import { TYPE } from "./lua-api.ts";
import { LuaError, type LuaMachine } from "./machine.ts";
import { Output } from "./output.ts";

/** A table that is nested deeper than this is packed as nil. That also breaks cycles. */
const MAX_NESTING = 16;
const MAX_UNPACKED_NESTING = 1_000;
const NIL = 0xc0;
const FALSE = 0xc2;
const TRUE = 0xc3;
const FLOAT = 0xca;
const DOUBLE = 0xcb;
/** The MessagePack tags for a 1-byte integer. Adding 1, 2 or 3 gives the tags for 2, 4 or 8 bytes. */
const UNSIGNED = 0xcc;
const SIGNED = 0xd0;

/**
 * How MessagePack encodes the length of a string, an array or a map.
 * A length below `smallCount` is the single byte `small + length`.
 * A larger one is a tag from `tags`, and then the length in `width` bytes.
 */
interface Family {
  readonly small: number;
  readonly smallCount: number;
  readonly tags: readonly (readonly [tag: number, width: number])[];
}

function family(small: number, smallCount: number, [first, ...widths]: readonly [number, ...number[]]): Family {
  return { small, smallCount, tags: widths.map((width, i) => [first + i, width]) };
}

const STRING = family(0xa0, 32, [0xd9, 1, 2, 4]);
const ARRAY = family(0x90, 16, [0xdc, 2, 4]);
const MAP = family(0x80, 16, [0xde, 2, 4]);
const FAMILIES = [STRING, ARRAY, MAP];

class Packer {
  readonly output: Output;
  readonly #lua: LuaMachine;

  constructor(lua: LuaMachine) {
    this.#lua = lua;
    this.output = new Output(lua);
  }

  /** Packs the Lua value at stack position `index`, which must be positive. */
  value(index: number, depth: number): void {
    const lua = this.#lua;
    const type = lua.type(index);
    if (type === TYPE.number) this.#number(lua.number(index));
    else if (type === TYPE.boolean) this.output.byte(lua.api.lua_toboolean(lua.state, index) ? TRUE : FALSE);
    else if (type === TYPE.table && depth < MAX_NESTING) this.#table(index, depth + 1);
    else if (type === TYPE.string) {
      const pointer = lua.pointerTo(index);
      this.#length(STRING, lua.length);
      this.output.bytes(lua.heap, pointer, pointer + lua.length);
    } else this.output.byte(NIL);
  }

  #table(index: number, depth: number): void {
    const lua = this.#lua;
    if (!lua.hasRoom(3)) throw new LuaError("Too many arguments for MessagePack pack.", 0);
    let count = 0;
    let highest = 0;
    for (lua.pushNil(); lua.next(index); lua.pop()) {
      const key = lua.type(-2) === TYPE.number ? lua.number(-2) : 0;
      highest = key > 0 && Number.isInteger(key) ? Math.max(highest, key) : Number.POSITIVE_INFINITY;
      count++;
    }
    this.#length(highest === count ? ARRAY : MAP, count);
    const above = lua.top + 1;
    if (highest === count) {
      for (let i = 1; i <= count; i++, lua.pop()) {
        lua.api.lua_rawgeti(lua.state, index, i);
        this.value(above, depth);
      }
      return;
    }
    for (lua.pushNil(); lua.next(index); lua.pop()) {
      this.value(above, depth);
      this.value(above + 1, depth);
    }
  }

  #number(value: number): void {
    const { output } = this;
    if (!Number.isInteger(value) || value >= 2 ** 63 || value < -(2 ** 63)) {
      const isFloat = Math.fround(value) === value;
      const at = this.#tag(isFloat ? FLOAT : DOUBLE, isFloat ? 4 : 8);
      if (isFloat) output.buf.writeFloatBE(value, at);
      else output.buf.writeDoubleBE(value, at);
    } else if (value >= -32 && value < 128) output.byte(value & 0xff);
    else {
      const magnitude = value < 0 ? -2 * value - 1 : value;
      const order = magnitude < 2 ** 8 ? 0 : magnitude < 2 ** 16 ? 1 : magnitude < 2 ** 32 ? 2 : 3;
      const at = this.#tag((value < 0 ? SIGNED : UNSIGNED) + order, 1 << order);
      if (order === 3) output.buf.writeBigInt64BE(BigInt(value), at);
      else if (value < 0) output.buf.writeIntBE(value, at, 1 << order);
      else output.buf.writeUIntBE(value, at, 1 << order);
    }
  }

  #length({ small, smallCount, tags }: Family, length: number): void {
    if (length < smallCount) {
      this.output.byte(small + length);
      return;
    }
    const [tag, width] = tags.find(([, bytes]) => length < 256 ** bytes) as Family["tags"][number];
    const at = this.#tag(tag, width);
    this.output.buf.writeUIntBE(length, at, width);
  }

  /** Writes a tag, and reserves `sizeBytes` after it. Returns the offset of the reserved bytes. */
  #tag(tag: number, sizeBytes: number): number {
    this.output.byte(tag);
    return this.output.take(sizeBytes);
  }
}

/** Decodes the MessagePack string in the first Lua argument. It reads directly from Lua's memory, without copying the string. */
class Unpacker {
  at: number;
  readonly start: number;
  readonly end: number;
  readonly #lua: LuaMachine;

  constructor(lua: LuaMachine) {
    if (!lua.isText(1)) textArgument(lua, 1);
    this.#lua = lua;
    this.start = lua.pointerTo(1);
    this.at = this.start;
    this.end = this.start + lua.length;
  }

  pushValue(depth: number): void {
    const lua = this.#lua;
    const tag = lua.heap[this.#take(1)] as number;
    if (!lua.hasRoom(2) || depth > MAX_UNPACKED_NESTING) {
      throw new LuaError("stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)");
    }
    if (tag < 0x80 || tag >= 0xe0) lua.pushNumber((tag << 24) >> 24);
    else if (tag === NIL) lua.pushNil();
    else if (tag === FALSE || tag === TRUE) lua.pushBoolean(tag === TRUE);
    else if (tag >= FLOAT && tag < SIGNED + 4) lua.pushNumber(this.#number(tag));
    else this.#pushSized(tag, depth + 1);
  }

  #number(tag: number): number {
    const { heap } = this.#lua;
    if (tag === FLOAT) return heap.readFloatBE(this.#take(4));
    if (tag === DOUBLE) return heap.readDoubleBE(this.#take(8));
    const width = 1 << (tag & 3);
    const at = this.#take(width);
    // Read a uint64 as signed, as Redis does.
    if (width === 8) return Number(heap.readBigInt64BE(at));
    return tag < SIGNED ? heap.readUIntBE(at, width) : heap.readIntBE(at, width);
  }

  #pushSized(tag: number, depth: number): void {
    const lua = this.#lua;
    for (const kind of FAMILIES) {
      const isSmall = tag >= kind.small && tag < kind.small + kind.smallCount;
      const width = isSmall ? 0 : kind.tags.find(([wide]) => wide === tag)?.[1];
      if (width === undefined) continue;
      const length = isSmall ? tag - kind.small : lua.heap.readUIntBE(this.#take(width), width);
      if (kind === STRING) lua.api.lua_pushlstring(lua.state, this.#take(length), length);
      else this.#pushTable(kind, length, depth);
      return;
    }
    throw new LuaError("Bad data format in input.");
  }

  #pushTable(kind: Family, count: number, depth: number): void {
    const lua = this.#lua;
    lua.pushTable();
    for (let i = 1; i <= count; i++) {
      if (kind === ARRAY) lua.pushNumber(i);
      else this.pushValue(depth);
      this.pushValue(depth);
      const keyType = lua.type(-2);
      if (keyType === TYPE.nil) throw new LuaError("table index is nil");
      if (keyType === TYPE.number && Number.isNaN(lua.number(-2))) throw new LuaError("table index is NaN");
      lua.api.lua_rawset(lua.state, -3);
    }
  }

  #take(sizeBytes: number): number {
    if (this.at + sizeBytes > this.end) throw new LuaError("Missing bytes in input.");
    this.at += sizeBytes;
    return this.at - sizeBytes;
  }
}

function pack(lua: LuaMachine): number {
  const count = lua.top;
  if (count === 0) throw new LuaError("MessagePack pack needs input.", 0);
  const packer = new Packer(lua);
  for (let index = 1; index <= count; index++) packer.value(index, 0);
  packer.output.push();
  return 1;
}

/**
 * Unpacks up to `limit` values from `offset`. Pushes the next offset (-1 at the end), and then the values.
 * If `limit` and `offset` are both 0, it pushes all values and no offset.
 */
function unpackSome(lua: LuaMachine, limit: number, offset: number): number {
  const input = new Unpacker(lua);
  const length = input.end - input.start;
  if (offset < 0 || limit < 0)
    throw new LuaError(`Invalid request to unpack with offset of ${offset} and limit of ${length}.`);
  if (offset > length) throw new LuaError(`Start offset ${offset} greater than input length ${length}.`);
  const isAll = limit === 0 && offset === 0;
  let count = 0;
  for (input.at += offset; input.at < input.end && (isAll || count < limit); count++) input.pushValue(0);
  if (isAll) return count;
  lua.pushNumber(input.at === input.end ? -1 : input.at - input.start);
  lua.api.lua_insert(lua.state, -1 - count);
  return count + 1;
}

export const CMSGPACK_LIBRARY = {
  pack,
  unpack: (lua: LuaMachine) => unpackSome(lua, 0, 0),
  unpack_one: (lua: LuaMachine) => unpackSome(lua, 1, integerArgument(lua, 2, 0)),
  unpack_limit: (lua: LuaMachine) => unpackSome(lua, integerArgument(lua, 2), integerArgument(lua, 3, 0)),
  _NAME: "cmsgpack",
  _VERSION: "lua-cmsgpack 0.4.0",
};
