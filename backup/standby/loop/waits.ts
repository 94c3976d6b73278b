/** The replicator's helpers for waiting with a timeout or an abort signal. */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";

/** Rejects with the signal's reason as soon as it aborts, even if the work ignores it. */
export function untilAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    if (signal.aborted) abort();
    else signal.addEventListener("abort", abort, { once: true });
    work.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

export interface TimeLimit {
  readonly timeoutMs: number;
  /** The name of the called party in the timeout message, such as "The store". */
  readonly subject: string;
  readonly signal: AbortSignal;
}

/**
 * Calls `run` with a signal that aborts after `timeoutMs`.
 * @throws OperatingError `Timeout` at that time, even if `run` ignores the signal.
 */
export async function runWithin<T>(
  clock: Clock,
  { timeoutMs, subject, signal }: TimeLimit,
  run: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  signal.throwIfAborted();
  const call = new AbortController();
  const abort = (): void => call.abort(signal.reason);
  signal.addEventListener("abort", abort, { once: true });
  const timer = clock.after(timeoutMs, () =>
    call.abort(new OperatingError("Timeout", `${subject} did not answer within ${timeoutMs / 1000} s`)),
  );
  try {
    return await untilAborted(run(call.signal), call.signal);
  } finally {
    timer.cancel();
    signal.removeEventListener("abort", abort);
  }
}

/** Sleeps for `pauseMs`. If the signal aborts, it resolves early instead of rejecting. */
export function pause(clock: Clock, pauseMs: number, signal: AbortSignal): Promise<void> {
  return delay(clock, pauseMs, signal).catch(() => {});
}
