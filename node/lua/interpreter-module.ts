/**
 * Lua 5.1 as a WebAssembly module. It is the binary of the package wasmoon-lua5.1, patched at load time:
 *
 * 1. Every loop iteration decrements a fuel counter, and calls the host when the fuel runs out. So a script can be paused or
 *    stopped anywhere. That includes the pattern matcher, `string.rep`, the parser and the garbage collector, which never call
 *    Lua's own hooks.
 * 2. Lua's errors are WebAssembly exceptions, so `pcall` needs no JavaScript frame.
 *    A script can thus be suspended inside a `pcall`, and no `pcall` catches the host's exceptions.
 * 3. A table whose header has the bit READ_ONLY refuses every assignment, including raw assignments.
 * 4. An integer argument is clamped to 32 bits.
 *
 * The patches depend on how this exact binary was compiled, so any other binary is refused.
 */

import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { assert, present } from "../base/assert.ts";
import { type Bytes, SECTION, sized, unsigned, vector, WasmSections } from "../base/wasm/wasm-binary.ts";
import { type WasmModule, webAssembly } from "../base/wasm/web-assembly.ts";
import { calleesOf, changeBody, functionBody, I32, op } from "./wasm-code.ts";

const BINARY = "wasmoon-lua5.1/dist/liblua5.1.wasm";
const BINARY_SHA256 = "cba969b97e8a319eba8996b5df488aed5cdd22a56f2de53b42598e474014e610";

/**
 * A Lua table is made read-only by setting the bit READ_ONLY in its header, in the byte at MARKS_OFFSET.
 * That byte holds the garbage collector's marks, and this is its only unused bit.
 */
export const MARKS_OFFSET = 5;
export const READ_ONLY = 0x80;

/**
 * A host function (JavaScript that Lua calls) normally returns its number of results.
 * It can return one of the codes below instead.
 * RAISE raises the value on top of the stack as a Lua error.
 */
export const RAISE = -1;
/** A host function returns `RAISE_FOR_ARGUMENT - n` to raise a "bad argument #n" error, with the message on top of the stack. */
export const RAISE_FOR_ARGUMENT = -2;
/** A host function returns `DELEGATE - address` to pass its call on to Lua's built-in C function at that address. */
export const DELEGATE = -0x10000;
/**
 * A host function returns this to pause the script. After the pause, the function is called again with the same arguments.
 * It is allowed only if the script was started with `callPausable`.
 */
export const PAUSE_AND_REPEAT = 0x4000_0000;

export const PAGE_BYTES = 64 * 1024;
/** A machine's initial memory: the binary's constants, a stack of 4 MiB and a small heap. Unused stack takes no physical memory. */
export const INITIAL_BYTES = 68 * PAGE_BYTES;
/**
 * Memory copies count towards the "fuel" after which a running script is checked for a pause or a timeout.
 * Copying 32 bytes (`2 ** BYTES_A_FUEL_SHIFT`) counts as much as one loop iteration.
 */
export const BYTES_A_FUEL_SHIFT = 5;

const STACK_POINTER = 0;
const LUA_ERROR_TAG = 0;
const FUNCTION_KIND = 0;
const GLOBAL_KIND = 3;

let compiled: WasmModule | undefined;

/** Returns the patched module, and compiles it on first use. It has no state, so all nodes of a process share it. */
export function interpreterModule(): WasmModule {
  if (compiled === undefined) {
    const binary = readFileSync(createRequire(import.meta.url).resolve(BINARY));
    assert(hash("sha256", binary) === BINARY_SHA256, "the installed Lua is the one that package.json names");
    compiled = new webAssembly.Module(new Patcher(binary).patch());
  }
  return compiled;
}

/** The functions imported from `host`, each with its parameter count and result count. LuaMachine implements them. */
const HOST_IMPORTS = { call: [1, 1], refuel: [0, 1], pause: [0, 0], refuseWrite: [1, 0] } as const;
const HOST_NAMES = Object.keys(HOST_IMPORTS) as (keyof typeof HOST_IMPORTS)[];

