/** The page's only use of the browser's timers. Times that it shows come from the server. */

/** Calls `run` after the delay. Returns a function that cancels the timer. */
export function after(delayMs: number, run: () => void): () => void {
  const timer = setTimeout(run, delayMs);
  return () => clearTimeout(timer);
}

export function monotonicMs(): number {
  return performance.now();
}
