/**
 * Lua's standard libraries, adapted to match Redis. They cannot access files or load bytecode.
 * They also handle 64-bit integers, which this 32-bit interpreter would truncate.
 * Most adaptations are wrappers that check the arguments and then call Lua's own function, so results and errors stay the same.
 */

import { isAbsent, untilZero } from "./arguments.ts";
import { DELEGATE, RAISE } from "./interpreter-module.ts";
import { GLOBALS, TYPE } from "./lua-api.ts";
import type { LuaMachine } from "./machine.ts";
import { formatInteger } from "./number-text.ts";
import { Output } from "./output.ts";

/**
 * The globals that scripts do not get. `newproxy` is the only way to create a finalizer,
 * which could run one script's code during another script.
 */
const REMOVED = ["dofile", "loadfile", "print", "newproxy"];
const COMPILED_CHUNK = 27;
const STEP_COST_BYTES = 64;
const CONVERSION = /%(?:%|([-+ #0]{0,5})(\d{0,2})(?:\.(\d{0,2}))?(.))/gs;

/** Replacements for `pcall` and `load`. They are written in Lua because they call Lua code, which a host function must not do. */
export const PRELUDE = `
local protect, compile, type, error, concat = pcall, loadstring, type, error, table.concat

local function flatten(ok, ...)
  if not ok and type((...)) == 'table' then
    local text = (...).err
    if type(text) == 'string' or type(text) == 'number' then return false, text end
  end
  return ok, ...
end

function pcall(...)
  return flatten(protect(...))
end

function load(read, name)
  if type(read) ~= 'function' then
    error("bad argument #1 to 'load' (function expected, got " .. type(read) .. ")", 2)
  end
  local pieces = {}
  while true do
    local ok, piece = protect(read)
    if not ok then return nil, piece end
    if piece == nil or piece == '' then return compile(concat(pieces), name or '=(load)') end
    if type(piece) ~= 'string' and type(piece) ~= 'number' then return nil, 'reader function must return a string' end
    pieces[#pieces + 1] = piece
  end
end
`;

/**
 * A hook that runs before a built-in Lua function. It returns undefined to let the built-in function run.
 * To handle the call itself, it returns the number of results that it has pushed, or a code such as RAISE.
 */
type Interceptor = (lua: LuaMachine) => number | undefined;

export function openStandardLibraries(lua: LuaMachine): void {
  const { api, state } = lua;
  for (const open of [api.luaopen_base, api.luaopen_table, api.luaopen_string, api.luaopen_math]) {
    api.lua_pushcclosure(state, lua.addressOf(open), 0);
    api.lua_pcall(state, 0, 0, 0);
  }
  for (const name of REMOVED) {
    lua.pushNil();
    lua.setField(GLOBALS, name);
  }
  intercept(lua, ["_G", "setmetatable"], refuseReadOnly);
  intercept(lua, ["_G", "loadstring"], loadAsText);
  intercept(lua, ["_G", "tonumber"], parseInBase);
  intercept(lua, ["string", "format"], formatWideIntegers);
}

export function intercept(lua: LuaMachine, [library, name]: readonly [string, string], first: Interceptor): void {
  lua.getField(GLOBALS, library);
  lua.getField(-1, name);
  const original = DELEGATE - lua.api.lua_tocfunction(lua.state, -1);
  lua.pop();
  lua.setFields({ [name]: () => first(lua) ?? original });
  lua.pop();
}

/**
 * Prevents Lua from loading bytecode, which could corrupt the interpreter. If the string at `index` is bytecode, this prepends a
 * space. Lua then parses the string as source code, and reports a syntax error.
 */
export function spoilCompiledChunk(lua: LuaMachine, index: number): void {
  const pointer = lua.pointerTo(index);
  if (lua.heap[pointer] !== COMPILED_CHUNK) return;
  lua.pushText(" ");
  lua.api.lua_pushvalue(lua.state, index);
  lua.api.lua_concat(lua.state, 2);
  lua.api.lua_replace(lua.state, index);
}

function loadAsText(lua: LuaMachine): undefined {
  if (lua.type(1) === TYPE.string) spoilCompiledChunk(lua, 1);
}

function refuseReadOnly(lua: LuaMachine): number | undefined {
  if (lua.type(1) !== TYPE.table || !lua.isReadOnly(1)) return undefined;
  lua.pushText("Attempt to modify a readonly table");
  return RAISE;
}

function parseInBase(lua: LuaMachine): number | undefined {
  const base = isAbsent(lua, 2) ? 10 : Math.trunc(lua.number(2));
  if (base === 10 || !(base >= 2 && base <= 36) || !lua.isText(1)) return undefined;
  const form = base === 16 ? /^[\t-\r ]*([+-]?)(?:0x)?([\da-z]+)[\t-\r ]*$/i : /^[\t-\r ]*([+-]?)([\da-z]+)[\t-\r ]*$/i;
  const [, sign, digits = "?"] = form.exec(untilZero(lua.text(1))) ?? [];
  const limit = 2n ** 64n;
  let value = 0n;
  for (const character of digits) {
    lua.spend(STEP_COST_BYTES);
    const digit = Number.parseInt(character, base);
    if (Number.isNaN(digit)) {
      lua.pushNil();
      return 1;
    }
    if (value < limit) value = value * BigInt(base) + BigInt(digit);
  }
  lua.pushNumber(Number(value >= limit ? limit : BigInt.asUintN(64, sign === "-" ? -value : value)));
  return 1;
}

/**
 * Adds 64-bit integers to `string.format`, which this 32-bit interpreter would truncate.
 * It formats each integer outside 0 to 2^31 - 1 itself, and passes the text to the original function as a `%s` argument.
 */
function formatWideIntegers(lua: LuaMachine): undefined {
  const isWide = (index: number) => !(lua.number(index) >= 0 && lua.number(index) < 2 ** 31);
  const count = lua.top;
  let index = 2;
  while (index <= count && !isWide(index)) index++;
  if (index > count || lua.type(1) !== TYPE.string) return;
  const format = lua.text(1);
  const changed = new Output(lua);
  let copiedLength = 0;
  index = 1;
  for (const found of format.matchAll(CONVERSION)) {
    const [all, flags = "", width, precision, conversion] = found;
    lua.spend(STEP_COST_BYTES);
    if (conversion === undefined || ++index > count || !"diouxX".includes(conversion) || !isWide(index)) continue;
    const places = precision === undefined ? undefined : Number(precision);
    lua.pushText(formatInteger(lua.number(index), { flags, width: Number(width), precision: places, conversion }));
    lua.api.lua_replace(lua.state, index);
    changed.text(`${format.slice(copiedLength, found.index)}%s`);
    copiedLength = found.index + all.length;
  }
  changed.text(format.slice(copiedLength));
  changed.push();
  lua.api.lua_replace(lua.state, 1);
}
