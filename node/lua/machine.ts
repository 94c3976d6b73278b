/**
 * A LuaMachine is one instance of the interpreter, with its own memory and one Lua state.
 * A *host function* is a JavaScript function that Lua can call. The *supervisor* enforces the limits on time and memory.
 *
 * Invariants
 * 1. Lua can access only its own memory and the host functions that it was given.
 * 2. A host function never calls Lua code. So a script can be paused whenever no host function is running.
 * 3. LuaError is the only JavaScript exception that Lua can catch. Any other exception from a host function makes the running Lua
 *    thread unusable. An exception from the supervisor makes the whole machine unusable, because it can interrupt Lua in the
 *    middle of changing its state.
 */

import { copyRange } from "../base/bytes/bytes.ts";
import { webAssembly } from "../base/wasm/web-assembly.ts";
import {
  BYTES_A_FUEL_SHIFT,
  INITIAL_BYTES,
  interpreterModule,
  MARKS_OFFSET,
  PAGE_BYTES,
  RAISE,
  RAISE_FOR_ARGUMENT,
  READ_ONLY,
} from "./interpreter-module.ts";
import { FIRST_UPVALUE, type LuaApi, TYPE } from "./lua-api.ts";

/** The interpreter runs this many loop iterations before it asks `wantsPause` again. That takes a fraction of a millisecond. */
const FUEL = 50_000;
/** Just under V8's maximum string length. */
const MAX_TEXT_LENGTH = 2 ** 29 - 32;
const SCRATCH_BYTES = 16 * 1024;
/**
 * The WebAssembly heap grows by at least this factor.
 * Growing should be rare, because all views of the memory must then be recreated.
 */
const GROWTH = 1.25;
/** The memory must stay below 2 GiB, because this code handles addresses as signed 32-bit integers. */
const MAX_BYTES = 2 ** 31 - PAGE_BYTES;

/**
 * A JavaScript function that Lua can call.
 * Returns the number of results that it pushed, or a code such as RAISE (interpreter-module.ts).
 */
export type HostFunction = (lua: LuaMachine) => number;

/** An error that Lua can catch. It does not extend Error, because capturing a stack trace takes longer than most scripts run. */
export class LuaError {
  readonly message: string;
  /** For a "bad argument" error, the number of that argument. */
  readonly argument: number | undefined;

  constructor(message: string, argument?: number) {
    this.message = message;
    this.argument = argument;
  }
}

/** Enforces a running script's limits on time and memory. Its methods abort the script by throwing. */
export interface Supervisor {
  /** Polled while Lua runs. Returns true to pause the script, which is allowed only under `callPausable`. */
  wantsPause(): boolean;
  /**
   * Called if `wantsPause` has returned true while Lua is inside a JavaScript function.
   * The pause is delayed until that function returns.
   */
  notePauseIsLate?(): void;
  /** Resolves when a paused script is to go on. */
  pause(): Promise<void>;
  /** Called before the script's memory grows by `moreBytes`, to `totalBytes`. Throws if that is not allowed. */
  requireMemory(totalBytes: number, moreBytes: number): void;
}

export class LuaMachine {
  readonly api: LuaApi;
  /** The Lua thread (`lua_State`) whose stack the methods work on. */
  state: number;
  /** A view of the WebAssembly memory. Do not keep it across a call that allocates, because growing the memory replaces the view. */
  heap: Buffer;
  /** The length of the string from the last call of `pointerTo`. */
  length = 0;
  supervisor: Supervisor;
  isBroken = false;
  readonly #functions: HostFunction[] = [];
  readonly #hostAddress: number;
  readonly #scratch: number;
  readonly #lengthAt: number;
  readonly #stackPointer: number;
  #words: Int32Array;
  #isInHost = false;
  #isPauseDue = false;
  #spentBytes = 0;

