/**
 * A node's Lua sandboxes. Each table gets one for scripts and one for functions, created on first use.
 * Their contents can always be recompiled, so any sandbox may be dropped between two script runs.
 */

import { type Clock, cpuMsOf } from "../base/clock.ts";
import { webAssembly } from "../base/wasm/web-assembly.ts";
import type { ScriptWorld } from "../lua/redis-library.ts";
import type { RegisteredFunctions } from "../lua/registration.ts";
import { Sandbox, type ScriptKind } from "../lua/sandbox.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { Catalog, Library } from "./catalog.ts";
import { keptLimitBytes, MAX_SANDBOXES, refusal, requireScriptMemory } from "./limits.ts";
import type { Script } from "./script-cache.ts";
import { withoutShebang } from "./shebang.ts";

/** A sandbox that was not used for this long counts as idle. Idle sandboxes are dropped first when memory is short. */
const IDLE_MS = 60_000;

/** A Lua sandbox, together with the scripts and function libraries that were compiled in it. */
export class Workplace {
  readonly sandbox: Sandbox;
  readonly scripts = new WeakMap<Script, number>();
  /** The functions of each loaded library, by the SHA-1 of the library's code. */
  readonly libraries = new Map<string, RegisteredFunctions>();
  /** The catalog last passed to `keepOnly`. Undefined if a library was loaded since. */
  catalog: Catalog | undefined;
  /** The time of the last use, on the monotonic clock. */
  lastUsedMs = 0;
  countedBytes = 0;

  constructor(kind: ScriptKind) {
    this.sandbox = new Sandbox(kind);
  }

  /** Compiles a script unless it is already compiled. Returns its reference in the sandbox, or an error text. */
  compile(script: Script, world: () => ScriptWorld): number | string {
    const known = this.scripts.get(script);
    if (known !== undefined) return known;
    const found = this.sandbox.compile(withoutShebang(script.body), world());
    if (typeof found === "string") return `ERR Error compiling script (new function): ${found}`;
    this.scripts.set(script, found);
    return found;
  }

  /** Runs a library's code, even if it is already loaded. Returns the functions that it registers, or an error text. */
  load({ code, sha }: { code: string; sha: string }, world: ScriptWorld): RegisteredFunctions | string {
    return this.#keep(sha, this.sandbox.load(withoutShebang(code), world));
  }

  /** Like `load`, but the library's code can be paused, so that it runs in time slices. */
  async loadPausable({ code, sha }: Library, world: ScriptWorld): Promise<RegisteredFunctions | string> {
    return this.#keep(sha, await this.sandbox.loadPausable(withoutShebang(code), world));
  }

  #keep(sha: string, functions: RegisteredFunctions | string): RegisteredFunctions | string {
    if (typeof functions === "string") return `ERR ${functions}`;
    this.#release(sha);
    this.libraries.set(sha, functions);
    this.catalog = undefined;
    return functions;
  }

  /** Unloads the function libraries that are not in `catalog`. */
  keepOnly(catalog: Catalog): void {
    if (this.catalog === catalog) return;
    this.catalog = catalog;
    const kept = new Set(catalog.libraries.values().map(({ sha }) => sha));
    for (const sha of this.libraries.keys()) if (!kept.has(sha)) this.#release(sha);
  }

  #release(sha: string): void {
    const functions = this.libraries.get(sha);
    if (functions !== undefined) this.sandbox.release(functions);
    this.libraries.delete(sha);
  }
}

export class Sandboxes {
  /**
   * Returns whether a table's scripts get the behaviour of Redis 7.4.
   * At startup, this default is replaced by a lookup of the table's setting.
   */
  isRedis74: (table: number) => boolean = () => false;
  readonly #places = { eval: new Map<number, Workplace>(), function: new Map<number, Workplace>() };
  readonly #clock: Clock;
  readonly #memory: WorkingMemory;

  constructor(clock: Clock, memory: WorkingMemory) {
    this.#memory = memory;
    this.#clock = clock;
  }

  usedBytes(kind: ScriptKind): number {
    return this.#places[kind].values().reduce((sum, { sandbox }) => sum + sandbox.usedBytes, 0);
  }

