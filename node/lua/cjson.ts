/**
 * The library `cjson` and its settings. Each instance from `cjson.new` keeps its settings in a userdata, which its functions
 * share as an upvalue. Source: the manual of Lua CJSON 2.1.0.
 */

import { integerArgument, isAbsent, textArgument } from "./arguments.ts";
import { decodeJson } from "./cjson-decode.ts";
import { encodeJson } from "./cjson-encode.ts";
import { SECOND_UPVALUE, TYPE } from "./lua-api.ts";
import { type HostFunction, LuaError, type LuaMachine } from "./machine.ts";

const MAX_INT = 2 ** 31 - 1;
const SWITCH = ["off", "on"];

/**
 * A cjson setting is either an integer from `least` to `most`, or one of `words`.
 * Scripts may pass false for "off", and true for "on".
 */
type Setting = { readonly initial: number } & (
  | { readonly least: number; readonly most: number }
  | { readonly words: readonly string[] }
);

const SETTINGS = {
  convertsSparse: { initial: 0, words: SWITCH },
  sparseRatio: { initial: 2, least: 0, most: MAX_INT },
  safeSparseLength: { initial: 10, least: 0, most: MAX_INT },
  encodeDepth: { initial: 1000, least: 1, most: MAX_INT },
  decodeDepth: { initial: 1000, least: 1, most: MAX_INT },
  precision: { initial: 14, least: 1, most: 14 },
  keepsBuffer: { initial: 1, words: SWITCH },
  encodesInvalid: { initial: 0, words: [...SWITCH, "null"] },
  decodesInvalid: { initial: 1, words: SWITCH },
} satisfies Record<string, Setting>;

type SettingName = keyof typeof SETTINGS;
const NAMES = Object.keys(SETTINGS) as SettingName[];

function placeOf(lua: LuaMachine, name: SettingName): number {
  return lua.api.lua_touserdata(lua.state, SECOND_UPVALUE) + 4 * NAMES.indexOf(name);
}

function read(lua: LuaMachine, name: SettingName): number {
  return lua.heap.readInt32LE(placeOf(lua, name));
}

/**
 * Creates a configuration function, such as `cjson.encode_max_depth`. The function takes one optional argument for each setting
 * in `names`. It stores the arguments that are given, and returns the current values of those settings.
 */
function configuring(...names: SettingName[]): HostFunction {
  return (lua) => {
    if (lua.top > names.length) throw new LuaError("found too many arguments", names.length + 1);
    lua.api.lua_settop(lua.state, names.length);
    for (const [i, name] of names.entries()) {
      const setting: Setting = SETTINGS[name];
      const value = isAbsent(lua, i + 1) ? read(lua, name) : settingArgument(lua, i + 1, setting);
      lua.heap.writeInt32LE(value, placeOf(lua, name));
      if (!("words" in setting)) lua.pushNumber(value);
      else if (value < SWITCH.length) lua.pushBoolean(value === 1);
      else lua.pushText(setting.words[value] as string);
    }
    return names.length;
  };
}

function settingArgument(lua: LuaMachine, index: number, setting: Setting): number {
  if ("words" in setting) {
    if (lua.type(index) === TYPE.boolean) return lua.api.lua_toboolean(lua.state, index);
    const word = textArgument(lua, index);
    if (!setting.words.includes(word)) throw new LuaError(`invalid option '${word}'`, index);
    return setting.words.indexOf(word);
  }
  const value = integerArgument(lua, index);
  if (value >= setting.least && value <= setting.most) return value;
  throw new LuaError(`expected integer between ${setting.least} and ${setting.most}`, 1);
}

function requireOneArgument(lua: LuaMachine): void {
  if (lua.top !== 1) throw new LuaError("expected 1 argument", 1);
}

function encode(lua: LuaMachine): number {
  requireOneArgument(lua);
  encodeJson(lua, {
    convertsSparse: read(lua, "convertsSparse") === 1,
    sparseRatio: read(lua, "sparseRatio"),
    safeSparseLength: read(lua, "safeSparseLength"),
    maxDepth: read(lua, "encodeDepth"),
    precision: read(lua, "precision"),
    invalidNumbers: (["refused", "written", "null"] as const)[read(lua, "encodesInvalid")] ?? "refused",
  });
  return 1;
}

function decode(lua: LuaMachine): number {
  requireOneArgument(lua);
  const settings = { maxDepth: read(lua, "decodeDepth"), takesInvalidNumbers: read(lua, "decodesInvalid") === 1 };
  decodeJson(lua, textArgument(lua, 1), settings);
  return 1;
}

const FUNCTIONS: Readonly<Record<string, HostFunction>> = {
  encode,
  decode,
  encode_sparse_array: configuring("convertsSparse", "sparseRatio", "safeSparseLength"),
  encode_max_depth: configuring("encodeDepth"),
  decode_max_depth: configuring("decodeDepth"),
  encode_number_precision: configuring("precision"),
  encode_keep_buffer: configuring("keepsBuffer"),
  encode_invalid_numbers: configuring("encodesInvalid"),
  decode_invalid_numbers: configuring("decodesInvalid"),
  new: pushCjson,
};

/** Pushes a copy of the library with the initial settings. */
export function pushCjson(lua: LuaMachine): number {
  const settings = lua.api.lua_newuserdata(lua.state, 4 * NAMES.length);
  for (const [i, name] of NAMES.entries()) lua.heap.writeInt32LE(SETTINGS[name].initial, settings + 4 * i);
  lua.pushTable();
  for (const [name, run] of Object.entries(FUNCTIONS)) {
    lua.api.lua_pushvalue(lua.state, -2);
    lua.pushFunction(run, 1);
    lua.setField(-2, name);
  }
  lua.api.lua_remove(lua.state, -2);
  lua.api.lua_pushlightuserdata(lua.state, 0);
  lua.setField(-2, "null");
  lua.setFields({ _NAME: "cjson", _VERSION: "2.1.0" });
  return 1;
}
