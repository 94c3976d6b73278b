/**
 * The virtual time, the random numbers and the processes of one simulated run.
 * An event is one timer callback together with all the promises that it settles. Each event belongs to one process.
 * A process can be paused or killed between any two events, even in the middle of one of its event-loop iterations.
 */

import { crc32 } from "node:zlib";
import { present } from "../../../node/base/assert.ts";
import type { Clock, Timer } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import { Prng } from "../../../node/base/prng.ts";
import { NO_STALL, type Stall } from "../../../node/peers/busy-peers.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { MemoryMetadata } from "../../support/managers/memory-metadata-store.ts";
import type { World } from "../../support/managers/simulated-managers.ts";

/** The wall-clock time of every process at the start of a run. */
export const WALL_START_MS = 1_700_000_000_000;

/** A measurement of a story. Lower values are better: `floor` is the worst acceptable value, and `goal` the desired one. */
export interface Figure {
  readonly name: string;
  readonly value: number;
  readonly unit: string;
  readonly floor?: number;
  readonly goal?: number;
  /** The run fails if the value exceeds this limit. Defaults to `floor`. */
  readonly limit?: number;
}

/**
 * In a quarter of the seeds, makes a small cluster skip requests on idle links, as normally only a large cluster does.
 * The chosen seeds include both odd and even ones.
 */
function chooseFullRateNodes(seed: number): number | undefined {
  if (process.env.FULL_RATE_NODES) return Number(process.env.FULL_RATE_NODES);
  return [0, 6, 11].includes(seed % 12) ? 1 : undefined;
}

export class SimulatedWorld implements World {
  readonly clock = new VirtualClock();
  readonly data = new MemoryMetadata(this.clock);
  readonly random: Prng;
  /** A cluster with more nodes than this skips requests on idle links. If undefined, the product's own threshold applies. */
  readonly fullRateNodes: number | undefined;
  lossShare = 0;
  isCalm = true;
  /** The wall-clock time of a process at virtual time 0. */
  wallStartMs = WALL_START_MS;
  /** The process that the current event belongs to. */
  current: Process | undefined;
  /** A checksum of all lines of the trace. */
  trace = 0;
  readonly counts: Record<string, number> = {};
  readonly figures: Figure[] = [];
  failure: string | undefined;
  /** A callback that runs once at the end of the current event, before the invariants are checked. */
  atEndOfEvent: (() => void) | undefined;
  readonly #print: ((line: string) => void) | undefined;

  constructor(seed: number, print?: (line: string) => void) {
    this.random = new Prng(seed);
    this.fullRateNodes = chooseFullRateNodes(seed);
    this.#print = print;
  }

  get nowMs(): number {
    return this.clock.monotonicMs();
  }

  pick<T>(list: readonly T[]): T {
    return present(list[this.random.nextBelow(list.length)], "something to choose from");
  }

  note(text: string, details?: object): void {
    const line = `${this.nowMs.toFixed(2)} ${text}`;
    this.trace = crc32(line, this.trace);
    this.#print?.(
      `${line} ${JSON.stringify(details, (_, value) => (value instanceof Error ? messageOf(value) : value)) ?? ""}`,
    );
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /** Fails the run at the end of the current event. Does not throw, because the product's code might catch the error. */
  fail(reason: string): void {
    this.failure ??= reason;
  }

  loggerOf(host: string): Logger {
    const write = (fields: object, text: string) => this.note(`${host} ${text}`, fields);
    const logger = { debug() {}, info: write, warn: write, error: write, child: () => logger };
    return logger;
  }

  /** Runs events for `durationMs` of virtual time, or until `isOver` returns true. `isOver` is called after each event. */
  async pass(durationMs: number, isOver?: () => boolean): Promise<void> {
    let isDue = false;
    const timer = this.clock.after(durationMs, () => {
      isDue = true;
    });
    for (;;) {
      // Drain the microtask queue: a `nextTick` callback that is scheduled from a promise runs only after all pending promises.
      await new Promise(process.nextTick);
      this.atEndOfEvent?.();
      this.atEndOfEvent = undefined;
      this.current?.afterEvent();
      this.current = undefined;
      if (this.failure !== undefined) throw new Error(this.failure);
      if (isDue || isOver?.()) return timer.cancel();
      this.clock.step();
    }
  }

