/**
 * Lua's C API, as the WebAssembly module exports it. Pointers are numbers, and the first argument is a `lua_State` pointer.
 * Source: Lua 5.1 Reference Manual, chapters 3 and 4.
 */

import type { WasmMemory, WasmTable } from "../base/wasm/web-assembly.ts";

export const TYPE = { none: -1, nil: 0, boolean: 1, pointer: 2, number: 3, string: 4, table: 5, function: 6 } as const;
/** Lua's type names, indexed by the type's number plus 1. */
export const TYPE_NAMES = "no value,nil,boolean,userdata,number,string,table,function,userdata,thread".split(",");

export const REGISTRY = -10_000;
export const GLOBALS = -10_002;
export const FIRST_UPVALUE = -10_003;
export const SECOND_UPVALUE = -10_004;

/** The option of `lua_gc` that returns the memory in use, in KiB. */
export const COUNT_KIB = 3;

/** The size of `lua_Debug`, and the offsets of its chunk name and current line. */
export const DEBUG_RECORD = { sizeBytes: 100, source: 16, line: 20 } as const;

type Names<Prefix extends string, Name extends string> = `${Prefix}${Name}`;
type Stack = "gettop" | "settop" | "checkstack" | "pushvalue" | "insert" | "remove" | "replace" | "concat";
type Reading =
  "type" | "isnumber" | "tonumber" | "toboolean" | "tolstring" | "topointer" | "touserdata" | "tocfunction";
type Pushing = "pushnil" | "pushnumber" | "pushboolean" | "pushlstring" | "pushlightuserdata" | "pushcclosure";
type Tables = "createtable" | "rawget" | "rawgeti" | "rawset" | "rawseti" | "next";
type Objects = "getmetatable" | "setmetatable" | "setfenv" | "newthread" | "newuserdata" | "xmove";
type Running = "pcall" | "gc" | "getstack" | "getinfo";
type FunctionName =
  | Names<"lua_", Stack | Reading | Pushing | Tables | Objects | Running>
  | Names<"luaL_", "newstate" | "loadbuffer" | "ref" | "unref" | "where">
  | Names<"luaopen_", "base" | "table" | "string" | "math">
  | "malloc"
  | "free"
  | "stackSave"
  | "stackRestore"
  | "emscripten_stack_init"
  | "__wasm_call_ctors"
  | "hostFunction";

export type LuaApi = Readonly<Record<FunctionName, (...numbers: number[]) => number>> & {
  readonly memory: WasmMemory;
  readonly __indirect_function_table: WasmTable;
  readonly fuel: { value: number };
};
