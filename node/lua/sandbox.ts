/**
 * A Lua interpreter with Redis's libraries. It runs the scripts or the functions of one table, one at a time.
 * All globals are read-only, and reading an undefined global is an error.
 *
 * Scripts run on a separate Lua thread (a coroutine), the worker. If a command aborts the script by throwing, only the worker is
 * replaced, so restarting the script is cheap.
 * Other failures, such as a timeout inside Lua code, set `isBroken`. The owner must then create a new sandbox.
 */

import type { Argv } from "../base/argv.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import { UNMEASURED_MEMORY } from "../resp/working-memory.ts";
import { lineAt, MAX_LINE_BYTES, typeNameAt } from "./arguments.ts";
import { BIT_LIBRARY } from "./bit.ts";
import { pushCjson } from "./cjson.ts";
import { CMSGPACK_LIBRARY } from "./cmsgpack.ts";
import { COUNT_KIB, DEBUG_RECORD, GLOBALS, REGISTRY, TYPE } from "./lua-api.ts";
import { type HostFunction, LuaError, LuaMachine } from "./machine.ts";
import { OS_LIBRARY } from "./os.ts";
import { LuaRandom } from "./random.ts";
import { EVAL_FIELDS, RedisLibrary, type ScriptWorld } from "./redis-library.ts";
import { type RegisteredFunctions, registerFunction } from "./registration.ts";
import { ReplyFromLua } from "./reply-from-lua.ts";
import { trimLineEnds } from "./reply-to-lua.ts";
import { intercept, openStandardLibraries, PRELUDE, spoilCompiledChunk } from "./standard-library.ts";
import { STRUCT_LIBRARY } from "./struct.ts";

export type ScriptKind = "eval" | "function";

/** One run of a compiled script or of a registered function. */
export interface Invocation {
  readonly reference: number;
  /** The SHA-1 or the function's name, for errors. */
  readonly name: string;
  /** The EVAL or FCALL command. Its keys begin at index 3, and the script's other arguments follow them. */
  readonly argv: Argv;
  readonly keyCount: number;
  readonly seed: number;
}

const FIRST_KEY = 3;
const PRELUDE_NAME = "=prelude";
/** The index of the called function, and later of its result, on the worker thread's stack. Index 1 holds the error handler. */
const RESULT = 2;
/**
 * Fixed positions on the stack of Lua's main thread. Only a sandbox for functions uses the last three.
 * - WORKER: the Lua thread that runs scripts.
 * - FUNCTION_GLOBALS: the globals table that functions see.
 * - FUNCTION_METATABLE: the metatable of that table.
 * - LOAD_GLOBALS: the globals that are visible while a library loads.
 */
const [WORKER, FUNCTION_GLOBALS, FUNCTION_METATABLE, LOAD_GLOBALS] = [1, 2, 3, 4];

/** The placeholder ScriptWorld while no script runs. It lets the last script's world be garbage-collected. */
const NO_WORLD: ScriptWorld = {
  memory: UNMEASURED_MEMORY,
  wantsPause: () => false,
  pause: () => Promise.resolve(),
  requireMemory: () => {},
  call: (_, reply) => reply.error("ERR redis.call/pcall can only be called inside a script invocation"),
  mayCall: () => false,
  log: () => {},
};

export class Sandbox {
  readonly #kind: ScriptKind;
  readonly #lua = new LuaMachine(NO_WORLD);
  readonly #main = this.#lua.state;
  readonly #redis = new RedisLibrary(NO_WORLD);
  readonly #random = new LuaRandom();
  readonly #debugRecord = this.#lua.api.malloc(DEBUG_RECORD.sizeBytes);
  readonly #debugRequest = this.#constant("Sl");
  readonly #chunkName: number;
  #worker = 0;
  #loading: RegisteredFunctions | undefined;
  /** Where the last error was raised, as `@chunk:line`. */
  #errorPlace: string | undefined;

  constructor(kind: ScriptKind) {
    const lua = this.#lua;
    this.#kind = kind;
    this.#chunkName = this.#constant(kind === "eval" ? "@user_script" : "@user_function");
    lua.pushNil();
    this.#openLibraries();
    if (kind === "function") this.#pushFunctionGlobals();
    this.#startWorker();
  }

  get isBroken(): boolean {
    return this.#lua.isBroken;
  }

  get grownBytes(): number {
    return this.#lua.grownBytes;
  }