  /** Runs `work` in the table's sandbox. @throws any error of `work`, or a refusal if the interpreter has failed. */
  use<Result>(table: number, kind: ScriptKind, work: (place: Workplace) => Result): Result {
    const place = this.#places[kind].get(table) ?? this.#add(table, kind, new Workplace(kind));
    place.lastUsedMs = this.#clock.monotonicMs();
    try {
      place.sandbox.useVersion(this.isRedis74(table));
      return work(place);
    } catch (thrown) {
      throw place.sandbox.isBroken ? explainTrap(thrown) : thrown;
    } finally {
      if (place.sandbox.isBroken) this.drop(table, kind);
      else if (place.sandbox.grownBytes !== place.countedBytes) this.#trim(place);
    }
  }

  /** Like `use`, for work that spans many turns. Other callers get a new sandbox for the table in the meantime. */
  async borrow(table: number, kind: ScriptKind, work: (place: Workplace) => Promise<void>): Promise<void> {
    const place = this.#places[kind].get(table) ?? new Workplace(kind);
    this.drop(table, kind);
    try {
      place.sandbox.useVersion(this.isRedis74(table));
      await work(place);
    } catch (thrown) {
      throw place.sandbox.isBroken ? explainTrap(thrown) : thrown;
    }
    this.#add(table, kind, place);
  }

  drop(table: number, kind: ScriptKind): void {
    this.#places[kind].delete(table);
  }

  keepTables(exists: (table: number) => boolean): void {
    for (const places of Object.values(this.#places)) {
      for (const table of places.keys()) if (!exists(table)) places.delete(table);
    }
  }

  #add(table: number, kind: ScriptKind, place: Workplace): Workplace {
    this.#places[kind].set(table, place);
    place.lastUsedMs = this.#clock.monotonicMs();
    this.#trim(place);
    return place;
  }

  /**
   * Drops sandboxes until their number and their total memory are within the limits.
   * To free memory, it drops idle sandboxes first, and then the largest.
   * So a table whose script needs much memory loses its own sandbox, and does not evict those that other tables are using.
   */
  #trim(grown: Workplace): void {
    grown.countedBytes = grown.sandbox.grownBytes;
    const all = Object.values(this.#places).flatMap((places) =>
      [...places].map(([table, place]) => ({ places, table, place })),
    );
    all.sort((a, b) => b.place.lastUsedMs - a.place.lastUsedMs);
    for (const { places, table } of all.splice(MAX_SANDBOXES)) places.delete(table);
    const isIdle = ({ lastUsedMs }: Workplace) => Number(grown.lastUsedMs - lastUsedMs >= IDLE_MS);
    all.sort((a, b) => isIdle(a.place) - isIdle(b.place) || a.place.countedBytes - b.place.countedBytes);
    let roomBytes = keptLimitBytes(this.#memory);
    for (const { places, table, place } of all) {
      if (place.countedBytes > roomBytes) places.delete(table);
      else roomBytes -= place.countedBytes;
    }
  }
}

/** Returns the environment for compiling a script or loading a library. The code cannot call commands, and is never paused. */
export function loadingWorld(
  { clock, memory }: { readonly clock: Clock; readonly memory: WorkingMemory },
  log: ScriptWorld["log"],
  limit: { ms: number; text: string },
): ScriptWorld {
  // The CPU time limit starts at the first call of `wantsPause`, so that creating the sandbox does not count.
  let deadlineMs: number | undefined;
  return {
    wantsPause: () => {
      const cpuMs = cpuMsOf(clock);
      deadlineMs ??= cpuMs + limit.ms;
      if (cpuMs > deadlineMs) throw refusal(limit.text);
      return false;
    },
    pause: () => Promise.resolve(),
    memory,
    requireMemory: (totalBytes, moreBytes) => requireScriptMemory(memory, totalBytes, moreBytes),
    call: (_, reply) => reply.error("ERR redis.call/pcall can only be called inside a script invocation"),
    mayCall: () => false,
    log,
  };
}

/**
 * Converts a WebAssembly trap or a stack overflow into an error reply,
 * because these are faults of the script and not of the node.
 */
function explainTrap(thrown: unknown): unknown {
  const isTrap = thrown instanceof RangeError || thrown instanceof webAssembly.RuntimeError;
  return isTrap ? refusal(`ERR Script has failed in the interpreter (${thrown.message}), and was rolled back`) : thrown;
}
