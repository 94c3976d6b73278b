/** Runs prepared scripts and functions, either in one uninterrupted transaction or in time slices over many turns. */

import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { SharedLimit } from "../base/shared-limit.ts";
import { CommandRegistry, dataCommands } from "../commands/registry.ts";
import { LONG } from "../commands/steps/reply-part.ts";
import type { CommandRunner } from "../commands/table/command.ts";
import type { ScriptLogLevel, ScriptWorld } from "../lua/redis-library.ts";
import type { Invocation } from "../lua/sandbox.ts";
import { PermissionsCache } from "../meta/acl/permissions.ts";
import type { ReplyWriter } from "../resp/reply.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { Attendance, PreparedScript, ScriptNeed } from "./attendance.ts";
import { LOAD_MS, SHORT_RUN_MS } from "./limits.ts";
import { loadingWorld, Sandboxes } from "./sandboxes.ts";
import { type CommandDirectory, type Pacer, ScriptContext, type ScriptWatch } from "./script-context.ts";

const LOG_METHODS = { debug: "debug", verbose: "debug", notice: "info", warning: "warn" } as const;
/** The rate limit of `redis.log` for all tables together. Lines beyond a table's share are dropped. */
const MAX_LOG_LINES_A_SECOND = 100;
/** Added to the random seed for each further script in a transaction, so that the scripts get different random numbers. */
const SEED_STEP = 0x9e3779b9;
/**
 * If a script that runs in time slices pauses at most this often, it is not remembered as slow.
 * It is short enough to run without slicing next time, even while other tables wait for the thread.
 */
const QUICK_PAUSES = 3;
const MAX_SLOW_SCRIPTS = 1024;

export class ScriptRunner {
  readonly sandboxes: Sandboxes;
  /** The state of the interrupted call that is being retried. Undefined during a first attempt. */
  attendance: Attendance | undefined;
  /**
   * Looks up the commands that scripts call. The default knows only data commands.
   * ClientServer installs a directory that also knows the others, such as PUBLISH.
   */
  directory: CommandDirectory;
  /**
   * A hook that returns an observer of a script's commands, if CLIENT TRACKING or MONITOR needs one.
   * `origin` identifies the script's client, and defaults to the client of the call that is running now.
   */
  watch: ((table: number, script: PreparedScript, origin: object | undefined) => ScriptWatch | undefined) | undefined;
  /** Returns how long a script may run without a pause while other tables compete for the thread. */
  stepLimitMs = (): number => Number.POSITIVE_INFINITY;
  /** The number of scripts that were restarted to run in time slices. */
  longCount = 0;
  /** The scripts that paused more than QUICK_PAUSES times when they last ran in time slices. */
  readonly #slowScripts = new Set<string>();
  readonly #permissions = new PermissionsCache();
  readonly #clock: Clock;
  readonly #log: Logger;
  #need: ScriptNeed | undefined;
  #lastRun: CommandRunner | undefined;
  #scriptCount = 0;
  #logSecond = 0;
  readonly #logLines = new SharedLimit(MAX_LOG_LINES_A_SECOND);
  readonly #memory: WorkingMemory;

  constructor(clock: Clock, log: Logger, memory: WorkingMemory) {
    this.#memory = memory;
    const registry = new CommandRegistry<never>(dataCommands);
    this.sandboxes = new Sandboxes(clock, memory);
    this.#clock = clock;
    this.#log = log;
    this.directory = { resolve: (argv) => registry.resolve(argv), nodeCommands: new Map() };
  }

  /** Rolls back the transaction by throwing LONG. The call is retried once `need` is met. */
  interrupt(need: ScriptNeed): never {
    this.#need = need;
    throw LONG;
  }

  /** Returns the argument of the last `interrupt`, which says what the call needs before its retry, and clears it. */
  takeNeed(): ScriptNeed {
    const need = this.#need ?? { long: undefined };
    this.#need = undefined;
    return need;
  }

  /** Returns the environment for compiling a script or loading a library. */
  loadingWorld(table: number, timeoutText: string, limitMs = LOAD_MS): ScriptWorld {
    const deps = { clock: this.#clock, memory: this.#memory };
    return loadingWorld(deps, (level, text) => this.#writeLog(table, level, text), {
      ms: limitMs,
      text: timeoutText,
    });
  }