  /**
   * Runs events until `missing` returns undefined, and fails the run if that takes longer than `limitMs`.
   * @param missing returns a description of the unmet condition, which becomes the failure message.
   */
  async reach(limitMs: number, missing: () => string | undefined): Promise<void> {
    const untilMs = this.nowMs + limitMs;
    for (let what = missing(); what !== undefined; what = missing()) {
      if (this.nowMs > untilMs) throw new Error(`late: after ${limitMs} ms ${what}`);
      await this.pass(50);
    }
  }
}

/** The kind of operation that is blocking a process's thread. */
export type StallCause = "command" | "sync" | "read";

/** A simulated process with its own clocks. The clocks of two processes drift apart by up to 1 %. */
export class Process implements Clock {
  readonly host: string;
  isAlive = true;
  wallOffsetMs: number;
  afterEvent = (): void => {};
  readonly #world: SimulatedWorld;
  readonly #rate: number;
  readonly #waiting: (() => void)[] = [];
  #pause: { readonly sinceMs: number; readonly isSuspended: boolean; readonly cause?: StallCause } | undefined;
  #sleptMs = 0;

  constructor(world: SimulatedWorld, host: string) {
    this.#world = world;
    this.host = host;
    this.wallOffsetMs = world.wallStartMs;
    this.#rate = world.pick([1, 1.005, 1.01]);
  }

  get isRunning(): boolean {
    return this.isAlive && this.#pause === undefined;
  }

  /** The answer to a liveness probe of this process, or undefined if the probe gets no answer. */
  get stall(): Stall | undefined {
    if (this.isRunning) return NO_STALL;
    if (!this.isAlive || this.#pause?.cause === undefined) return undefined;
    const { sinceMs, cause } = this.#pause;
    const durationMs = this.#world.nowMs - sinceMs;
    return { durationMs, isWritingLog: cause === "sync", ...(cause !== "command" && { diskWaitMs: durationMs }) };
  }

  wallMs(): number {
    return Math.floor(this.#world.nowMs * this.#rate + this.wallOffsetMs);
  }

  monotonicMs(): number {
    return (this.#world.nowMs - this.#sleptMs) * this.#rate;
  }

  after(delayMs: number, run: () => void): Timer {
    const dueMs = this.monotonicMs() + Math.max(1, delayMs);
    let isCancelled = false;
    const arm = () => this.#world.clock.after((dueMs - this.monotonicMs()) / this.#rate + 1e-6, () => this.enter(fire));
    const fire = (): void => {
      if (isCancelled) return;
      if (this.monotonicMs() < dueMs) timer = arm();
      else run();
    };
    let timer = arm();
    return {
      cancel: () => {
        isCancelled = true;
        timer.cancel();
      },
    };
  }

  /** Schedules `run` as a separate event, as `setImmediate` does. */
  soon(run: () => void): void {
    this.#world.clock.after(0.01, () => this.enter(run));
  }

  /** Calls `run` in the current event, as this process. If the process is paused, `run` is queued until it resumes. */
  enter(run: () => void): void {
    if (this.#pause === undefined && this.#waiting.length === 0) this.#run(run);
    else this.#waiting.push(run);
  }

  /** @param isSuspended whether the process's monotonic clock also stops during the pause. */
  pause(isSuspended: boolean): void {
    this.#pause ??= { sinceMs: this.#world.nowMs, isSuspended };
  }

  /** Blocks the process's thread. Unlike after `pause`, the process still answers liveness probes. */
  block(cause: StallCause): void {
    this.#pause ??= { sinceMs: this.#world.nowMs, isSuspended: false, cause };
  }

  resume(): void {
    if (this.#pause?.isSuspended) this.#sleptMs += this.#world.nowMs - this.#pause.sinceMs;
    this.#pause = undefined;
    this.#catchUp();
  }

  #catchUp(): void {
    this.#world.clock.after(0, () => {
      const run = this.isRunning && this.#waiting.shift();
      if (!run) return;
      this.#catchUp();
      this.#run(run);
    });
  }

  #run(run: () => void): void {
    if (!this.isAlive) return;
    this.#world.current = this;
    run();
  }
}
