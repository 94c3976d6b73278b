/**
 * Runs the code of new function libraries in time slices when other tables are waiting for the thread.
 * In one go, it could block them for 500 ms.
 * FUNCTION LOAD or RESTORE starts the sliced load, and aborts its own transaction.
 * When the command is retried, it uses the load's results.
 * Each table runs one such load at a time.
 */

import { type Clock, cpuMsOf } from "../base/clock.ts";
import type { ScriptWorld } from "../lua/redis-library.ts";
import type { Attendance } from "./attendance.ts";
import type { Library } from "./catalog.ts";
import { LOAD_MS, refusal } from "./limits.ts";
import type { ScriptRunner } from "./script-runner.ts";

export const LOAD_TIMEOUT = "ERR Error registering functions: ERR FUNCTION LOAD timeout";

export interface SlicedLoadsDeps {
  readonly clock: Clock;
  readonly runner: ScriptRunner;
  readonly isContended: () => boolean;
  /** Waits for the table's next time slice. Resolves to the slice's end time, in monotonic ms. */
  readonly nextSlice: (table: number) => Promise<number>;
}

export class SlicedLoads {
  readonly #deps: SlicedLoadsDeps;
  /** The running load of each table. The promises never reject. */
  readonly #running = new Map<number, Promise<void>>();

  constructor(deps: SlicedLoadsDeps) {
    this.#deps = deps;
  }

  /**
   * If other tables are waiting for the thread, aborts the call and loads its libraries in time slices.
   * The call is retried afterwards.
   * Does nothing if no table is waiting, or if an earlier attempt has already loaded the libraries.
   */
  prepare(table: number, libraries: () => readonly Library[]): void {
    const { runner, isContended } = this.#deps;
    if (!isContended()) return;
    const { attendance } = runner;
    const all = libraries();
    if (all.every(({ sha }) => attendance?.loads.has(sha))) return;
    const other = this.#running.get(table);
    if (attendance === undefined || other !== undefined) runner.interrupt({ ready: other ?? Promise.resolve() });
    else {
      const ready = this.#load(table, all, attendance);
      const forget = () => void this.#running.delete(table);
      this.#running.set(table, ready.then(forget, forget));
      runner.interrupt({ ready });
    }
  }

  /** Loads the libraries in slices, and stores the results in `loads`. Only CPU time within the slices counts towards LOAD_MS. */
  async #load(table: number, libraries: readonly Library[], { loads }: Attendance): Promise<void> {
    const { clock, runner, nextSlice } = this.#deps;
    let endMs = await nextSlice(table);
    let deadlineMs: number | undefined;
    const world: ScriptWorld = {
      ...runner.loadingWorld(table, LOAD_TIMEOUT),
      wantsPause: () => {
        const cpuMs = cpuMsOf(clock);
        deadlineMs ??= cpuMs + LOAD_MS;
        if (cpuMs > deadlineMs) throw refusal(LOAD_TIMEOUT);
        return clock.monotonicMs() >= endMs;
      },
      pause: async () => {
        const fromMs = cpuMsOf(clock);
        endMs = await nextSlice(table);
        if (deadlineMs !== undefined) deadlineMs += cpuMsOf(clock) - fromMs;
      },
    };
    await runner.sandboxes.borrow(table, "function", async (place) => {
      let error: string | undefined;
      for (const library of libraries) {
        // Skip the remaining libraries after an error, because the command fails at the first one.
        const functions = error ?? (await place.loadPausable(library, world));
        if (typeof functions === "string") error = functions;
        loads.set(library.sha, functions);
        if (error === undefined && libraries.length > 1 && world.wantsPause()) await world.pause();
      }
    });
  }
}