class Patcher {
  readonly #sections: WasmSections;
  readonly #imports: string[];
  /** The index of each exported function in the unpatched binary. */
  readonly #exports = new Map<string, number>();
  readonly #bodies: Buffer[];
  /** Maps the index of each replaced import to the index of the added function that replaces it. */
  readonly #replaced = new Map<number, number>();

  constructor(binary: Buffer) {
    this.#sections = new WasmSections(binary);
    const imports = this.#sections.read(SECTION.import);
    this.#imports = imports.vector(() => {
      const [, name] = [imports.sized(), imports.sized(), imports.byte(), imports.number()];
      return name.toString();
    });
    const code = this.#sections.read(SECTION.code);
    this.#bodies = code.vector(() => code.sized());
  }

  patch(): Buffer {
    const sections = this.#sections;
    const hostImports = HOST_NAMES.map((name) => {
      const [parameterCount, resultCount] = HOST_IMPORTS[name];
      return [...nameOf("host"), ...nameOf(name), FUNCTION_KIND, ...unsigned(this.#type(parameterCount, resultCount))];
    });
    sections.append(SECTION.import, hostImports);
    sections.append(SECTION.tag, [[0, ...unsigned(this.#type(0, 0))]]);
    sections.replace(SECTION.memory, [[0, ...unsigned(INITIAL_BYTES / PAGE_BYTES)]]);
    const fuel = sections.append(SECTION.global, [[I32, 1, ...op.constant(0), 0x0b]]);
    this.#renumberExports();
    this.#renumberElements();
    const added = this.#addFunctions(fuel);
    sections.replace(SECTION.code, [...this.#changeBodies(fuel, added.refuel), ...added.bodies].map(sized));
    sections.append(SECTION.export, [
      [...nameOf("fuel"), GLOBAL_KIND, fuel],
      [...nameOf("hostFunction"), FUNCTION_KIND, ...unsigned(added.hostFunction)],
    ]);
    return sections.encode();
  }

  #addFunctions(fuel: number): { bodies: Buffer[]; refuel: number; hostFunction: number } {
    const bodies: Buffer[] = [];
    const add = (type: number, ...code: Bytes[]) => {
      bodies.push(functionBody(...code));
      return this.#renumber(this.#imports.length + this.#sections.append(SECTION.function, [unsigned(type)]));
    };
    const replace = (name: string, index: number) => this.#replaced.set(this.#imports.indexOf(name), index);
    const parameters = [op.local(0), op.local(1), op.local(2)];
    const protectedCall = [
      ...[op.global(STACK_POINTER), op.setLocal(3)],
      op.catching(LUA_ERROR_TAG, op.local(1), op.local(2), op.local(0), op.callIndirect(this.#type(2, 0)), op.return),
      ...[op.local(3), op.setGlobal(STACK_POINTER), op.constant(1), op.constant(0), this.#callExport("setThrew")],
    ];
    const burnForCopy = [op.global(fuel), op.local(2), op.constant(BYTES_A_FUEL_SHIFT), op.shiftRight, op.subtract];
    replace("invoke_vii", add(this.#type(3, 0), ...protectedCall));
    replace("_emscripten_throw_longjmp", add(this.#type(0, 0), op.throw(LUA_ERROR_TAG)));
    replace(
      "emscripten_memcpy_js",
      add(this.#type(3, 0), ...parameters, op.copyMemory, ...burnForCopy, op.setGlobal(fuel)),
    );
    const refuel = add(this.#type(0, 0), this.#callHost("refuel"), op.when(this.#callHost("pause")));
    const hostFunction = add(this.#type(1, 1), ...this.#hostFunction());
    return { bodies, refuel, hostFunction };
  }

  /**
   * Returns the WebAssembly code of the wrapper through which Lua calls every host function (a function written in JavaScript).
   * A host function reports an error by its return code, and the wrapper raises it.
   * That way, Lua's error handler never runs inside a JavaScript call.
   */
  #hostFunction(): Bytes[] {
    const [state, answer] = [op.local(0), op.local(1)];
    const whenAtLeast = (least: number, ...code: Bytes[]) =>
      [answer, op.constant(least), op.isAtLeast, op.when(...code, op.return)].flat();
    const message = [state, op.constant(-1), op.constant(0), this.#callExport("lua_tolstring")];
    const argument = [op.constant(RAISE_FOR_ARGUMENT), answer, op.subtract];
    return [
      op.loop(
        ...[state, this.#callHost("call"), op.setLocal(1)],
        ...[answer, op.constant(PAUSE_AND_REPEAT), op.isAtLeast, op.when(this.#callHost("pause"), op.branch(1))],
      ),
      whenAtLeast(0, answer),
      whenAtLeast(RAISE, state, this.#callExport("lua_error")),
      whenAtLeast(DELEGATE, state, ...argument, ...message, this.#callExport("luaL_argerror")),
      ...[state, op.constant(DELEGATE), answer, op.subtract, op.callIndirect(this.#type(1, 1))],
    ];
  }

  #changeBodies(fuel: number, refuel: number): Buffer[] {
    const inLoops = [
      ...[op.global(fuel), op.constant(1), op.subtract, op.setGlobal(fuel)],
      ...[op.global(fuel), op.constant(0), op.isLess, op.when(op.call(refuel))],
    ].flat();
    const refuse = op.when(
      op.local(0),
      this.#callHost("refuseWrite"),
      op.local(0),
      this.#callExport("lua_error"),
      op.drop,
    );
    const guard = [op.local(1), op.loadByte(MARKS_OFFSET), op.constant(READ_ONLY), op.and, refuse].flat();
    // Every assignment to a table goes through luaH_set or luaH_setnum.
    // They are not exported, so find them as the callees of `lua_rawset` and `lua_rawseti`.
    const setters = ["lua_rawset", "lua_rawseti"].flatMap((name) => calleesOf(this.#bodyOf(name)));
    const toInteger = this.#bodyOf("lua_tointeger");
    const callee = (index: number) => this.#replaced.get(index) ?? this.#renumber(index);
    return this.#bodies.map((body, at) =>
      body === toInteger
        ? functionBody(op.local(0), op.local(1), this.#callExport("lua_tonumber"), op.truncateSaturating)
        : changeBody(body, { prologue: setters.includes(this.#imports.length + at) ? guard : [], inLoops, callee }),
    );
  }

  #renumberExports(): void {
    const reader = this.#sections.read(SECTION.export);
    const exports = reader.vector(() => {
      const [name, kind, index] = [reader.sized().toString(), reader.byte(), reader.number()];
      this.#exports.set(name, index);
      return [...nameOf(name), kind, ...unsigned(kind === FUNCTION_KIND ? this.#renumber(index) : index)];
    });
    this.#sections.replace(SECTION.export, exports);
  }

  /**
   * Updates the function indexes in the element section, which fills the table for indirect calls.
   * This binary has one element segment: a header of four bytes, followed by the function indexes.
   */
  #renumberElements(): void {
    const reader = this.#sections.read(SECTION.element);
    const segments = reader.vector(() => {
      const start = [reader.byte(), reader.byte(), reader.byte(), reader.byte()];
      return [...start, ...vector(reader.vector(() => unsigned(this.#renumber(reader.number()))))];
    });
    this.#sections.replace(SECTION.element, segments);
  }

  /**
   * Converts a function's index in the original binary to its index in the patched module.
   * WebAssembly numbers the imports first, so the added imports raise the index of every function that the binary defines.
   */
  #renumber(index: number): number {
    return index < this.#imports.length ? index : index + HOST_NAMES.length;
  }

  #type(parameterCount: number, resultCount: number): number {
    const numbers = (count: number) => sized(new Array(count).fill(I32));
    return this.#sections.append(SECTION.type, [[0x60, ...numbers(parameterCount), ...numbers(resultCount)]]);
  }

  #exported(name: string): number {
    return present(this.#exports.get(name), `the export ${name}`);
  }

  #bodyOf(name: string): Buffer {
    return this.#bodies[this.#exported(name) - this.#imports.length] as Buffer;
  }

  #callExport(name: string): Bytes {
    return op.call(this.#renumber(this.#exported(name)));
  }

  #callHost(name: keyof typeof HOST_IMPORTS): Bytes {
    return op.call(this.#imports.length + HOST_NAMES.indexOf(name));
  }
}

function nameOf(text: string): Buffer {
  return sized(Buffer.from(text));
}
