/**
 * One instance of the interpreter: a memory of its own with one Lua state in it, and the way from Lua to functions here.
 *
 * Invariants
 * 1. Lua reaches nothing but its own memory and the host functions that it was given.
 * 2. No Lua code runs above a host function, so a script can be paused whenever none is running.
 * 3. What a host function or the supervisor throws, other than a LuaError, cannot be caught in Lua. If a host function
 *    threw it, only the running thread is lost. Otherwise the state may be half changed, and the machine is broken.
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

/** Rounds of loops between two questions to the supervisor: a fraction of a millisecond. */
const FUEL = 50_000;
/** V8 has no longer strings. */
const MAX_TEXT_LENGTH = 2 ** 29 - 32;
const SCRATCH_BYTES = 16 * 1024;
/** Memory grows by at least this share, since each growth costs new views of it. */
const GROWTH = 1.25;
/** Addresses are signed numbers of 32 bits here. */
const MAX_BYTES = 2 ** 31 - PAGE_BYTES;

/** Gives the count of the results that it has pushed, or one of the answers of interpreter-module.ts. */
export type HostFunction = (lua: LuaMachine) => number;

/** An error that Lua can catch. It is no Error, because a stack trace would cost more than most scripts. */
export class LuaError {
  readonly message: string;
  /** The number of the argument that is wrong, if it is about one. */
  readonly argument: number | undefined;

  constructor(message: string, argument?: number) {
    this.message = message;
    this.argument = argument;
  }
}

/** Says how long a machine may run and how much it may take. It ends a script by throwing. */
export interface Supervisor {
  /** Asked while Lua runs. True: pause, which is allowed only under `callPausable`. */
  wantsPause(): boolean;
  /** A pause was wanted while a host function runs, which must end first. */
  notePauseIsLate?(): void;
  /** Resolves when a paused script is to go on. */
  pause(): Promise<void>;
  /** Throws unless the script may have `totalBytes`, of which `moreBytes` are new. */
  requireMemory(totalBytes: number, moreBytes: number): void;
}

export class LuaMachine {
  readonly api: LuaApi;
  /** The thread whose stack the methods work on. */
  state: number;
  /** A view of the memory. Every call that allocates may replace it. */
  heap: Buffer;
  /** The length of the string that `pointerTo` gave last. */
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

  /** What it has taken beyond an empty machine. Memory never shrinks. */
  get grownBytes(): number {
    return this.heap.length - INITIAL_BYTES;
  }

  get top(): number {
    return this.api.lua_gettop(this.state);
  }

  /** Calls the function that lies below its arguments, with the error handler at index 1. Gives Lua's status. */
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

  /** Something was thrown through Lua. The thread that ran must not be used again. */
  recover(thrown: unknown): void {
    if (!this.#isInHost || thrown instanceof RangeError || thrown instanceof webAssembly.RuntimeError)
      this.isBroken = true;
    this.#isInHost = false;
    this.api.stackRestore(this.#stackPointer);
  }

  /** The address by which C knows an exported function. */
  addressOf(exported: unknown): number {
    return this.api.__indirect_function_table.grow(1, exported);
  }

  /** The number by which `pushFunction` knows a host function. */
  register(run: HostFunction): number {
    const known = this.#functions.indexOf(run);
    return known >= 0 ? known : this.#functions.push(run) - 1;
  }

  /** @param upvalueCount values on the stack that the function finds from SECOND_UPVALUE on. */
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

  /** Pushes a field of a table, without metamethods. Gives its type. */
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

  /** Whether the value is a string, or a number, which Lua takes for one. */
  isText(index: number): boolean {
    const type = this.type(index);
    return type === TYPE.string || type === TYPE.number;
  }

  number(index: number): number {
    return this.api.lua_tonumber(this.state, index);
  }

  /** Where the bytes of a string lie in `heap`, or 0 for another value. It sets `length`. A number becomes a string. */
  pointerTo(index: number): number {
    const pointer = this.api.lua_tolstring(this.state, index, this.#lengthAt);
    this.length = this.#words[this.#lengthAt >> 2] as number;
    this.spend(this.length);
    return pointer;
  }

  /** A string with one character for each byte. */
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

  /** Whether the stack can take so many more values. */
  hasRoom(count: number): boolean {
    return this.api.lua_checkstack(this.state, count) !== 0;
  }

  /** Pushes the next key and value of a table in place of the key on top. False at the end. */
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

  /** Pushes a string of bytes that lie outside the machine. */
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

  /** Counts work outside the machine, in bytes that could be copied meanwhile, and asks the supervisor now and then. */
  spend(sizeBytes: number): void {
    this.#spentBytes += sizeBytes;
    if (this.#spentBytes >> BYTES_A_FUEL_SHIFT < FUEL) return;
    this.#spentBytes = 0;
    this.#refuel();
  }

  /** Makes the next round of any loop ask the supervisor. */
  askSoon(): void {
    this.api.fuel.value = 0;
  }

  /** Runs work of the host on the stack. A script is not paused in it. */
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

  /** Pushes a message behind the place of the function at a level of the call stack. */
  #pushMessage(message: string, level: number): void {
    this.api.luaL_where(this.state, level);
    this.pushText(message);
    this.api.lua_concat(this.state, 2);
  }

  /** Answers 1 where the script is to be suspended. */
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

/** An index that counts from the top, once one more value lies there. Lua's pseudo-indexes stay as they are. */
function shifted(index: number): number {
  return index < 0 && index > -10_000 ? index - 1 : index;
}