  constructor(supervisor: Supervisor) {
    this.supervisor = supervisor;
    const api = new webAssembly.Instance(interpreterModule(), this.#imports()).exports as LuaApi;
    this.api = api;
    this.heap = Buffer.from(api.memory.buffer);
    this.#words = new Int32Array(api.memory.buffer);
    api.fuel.value = FUEL;
    api.emscripten_stack_init();
    api.__wasm_call_ctors();
    this.#stackPointer = api.stackSave();
    this.#hostAddress = this.addressOf(api.hostFunction);
    this.#scratch = api.malloc(SCRATCH_BYTES);
    this.#lengthAt = api.malloc(4);
    this.state = api.luaL_newstate();
  }

  /** How much the machine's memory has grown beyond INITIAL_BYTES. It never shrinks. */
  get grownBytes(): number {
    return this.heap.length - INITIAL_BYTES;
  }

  get top(): number {
    return this.api.lua_gettop(this.state);
  }

  /**
   * Calls a Lua function with `lua_pcall`, and returns the status.
   * The caller must have pushed the function and then its arguments.
   * The error handler must be at stack index 1.
   */
  call(argumentCount: number): number {
    const { state } = this;
    const status = this.api.lua_pcall(state, argumentCount, 1, 1);
    this.state = state;
    return status;
  }

  async callPausable(argumentCount: number): Promise<number> {
    const { state } = this;
    const status = await webAssembly.promising(this.api.lua_pcall)(state, argumentCount, 1, 1);
    this.state = state;
    return status;
  }

  /** Cleans up after a JavaScript exception has unwound through Lua. The Lua thread that was running must not be used again. */
  recover(thrown: unknown): void {
    if (!this.#isInHost || thrown instanceof RangeError || thrown instanceof webAssembly.RuntimeError)
      this.isBroken = true;
    this.#isInHost = false;
    this.api.stackRestore(this.#stackPointer);
  }

  /**
   * Returns a C function pointer for a function that the WebAssembly module exports,
   * by adding it to the table for indirect calls.
   */
  addressOf(exported: unknown): number {
    return this.api.__indirect_function_table.grow(1, exported);
  }

  /** Returns a host function's id, and assigns one on first use. */
  register(run: HostFunction): number {
    const known = this.#functions.indexOf(run);
    return known >= 0 ? known : this.#functions.push(run) - 1;
  }

  /**
   * Pushes a JavaScript function as a Lua closure. The top `upvalueCount` stack values are popped, and become its upvalues.
   * They start at SECOND_UPVALUE, because the first upvalue holds the function's id.
   */
  pushFunction(run: HostFunction, upvalueCount = 0): void {
    this.pushNumber(this.register(run));
    this.api.lua_insert(this.state, -1 - upvalueCount);
    this.api.lua_pushcclosure(this.state, this.#hostAddress, 1 + upvalueCount);
  }

  /** Sets fields of the table on top of the stack. */
  setFields(fields: Readonly<Record<string, HostFunction | string | number>>): void {
    for (const [name, value] of Object.entries(fields)) {
      if (typeof value === "function") this.pushFunction(value);
      else if (typeof value === "string") this.pushText(value);
      else this.pushNumber(value);
      this.setField(-2, name);
    }
  }

  /** Pushes a field of a table, without metamethods. Returns the field's type. */
  getField(index: number, name: string): number {
    this.pushText(name);
    this.api.lua_rawget(this.state, shifted(index));
    return this.type(-1);
  }

  /** Pops a value into a field of a table, without metamethods. */
  setField(index: number, name: string): void {
    this.pushText(name);
    this.api.lua_insert(this.state, -2);
    this.api.lua_rawset(this.state, shifted(index));
  }

  isReadOnly(index: number): boolean {
    return ((this.heap[this.api.lua_topointer(this.state, index) + MARKS_OFFSET] as number) & READ_ONLY) !== 0;
  }

  setReadOnly(index: number, isReadOnly: boolean): void {
    const at = this.api.lua_topointer(this.state, index) + MARKS_OFFSET;
    this.heap[at] = ((this.heap[at] as number) & ~READ_ONLY) | (isReadOnly ? READ_ONLY : 0);
  }

  type(index: number): number {
    return this.api.lua_type(this.state, index);
  }

  /** Returns whether the value is a string or a number. Lua converts numbers to strings implicitly. */
  isText(index: number): boolean {
    const type = this.type(index);
    return type === TYPE.string || type === TYPE.number;
  }

  number(index: number): number {
    return this.api.lua_tonumber(this.state, index);
  }

  /**
   * Returns the offset in `heap` of the string at stack position `index`, and stores its size in `this.length`.
   * A number is first converted to a string in place. Returns 0 if the value is neither a string nor a number.
   */
  pointerTo(index: number): number {
    const pointer = this.api.lua_tolstring(this.state, index, this.#lengthAt);
    this.length = this.#words[this.#lengthAt >> 2] as number;
    this.spend(this.length);
    return pointer;
  }

  /** Returns the string at `index` as latin1, with one character for each byte. */
  text(index: number, maxLength = MAX_TEXT_LENGTH): string {
    const pointer = this.pointerTo(index);
    const length = Math.min(this.length, maxLength);
    if (length > SCRATCH_BYTES) this.supervisor.requireMemory(length, length);
    if (length === MAX_TEXT_LENGTH) throw new RangeError("string too long");
    return this.heap.toString("latin1", pointer, pointer + length);
  }

  pop(count = 1): void {
    this.api.lua_settop(this.state, -1 - count);
  }

  /** Makes room for `count` more values on the stack. Returns false if the stack cannot grow. */
  hasRoom(count: number): boolean {
    return this.api.lua_checkstack(this.state, count) !== 0;
  }

  /** Pops a key, and pushes the table's next key and value. Returns false at the end of the table. */
  next(index: number): boolean {
    return this.api.lua_next(this.state, index) !== 0;
  }

  pushNil(): void {
    this.api.lua_pushnil(this.state);
  }

  pushBoolean(value: boolean): void {
    this.api.lua_pushboolean(this.state, value ? 1 : 0);
  }

  pushNumber(value: number): void {
    this.api.lua_pushnumber(this.state, value);
  }

  pushTable(arrayCount = 0, fieldCount = 0): void {
    this.api.lua_createtable(this.state, arrayCount, fieldCount);
  }

  /** Pushes a range of `buf` as a Lua string. `buf` must not be a view of `heap`, which this call can invalidate. */
  pushBytes(buf: Buffer, start: number, end: number): void {
    const at = this.#reserve(end - start);
    copyRange(buf, start, end, this.heap, at);
    this.#pushReserved(at, end - start);
  }

  /** Pushes a string with one byte for each character. */
  pushText(text: string): void {
    const { length } = text;
    const at = this.#reserve(length);
    const { heap } = this;
    if (length > 32) heap.write(text, at, "latin1");
    else for (let i = 0; i < length; i++) heap[at + i] = text.charCodeAt(i);
    this.#pushReserved(at, length);
  }

  /**
   * Accounts for work that JavaScript does for a script, so that the script's time limit is checked during that work too.
   * @param sizeBytes the cost, as the number of bytes that could be copied in the same time.
   */
  spend(sizeBytes: number): void {
    this.#spentBytes += sizeBytes;
    if (this.#spentBytes >> BYTES_A_FUEL_SHIFT < FUEL) return;
    this.#spentBytes = 0;
    this.#refuel();
  }

  /**
   * Makes the interpreter call `supervisor.wantsPause` at its next loop iteration,
   * by setting the remaining iteration budget to 0.
   */
  askSoon(): void {
    this.api.fuel.value = 0;
  }

  /**
   * Runs `work` with pausing disabled, as it is inside a host function.
   * Lua cannot be suspended while JavaScript is calling its API.
   */
  asHost<Result>(work: () => Result): Result {
    this.#isInHost = true;
    const result = work();
    this.#isInHost = false;
    return result;
  }

  #reserve(sizeBytes: number): number {
    return sizeBytes <= SCRATCH_BYTES ? this.#scratch : this.api.malloc(sizeBytes);
  }

  #pushReserved(at: number, sizeBytes: number): void {
    this.api.lua_pushlstring(this.state, at, sizeBytes);
    if (at !== this.#scratch) this.api.free(at);
  }

  #imports(): object {
    const imports: Record<string, Record<string, unknown>> = {};
    for (const { module, name } of webAssembly.Module.imports(interpreterModule())) {
      imports[module] ??= {};
      imports[module][name] = () => {
        throw new webAssembly.RuntimeError(`the interpreter called ${name}`);
      };
    }
    const noEnvironment = () => 0;
    Object.assign(imports.wasi_snapshot_preview1 ?? {}, {
      environ_sizes_get: noEnvironment,
      environ_get: noEnvironment,
    });
    Object.assign(imports.env ?? {}, { emscripten_resize_heap: (sizeBytes: number) => this.#grow(sizeBytes >>> 0) });
    imports.host = {
      call: (state: number) => this.#callHost(state),
      refuel: () => this.#refuel(),
      pause: new webAssembly.Suspending(() => this.supervisor.pause()),
      refuseWrite: (state: number) => {
        this.state = state;
        this.asHost(() => this.#pushMessage("Attempt to modify a readonly table", 0));
      },
    };
    return imports;
  }

  #callHost(state: number): number {
    this.state = state;
    this.#isInHost = true;
    let answer: number;
    try {
      answer = (this.#functions[this.number(FIRST_UPVALUE)] as HostFunction)(this);
    } catch (thrown) {
      if (!(thrown instanceof LuaError)) throw thrown;
      answer = this.#raise(thrown);
    }
    this.#isInHost = false;
    if (this.#isPauseDue) this.askSoon();
    return answer;
  }

  #raise({ message, argument }: LuaError): number {
    this.api.lua_settop(this.state, 0);
    if (argument !== undefined) this.pushText(message);
    else this.#pushMessage(message, 1);
    return argument === undefined ? RAISE : RAISE_FOR_ARGUMENT - argument;
  }

  /** Pushes `message`, prefixed with the source position of the function at `level` of the call stack. */
  #pushMessage(message: string, level: number): void {
    this.api.luaL_where(this.state, level);
    this.pushText(message);
    this.api.lua_concat(this.state, 2);
  }

  /**
   * Called when the script has used up its budget of loop iterations (FUEL).
   * Resets the budget, and asks the supervisor whether to pause. Returns 1 if the script must pause now.
   */
  #refuel(): number {
    this.api.fuel.value = FUEL;
    this.isBroken = true;
    const wantsPause = this.supervisor.wantsPause();
    this.#isPauseDue = wantsPause && this.#isInHost;
    if (this.#isPauseDue) this.supervisor.notePauseIsLate?.();
    this.isBroken = false;
    return wantsPause && !this.#isInHost ? 1 : 0;
  }

  #grow(neededBytes: number): number {
    const { length } = this.heap;
    const wantedBytes = Math.max(neededBytes, INITIAL_BYTES + GROWTH * this.grownBytes);
    const pageCount = Math.ceil((Math.min(wantedBytes, MAX_BYTES) - length) / PAGE_BYTES);
    this.isBroken = true;
    this.supervisor.requireMemory(neededBytes - INITIAL_BYTES, pageCount * PAGE_BYTES);
    if (neededBytes > MAX_BYTES) throw new RangeError("not enough memory");
    this.api.memory.grow(pageCount);
    this.isBroken = false;
    this.heap = Buffer.from(this.api.memory.buffer);
    this.#words = new Int32Array(this.api.memory.buffer);
    return 1;
  }
}

/** Adjusts a negative stack index after one value was pushed. Positive indexes and pseudo-indexes are unchanged. */
function shifted(index: number): number {
  return index < 0 && index > -10_000 ? index - 1 : index;
}
