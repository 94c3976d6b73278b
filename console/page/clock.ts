/**
 * Wraps the browser's timers. No other file of the page uses them directly.
 * There is no wall clock here, because all displayed times come from the server.
 */

/** Calls `run` after the delay. Returns a function that cancels the timer. */
export function after(delayMs: number, run: () => void): () => void {
  const timer = setTimeout(run, delayMs);
  return () => clearTimeout(timer);
}

export function monotonicMs(): number {
  return performance.now();
}
