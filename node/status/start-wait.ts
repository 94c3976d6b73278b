/** Tracks what a starting node is waiting for. /readyz shows it, and the wait is aborted when the node is asked to stop. */

import { OperatingError } from "../base/errors.ts";

export class StartWait {
  readonly #signal: AbortSignal | undefined;
  #waitingFor: (() => string) | undefined = () => "its start";
  #countUnreplayed: (() => number) | undefined;

  /** @param signal Aborts the node's startup: `until` then throws `Stopping`. */
  constructor(signal: AbortSignal | undefined) {
    this.#signal = signal;
  }

  get isDone(): boolean {
    return this.#waitingFor === undefined;
  }

  /** A phrase that completes "waiting for …", or undefined once the node is ready. */
  get waitingFor(): string | undefined {
    const what = this.#waitingFor?.();
    const count = this.#countUnreplayed?.() ?? 0;
    return what && count > 0 ? `${what} (log entries left to replay: ${count})` : what;
  }

  /**
   * From now on, appends the number of log entries left to replay to `waitingFor`, whatever the node is waiting for.
   * The replay can continue in later phases of the startup, because a replica with peers replays only once it knows its role.
   */
  showReplay(countUnreplayed: () => number): void {
    this.#countUnreplayed = countUnreplayed;
  }

  /**
   * Waits for `work`, and reports `what` as the reason meanwhile.
   * @throws OperatingError `Stopping` as soon as the node is asked to stop. The caller must then end `work` itself.
   */
  async until<T>(what: string | (() => string), work: Promise<T>): Promise<T> {
    this.#waitingFor = typeof what === "string" ? () => what : what;
    const signal = this.#signal;
    if (signal === undefined) return work;
    const stopped = Promise.withResolvers<never>();
    const stop = () => stopped.reject(new OperatingError("Stopping", "the node was stopped while it started"));
    if (signal.aborted) stop();
    signal.addEventListener("abort", stop, { once: true });
    try {
      return await Promise.race([work, stopped.promise]);
    } finally {
      signal.removeEventListener("abort", stop);
    }
  }

  /** Marks the node as ready. */
  finish(): void {
    this.#waitingFor = undefined;
  }

  /** Marks the node as not ready, because it is stopping. */
  reopen(): void {
    this.#waitingFor = () => "its stop";
    this.#countUnreplayed = undefined;
  }
}
