/** `redis.register_function`: collects the functions of the library that is being loaded. */

import { untilZero } from "./arguments.ts";
import { REGISTRY, TYPE } from "./lua-api.ts";
import type { LuaMachine } from "./machine.ts";
import { raise } from "./redis-library.ts";
import {
  BAD_NAME,
  type FunctionInfo,
  isGoodName,
  isScriptFlag,
  SCRIPT_FLAGS,
  type ScriptFlag,
} from "./script-flags.ts";

export interface RegisteredFunction extends FunctionInfo {
  /** The function's key in Lua's registry. */
  readonly reference: number;
}

/** A library's functions, by name. */
export type RegisteredFunctions = Map<string, RegisteredFunction>;

interface Request {
  name?: string;
  description?: string;
  flags?: readonly ScriptFlag[];
}

const NAME = "redis.register_function";
/** The stack index of the callback, once the arguments are read. */
const CALLBACK = 2;
/**
 * Limits on the functions per library, and on the size of one function's name and description.
 * These texts are stored in JavaScript, so Lua's memory limit does not cover them.
 */
const MAX_FUNCTIONS = 2_000;
const MAX_TEXT_BYTES = 8 * 1024;

/**
 * Implements `redis.register_function`.
 * @param functions receives the new function. It is undefined if no library is being loaded, and the call is then an error.
 */
export function registerFunction(lua: LuaMachine, functions: RegisteredFunctions | undefined): number {
  if (functions === undefined) return raise(lua, `${NAME} can only be called on FUNCTION LOAD command`);
  if (lua.top < 1 || lua.top > 2) return raise(lua, `wrong number of arguments to ${NAME}`);
  const request: Request = {};
  const error = lua.top === 1 ? readNamed(lua, request) : readPositional(lua, request);
  if (error !== undefined) return raise(lua, error);
  const { name = "", description, flags = [] } = request;
  if (!isGoodName(name)) return raise(lua, BAD_NAME);
  if (functions.has(name)) return raise(lua, "Function already exists in the library");
  if (functions.size >= MAX_FUNCTIONS) return raise(lua, "Too many functions in the library");
  if (name.length + (description?.length ?? 0) > MAX_TEXT_BYTES)
    return raise(lua, "Function name or description is too long");
  functions.set(name, { name, description, flags, reference: lua.api.luaL_ref(lua.state, REGISTRY) });
  return 0;
}

function readPositional(lua: LuaMachine, request: Request): string | undefined {
  if (!lua.isText(1)) return `first argument to ${NAME} must be a string`;
  request.name = lua.text(1);
  return lua.type(CALLBACK) === TYPE.function ? undefined : `second argument to ${NAME} must be a function`;
}

function readNamed(lua: LuaMachine, request: Request): string | undefined {
  if (lua.type(1) !== TYPE.table) {
    return `calling ${NAME} with a single argument is only applicable to Lua table (representing named arguments).`;
  }
  lua.api.lua_settop(lua.state, CALLBACK);
  for (lua.pushNil(); lua.next(1); lua.pop()) {
    const error = lua.isText(-2) ? readField(lua, request) : `named argument key given to ${NAME} is not a string`;
    if (error !== undefined) return error;
  }
  if (request.name === undefined) return `${NAME} must get a function name argument`;
  return lua.type(CALLBACK) === TYPE.function ? undefined : `${NAME} must get a callback argument`;
}

/** Reads one named argument, whose key and value are on top of the stack. Returns an error message if it is invalid. */
function readField(lua: LuaMachine, request: Request): string | undefined {
  const key = untilZero(lua.text(-2)).toLowerCase();
  if (key === "function_name" || key === "description") {
    if (!lua.isText(-1)) return `${key} argument given to ${NAME} must be a string`;
    request[key === "description" ? key : "name"] = lua.text(-1);
  } else if (key === "callback") {
    if (lua.type(-1) !== TYPE.function) return `callback argument given to ${NAME} must be a function`;
    lua.api.lua_pushvalue(lua.state, -1);
    lua.api.lua_replace(lua.state, CALLBACK);
  } else if (key === "flags") return readFlags(lua, request);
  else return `unknown argument given to ${NAME}`;
  return undefined;
}

function readFlags(lua: LuaMachine, request: Request): string | undefined {
  if (lua.type(-1) !== TYPE.table) return `flags argument to ${NAME} must be a table representing function flags`;
  const given = new Set<string>();
  for (let i = 1; ; i++, lua.pop()) {
    lua.api.lua_rawgeti(lua.state, -1, i);
    if (lua.type(-1) === TYPE.nil) break;
    const word = lua.isText(-1) ? lua.text(-1).toLowerCase() : "";
    if (!isScriptFlag(word)) return "unknown flag given";
    given.add(word);
  }
  lua.pop();
  request.flags = SCRIPT_FLAGS.filter((flag) => given.has(flag));
  return undefined;
}
