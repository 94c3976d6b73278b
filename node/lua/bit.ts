/** The library `bit`: operations on numbers of 32 bits. Source: the API of LuaBitOp, bitop.luajit.org. */

import { numberArgument } from "./arguments.ts";
import { TYPE } from "./lua-api.ts";
import type { HostFunction, LuaMachine } from "./machine.ts";

/** Adding this to a double rounds it to the nearest integer, and leaves that integer in the low bits. */
const ROUNDER = 2 ** 52 + 2 ** 51;
const double = new DataView(new ArrayBuffer(8));

function bitsArgument(lua: LuaMachine, index: number): number {
  double.setFloat64(0, numberArgument(lua, index) + ROUNDER);
  return double.getInt32(4);
}

function answering(compute: (bits: number, lua: LuaMachine) => number): HostFunction {
  return (lua) => {
    lua.pushNumber(compute(bitsArgument(lua, 1), lua) | 0);
    return 1;
  };
}

function folding(combine: (a: number, b: number) => number): HostFunction {
  return answering((first, lua) => {
    let bits = first;
    for (let index = lua.top; index > 1; index--) bits = combine(bits, bitsArgument(lua, index));
    return bits;
  });
}

function shifting(shift: (bits: number, count: number) => number): HostFunction {
  return answering((bits, lua) => shift(bits, bitsArgument(lua, 2) & 31));
}

function toHex(lua: LuaMachine): number {
  const digits = (bitsArgument(lua, 1) >>> 0).toString(16).padStart(8, "0");
  const count = lua.type(2) === TYPE.none ? 8 : bitsArgument(lua, 2);
  lua.pushText((count < 0 ? digits.toUpperCase() : digits).slice(Math.max(0, 8 - Math.abs(count))));
  return 1;
}

export const BIT_LIBRARY = {
  tobit: answering((bits) => bits),
  bnot: answering((bits) => ~bits),
  band: folding((a, b) => a & b),
  bor: folding((a, b) => a | b),
  bxor: folding((a, b) => a ^ b),
  lshift: shifting((bits, count) => bits << count),
  rshift: shifting((bits, count) => bits >>> count),
  arshift: shifting((bits, count) => bits >> count),
  rol: shifting((bits, count) => (bits << count) | (bits >>> -count)),
  ror: shifting((bits, count) => (bits >>> count) | (bits << -count)),
  bswap: answering((bits) => (bits >>> 24) | ((bits >>> 8) & 0xff00) | ((bits & 0xff00) << 8) | (bits << 24)),
  tohex: toHex,
};