  /** The memory of Lua's objects, including garbage. */
  get usedBytes(): number {
    return 1024 * this.#lua.api.lua_gc(this.#main, COUNT_KIB, 0);
  }

  /**
   * Sets the Redis version that scripts see, 7.4 or 7.0.
   * That is a setting of the table, which can change while the sandbox exists.
   */
  useVersion(isRedis74: boolean): void {
    if (this.#redis.isRedis74 === isRedis74) return;
    this.#redis.isRedis74 = isRedis74;
    const lua = this.#lua;
    this.#within(NO_WORLD, () => {
      for (const globals of this.#kind === "eval" ? [GLOBALS] : [GLOBALS, LOAD_GLOBALS]) {
        lua.api.lua_pushvalue(this.#main, globals);
        lua.api.lua_xmove(this.#main, lua.state, 1);
        lua.getField(lua.top, "redis");
        lua.setReadOnly(-1, false);
        lua.setFields(this.#redis.versionFields());
        lua.setReadOnly(-1, true);
      }
    });
  }

  /** Compiles a script. Returns its reference in Lua's registry, or the syntax error. */
  compile(source: string, world: ScriptWorld): number | string {
    const lua = this.#lua;
    return this.#within(world, () => this.#pushChunk(source) ?? lua.api.luaL_ref(lua.state, REGISTRY));
  }

  /** Runs the code of a library. Returns the functions that it has registered, or the error message. */
  load(source: string, world: ScriptWorld): RegisteredFunctions | string {
    const functions: RegisteredFunctions = new Map();
    const error = this.#within(world, () => this.#beginLoad(source, functions) ?? this.#endLoad(this.#lua.call(0)));
    if (error !== undefined) this.release(functions);
    return error ?? functions;
  }

  /** Like `load`, but `world` may pause the code. Nothing else may use the sandbox until the promise settles. */
  async loadPausable(source: string, world: ScriptWorld): Promise<RegisteredFunctions | string> {
    const lua = this.#lua;
    const functions: RegisteredFunctions = new Map();
    let error: string | undefined;
    this.#enter(world);
    try {
      error = lua.asHost(() => this.#beginLoad(source, functions));
      if (error === undefined) {
        const status = await lua.callPausable(0);
        error = lua.asHost(() => this.#endLoad(status));
      }
    } catch (thrown) {
      lua.isBroken = true;
      throw thrown;
    }
    this.#leave();
    if (error !== undefined) this.release(functions);
    return error ?? functions;
  }

  /** Compiles a library's code and pushes it. Returns the syntax error, if any. */
  #beginLoad(source: string, functions: RegisteredFunctions): string | undefined {
    const lua = this.#lua;
    const syntaxError = this.#pushChunk(source);
    if (syntaxError !== undefined) return `Error compiling function: ${syntaxError}`;
    lua.api.lua_pushvalue(this.#main, FUNCTION_GLOBALS);
    lua.api.lua_xmove(this.#main, lua.state, 1);
    lua.api.lua_setfenv(lua.state, RESULT);
    this.#setLoading(functions);
    return undefined;
  }

  #endLoad(status: number): string | undefined {
    this.#setLoading(undefined);
    return status === 0 ? undefined : `Error registering functions: ${this.#errorText()}`;
  }

  release(functions: RegisteredFunctions): void {
    for (const { reference } of functions.values()) this.#lua.api.luaL_unref(this.#main, REGISTRY, reference);
  }

  /** Runs a script, and writes its result or its error to `reply`. @throws exceptions from `world`, and WebAssembly traps. */
  run(invocation: Invocation, world: ScriptWorld, reply: ReplyWriter): void {
    this.#within(world, () => this.#writeResult(this.#lua.call(this.#pushCall(invocation)), invocation.name, reply));
  }

  /** Like `run`, but `world` may pause the script. Nothing else may use the sandbox until the promise settles. */
  async runPausable(invocation: Invocation, world: ScriptWorld, reply: ReplyWriter): Promise<void> {
    const lua = this.#lua;
    this.#enter(world);
    try {
      const status = await lua.callPausable(lua.asHost(() => this.#pushCall(invocation)));
      lua.asHost(() => this.#writeResult(status, invocation.name, reply));
    } catch (thrown) {
      lua.isBroken = true;
      throw thrown;
    }
    this.#leave();
  }

  #within<Result>(world: ScriptWorld, work: () => Result): Result {
    this.#enter(world);
    try {
      return work();
    } catch (thrown) {
      this.#lua.recover(thrown);
      if (this.#loading !== undefined) this.#lua.isBroken = true;
      this.#enter(NO_WORLD);
      if (!this.isBroken) this.#startWorker();
      throw thrown;
    } finally {
      this.#leave();
    }
  }

  #enter(world: ScriptWorld): void {
    this.#lua.supervisor = world;
    this.#redis.world = world;
    this.#redis.protocol = 2;
    this.#errorPlace = undefined;
  }

  #leave(): void {
    this.#enter(NO_WORLD);
    if (this.isBroken) return;
    const { api } = this.#lua;
    api.lua_settop(this.#worker, RESULT - 1);
    // Reset the worker's globals, because the script may have replaced them with `setfenv`.
    api.lua_pushvalue(this.#main, GLOBALS);
    api.lua_xmove(this.#main, this.#worker, 1);
    api.lua_replace(this.#worker, GLOBALS);
  }

  /** Compiles `source`, and pushes the resulting function. Returns the syntax error if it does not compile. */
  #pushChunk(source: string, name = this.#chunkName): string | undefined {
    const lua = this.#lua;
    lua.pushText(source);
    spoilCompiledChunk(lua, lua.top);
    const status = lua.api.luaL_loadbuffer(lua.state, lua.pointerTo(-1), lua.length, name);
    lua.api.lua_remove(lua.state, -2);
    return status === 0 ? undefined : lua.text(-1);
  }

  /** Pushes the function and its arguments. Returns the number of arguments. */
  #pushCall({ reference, argv, keyCount, seed }: Invocation): number {
    const lua = this.#lua;
    this.#random.reseed(seed);
    lua.api.lua_rawgeti(lua.state, REGISTRY, reference);
    this.#pushArguments(argv, FIRST_KEY, FIRST_KEY + keyCount);
    this.#pushArguments(argv, FIRST_KEY + keyCount, argv.count);
    if (this.#kind === "function") return 2;
    lua.setReadOnly(GLOBALS, false);
    lua.setField(GLOBALS, "ARGV");
    lua.setField(GLOBALS, "KEYS");
    lua.setReadOnly(GLOBALS, true);
    return 0;
  }

  #pushArguments(argv: Argv, first: number, end: number): void {
    const lua = this.#lua;
    lua.pushTable(end - first);
    for (let index = first; index < end; index++) {
      lua.pushBytes(argv.buf, argv.start(index), argv.end(index));
      lua.api.lua_rawseti(lua.state, -2, index - first + 1);
    }
  }

  #writeResult(status: number, name: string, reply: ReplyWriter): void {
    if (status === 0) new ReplyFromLua(this.#lua, reply, this.#redis.protocol).write(RESULT);
    else reply.error(this.#errorText() + (this.#errorPlace ? ` script: ${name}, on ${this.#errorPlace}.` : ""));
  }

  #errorText(): string {
    const lua = this.#lua;
    const type = lua.type(RESULT);
    if (type === TYPE.table) {
      lua.getField(RESULT, "err");
      return lua.isText(-1) ? trimLineEnds(lineAt(lua, -1)) : "ERR unknown error";
    }
    if (type === TYPE.boolean) return `ERR ${lua.api.lua_toboolean(lua.state, RESULT) !== 0}`;
    return `ERR ${lua.isText(RESULT) ? lineAt(lua, RESULT) : typeNameAt(lua, RESULT)}`;
  }

  /** The handler for errors that no `pcall` catches. It records the innermost source position in the user's code. */
  readonly #noteErrorPlace: HostFunction = (lua) => {
    const record = this.#debugRecord;
    for (let level = 1; this.#errorPlace === undefined && lua.api.lua_getstack(lua.state, level, record); level++) {
      lua.api.lua_getinfo(lua.state, this.#debugRequest, record);
      const start = lua.heap.readUInt32LE(record + DEBUG_RECORD.source);
      const source = lua.heap.toString("latin1", start, Math.min(start + MAX_LINE_BYTES, lua.heap.indexOf(0, start)));
      const line = lua.heap.readInt32LE(record + DEBUG_RECORD.line);
      if (line >= 0 && source !== PRELUDE_NAME) this.#errorPlace = `${source}:${line}`;
    }
    return 1;
  };

  #startWorker(): void {
    const lua = this.#lua;
    this.#worker = lua.api.lua_newthread(this.#main);
    lua.api.lua_replace(this.#main, WORKER);
    lua.state = this.#worker;
    lua.pushFunction(this.#noteErrorPlace);
  }

  #openLibraries(): void {
    const lua = this.#lua;
    openStandardLibraries(lua);
    intercept(lua, ["coroutine", "running"], () => {
      if (lua.state !== this.#worker) return undefined;
      lua.pushNil();
      return 1;
    });
    const redis = { ...this.#redis.fields(), ...(this.#kind === "eval" ? EVAL_FIELDS : {}) };
    const libraries = { redis, os: OS_LIBRARY, bit: BIT_LIBRARY, struct: STRUCT_LIBRARY, cmsgpack: CMSGPACK_LIBRARY };
    for (const [name, fields] of Object.entries(libraries)) {
      lua.pushTable();
      lua.setFields(fields);
      lua.setField(GLOBALS, name);
    }
    aliasAsServer(lua, GLOBALS);
    pushCjson(lua);
    lua.setField(GLOBALS, "cjson");
    lua.getField(GLOBALS, "math");
    lua.setFields(this.#random.library);
    this.#pushChunk(PRELUDE, this.#constant(PRELUDE_NAME));
    lua.api.lua_pcall(lua.state, 0, 0, 0);
    lua.api.lua_pushvalue(lua.state, GLOBALS);
    refuseMissingFields(lua);
    freeze(lua);
    lua.pushText("");
    lua.api.lua_getmetatable(lua.state, -1);
    freeze(lua);
    lua.api.lua_settop(lua.state, WORKER);
  }

  /**
   * Creates the globals table of function libraries.
   * A library must see other globals while it loads than its functions see later.
   * But a Lua function keeps the globals table with which it was created.
   * So this table is an empty proxy whose `__index` is switched: to LOAD_GLOBALS during a load, and to GLOBALS otherwise.
   */
  #pushFunctionGlobals(): void {
    const lua = this.#lua;
    lua.pushTable();
    lua.pushTable();
    lua.api.lua_pushvalue(lua.state, FUNCTION_METATABLE);
    lua.api.lua_setmetatable(lua.state, FUNCTION_GLOBALS);
    lua.setReadOnly(FUNCTION_GLOBALS, true);
    lua.pushTable();
    lua.pushTable();
    lua.setFields({ ...this.#redis.commonFields(), register_function: () => registerFunction(lua, this.#loading) });
    refuseMissingFields(lua);
    lua.setField(LOAD_GLOBALS, "redis");
    aliasAsServer(lua, LOAD_GLOBALS);
    refuseMissingFields(lua);
    freeze(lua);
  }

  #setLoading(functions: RegisteredFunctions | undefined): void {
    const lua = this.#lua;
    this.#loading = functions;
    lua.state = this.#main;
    lua.setReadOnly(FUNCTION_METATABLE, false);
    lua.api.lua_pushvalue(lua.state, functions === undefined ? GLOBALS : LOAD_GLOBALS);
    lua.setField(FUNCTION_METATABLE, "__index");
    lua.setReadOnly(FUNCTION_METATABLE, true);
    lua.state = this.#worker;
  }

  /** Allocates a C string that is never freed, and returns its address. */
  #constant(text: string): number {
    const pointer = this.#lua.api.malloc(text.length + 1);
    this.#lua.heap.write(`${text}\0`, pointer, "latin1");
    return pointer;
  }
}

/** Adds the global `server`, which is Valkey's name for `redis`. */
function aliasAsServer(lua: LuaMachine, globals: number): void {
  lua.getField(globals, "redis");
  lua.setField(globals, "server");
}

function refuseMissingField(lua: LuaMachine): number {
  if (!lua.isText(2)) throw new LuaError("Second argument to luaProtectedTableError must be a string or number");
  throw new LuaError(`Script attempted to access nonexistent global variable '${lineAt(lua, 2)}'`);
}

/** Makes it an error to read a missing field of the table on top of the stack. */
function refuseMissingFields(lua: LuaMachine): void {
  lua.pushTable();
  lua.setFields({ __index: refuseMissingField });
  lua.api.lua_setmetatable(lua.state, -2);
}

/** Makes the table on top of the stack read-only, with all tables that can be reached from it. */
function freeze(lua: LuaMachine): void {
  if (lua.type(-1) !== TYPE.table || lua.isReadOnly(-1)) return;
  lua.setReadOnly(-1, true);
  lua.hasRoom(3);
  for (lua.pushNil(); lua.next(-2); lua.pop()) freeze(lua);
  if (lua.api.lua_getmetatable(lua.state, -1) === 0) return;
  freeze(lua);
  lua.pop();
}
