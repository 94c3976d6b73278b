/**
 * The Clock interface and its system implementation. This is the only file that reads the system's clocks or sets its timers.
 * Invariants: `monotonicMs` never goes back; a timer never fires early by the monotonic clock.
 */

// The global `performance` is a getter. Importing it is cheaper, which matters because every command reads the clock.
import { performance } from "node:perf_hooks";

export interface Timer {
  /** Forgets the timer; safe to call again and after it fired. */
  cancel(): void;
}

export interface Clock {
  /** Milliseconds since 1970-01-01 UTC, whole; may jump. */
  wallMs(): number;
  /** Milliseconds since some fixed moment, with fractions; never goes back. */
  monotonicMs(): number;
  /** Calls `run` once after `delayMs`. */
  after(delayMs: number, run: () => void): Timer;
  /** Returns this thread's CPU time in ms. Callers use `cpuMsOf`, which also handles clocks without this method. */
  cpuMs?(): number;
}

/**
 * Returns this thread's CPU time, or monotonic time if the clock has no `cpuMs`. It may advance in steps of a few milliseconds.
 * Use it for time limits that must not expire just because the machine is overloaded.
 */
export function cpuMsOf(clock: Clock): number {
  return clock.cpuMs?.() ?? clock.monotonicMs();
}

/** Node treats a longer timeout as 1 ms, so longer delays are split into several timeouts. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

export class SystemClock implements Clock {
  readonly #keepsAlive: boolean;

  /**
   * @param options.keepsAlive whether a pending timer keeps the process alive.
   * Set it for CLI commands that wait, not for servers.
   */
  constructor(options: { readonly keepsAlive?: boolean } = {}) {
    this.#keepsAlive = options.keepsAlive ?? false;
  }

  wallMs(): number {
    return Date.now();
  }

  monotonicMs(): number {
    return performance.now();
  }

  cpuMs(): number {
    const { user, system } = process.threadCpuUsage();
    return (user + system) / 1000;
  }

  after(delayMs: number, run: () => void): Timer {
    let handle: NodeJS.Timeout;
    const wait = (leftMs: number): void => {
      const stepMs = Math.min(leftMs, MAX_TIMEOUT_MS);
      handle = setTimeout(() => (leftMs > stepMs ? wait(leftMs - stepMs) : run()), stepMs);
      if (!this.#keepsAlive) handle.unref();
    };
    wait(delayMs);
    return { cancel: () => clearTimeout(handle) };
  }
}

/** Waits on `clock`; rejects with the signal's reason when `signal` aborts. */
export function delay(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  if (signal?.aborted) {
    reject(signal.reason);
    return promise;
  }
  const abort = () => {
    timer.cancel();
    reject(signal?.reason);
  };
  const timer = clock.after(delayMs, () => {
    signal?.removeEventListener("abort", abort);
    resolve();
  });
  signal?.addEventListener("abort", abort, { once: true });
  return promise;
}

export interface RepeatingTimer extends Timer {
  /** Cancels the timer and waits for a run that is under way. */
  stop(): Promise<void>;
}

/**
 * Calls `run` again and again, with a pause of `pauseMs` before each call. If `run` returns a promise, the next pause
 * begins when it settles, so runs never overlap. `run` may cancel the timer, and must handle its own errors.
 */
export function every(clock: Clock, pauseMs: number, run: () => unknown): RepeatingTimer {
  let isCancelled = false;
  let running: Promise<unknown> | undefined;
  const pause = (): void => {
    if (!isCancelled) timer = clock.after(pauseMs, fire);
  };
  const fire = (): void => {
    const result = run();
    if (result instanceof Promise) running = result.finally(pause);
    else pause();
  };
  let timer = clock.after(pauseMs, fire);
  const cancel = (): void => {
    isCancelled = true;
    timer.cancel();
  };
  const stop = async (): Promise<void> => {
    cancel();
    await running;
  };
  return { cancel, stop };
}

/** Lets the event loop finish its turn: resolves after all callbacks that were given to `setImmediate` before. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Resolves when `signal` aborts, or at once if it has. */
export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