  run(run: CommandRunner, script: PreparedScript, reply: ReplyWriter): void {
    if (this.attendance?.isSliced) this.interrupt({ long: script });
    // If other tables are waiting for the thread and this script was slow last time, run it in time slices from the start.
    // A normal run would probably hit its time limit, and aborting a running script destroys its sandbox.
    const isSlow = this.#slowScripts.size > 0 && this.#slowScripts.has(keyOf(run.table, script));
    if (isSlow && this.stepLimitMs() < SHORT_RUN_MS) this.interrupt({ long: script });
    const seed = this.#nextSeed(run);
    this.sandboxes.use(run.table, script.kind, (place) => {
      const reference = script.enter(place);
      if (typeof reference === "string") return reply.error(reference);
      const context = this.createContext(run, script, { pacer: this.#shortPacer(script) });
      return place.sandbox.run(invocationOf(script, reference, seed), context, reply);
    });
  }

  /**
   * Runs a script in time slices. `script.position` is its index among the commands of its transaction,
   * and varies the random seed.
   */
  runLong(
    context: ScriptContext,
    script: PreparedScript & { readonly position: number },
    reply: ReplyWriter,
  ): Promise<void> {
    const seed = seedAt(context.run, script.position);
    this.longCount++;
    return this.sandboxes.borrow(context.table, script.kind, async (place) => {
      const reference = script.enter(place);
      if (typeof reference === "string") reply.error(reference);
      else await place.sandbox.runPausable(invocationOf(script, reference, seed), context, reply);
      this.#notePauses(keyOf(context.table, script), context.pauseCount);
    });
  }

  createContext(
    run: CommandRunner,
    script: PreparedScript,
    { pacer, origin }: { readonly pacer: Pacer; readonly origin?: object | undefined },
  ): ScriptContext {
    const log: ScriptWorld["log"] = (level, text) => this.#writeLog(run.table, level, text);
    const watch = this.watch?.(run.table, script, origin);
    return new ScriptContext(run, script, {
      directory: this.directory,
      permissions: this.#permissions,
      log,
      pacer,
      watch,
    });
  }

  #notePauses(key: string, pauseCount: number): void {
    if (this.#slowScripts.size >= MAX_SLOW_SCRIPTS) this.#slowScripts.clear();
    if (pauseCount > QUICK_PAUSES) this.#slowScripts.add(key);
    else this.#slowScripts.delete(key);
  }

  #shortPacer(script: PreparedScript): Pacer {
    let deadlineMs: number | undefined;
    const wantsPause = () => {
      const nowMs = this.#clock.monotonicMs();
      deadlineMs ??= nowMs + Math.min(SHORT_RUN_MS, this.stepLimitMs());
      if (nowMs < deadlineMs) return false;
      return this.interrupt({ long: script });
    };
    return { wantsPause, pause: neverPaused, requirePause: () => this.interrupt({ long: script }) };
  }

  #nextSeed(run: CommandRunner): number {
    if (run !== this.#lastRun) this.#scriptCount = 0;
    this.#lastRun = run;
    return seedAt(run, this.#scriptCount++);
  }

  #writeLog(table: number, level: ScriptLogLevel, text: string): void {
    const second = Math.floor(this.#clock.monotonicMs() / 1000);
    if (second !== this.#logSecond) this.#logLines.clear();
    this.#logSecond = second;
    if (this.#logLines.take(table)) this.#log[LOG_METHODS[level]]({ table, text }, "message from a script (redis.log)");
  }
}

function keyOf(table: number, { name }: PreparedScript): string {
  return `${table} ${name}`;
}

function seedAt({ seed }: CommandRunner, position: number): number {
  return (seed + Math.imul(SEED_STEP, position)) | 0;
}

function neverPaused(): Promise<void> {
  return Promise.resolve();
}

function invocationOf({ name, argv, keyCount }: PreparedScript, reference: number, seed: number): Invocation {
  return { reference, name, argv, keyCount, seed };
}
