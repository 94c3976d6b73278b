/**
 * Wraps the source's archive for the replicator. Every call ends as soon as its signal aborts, even if the store hangs.
 * Failures are thrown as retryable errors.
 * They are also recorded in `health`, from which a promotion decides whether the archive is lost.
 */

import { AssertionError } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { StandbyReply, StandbySource } from "../../../node/meta/api/standby-api.ts";
import { type ArchiveHealth, extendStreak, type Streak } from "../core/archive-health.ts";
import { describeProblem } from "../core/problems.ts";
import type { Goal, Plan, SlotCopy, SourceArchive, Standing } from "../ports.ts";
import { Setback } from "./setback.ts";
import { pause, runWithin, untilAborted } from "./waits.ts";

/** The store is probed only when no other call has succeeded for this long. */
const QUIET_MS = 2000;
/**
 * A probe times out after PROBE_TIMEOUT_MS or twice the last probe's duration, whichever is longer.
 * A late answer still counts as a success until LATE_PROBE_MS.
 */
const PROBE_TIMEOUT_MS = 5000;
const LATE_PROBE_MS = 120_000;
/**
 * The upper limit of the probe timeout, which adapts to the last probe's duration.
 * Without it, one probe that hung through an outage would raise the timeout so much that the next outage went unnoticed.
 */
const MAX_PROBE_TIMEOUT_MS = 20_000;
const PROBE_PAUSE_MS = 500;
const SETTINGS_PAUSE_MS = 60_000;

export interface GuardedArchiveDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly archive: SourceArchive;
}

interface Closable {
  close(): Promise<void>;
}

export class GuardedArchive {
  /** Whether the source table is read-only, as last read by `watchSettings`. */
  isSourceReadOnly = false;
  readonly #deps: GuardedArchiveDeps;
  #answeredMs: number;
  #probeDurationMs = 0;
  #probes: Streak | undefined;
  #reads: Streak | undefined;
  #cleanup: Promise<void> = Promise.resolve();

  constructor(deps: GuardedArchiveDeps) {
    this.#deps = deps;
    this.#answeredMs = deps.clock.monotonicMs();
  }

  get health(): ArchiveHealth {
    return { probes: this.#probes, reads: this.#reads };
  }

  /** Resolves when all aborted calls have really ended, and any plans or copies that they opened are closed. */
  get cleanup(): Promise<void> {
    return this.#cleanup;
  }

  /** Probes the store until the signal aborts. */
  async watch(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    while (!signal.aborted) {
      const startMs = clock.monotonicMs();
      if (startMs - this.#answeredMs >= QUIET_MS) {
        try {
          const doubledMs = 2000 * Math.ceil(this.#probeDurationMs / 1000);
          const timeoutMs = Math.min(MAX_PROBE_TIMEOUT_MS, Math.max(PROBE_TIMEOUT_MS, doubledMs));
          await runWithin(clock, { timeoutMs, subject: "The store", signal }, () => this.#probe(signal));
        } catch (error) {
          if (this.#answeredMs < startMs)
            this.#probes = extendStreak(this.#probes, { startMs, nowMs: clock.monotonicMs(), cause: messageOf(error) });
        }
      }
      await pause(clock, PROBE_PAUSE_MS, signal);
    }
  }

  /** Polls the source's description until the signal aborts. Errors are ignored, because the other calls report a failing store. */
  async watchSettings(signal: AbortSignal): Promise<void> {
    const { clock, archive } = this.#deps;
    const limit = { timeoutMs: LATE_PROBE_MS, subject: "The store", signal };
    while (!signal.aborted) {
      await pause(clock, SETTINGS_PAUSE_MS, signal);
      const reading = runWithin(clock, limit, (own) => archive.isReadOnly(own));
      this.isSourceReadOnly = await reading.catch(() => this.isSourceReadOnly);
    }
  }

  find(known: StandbyReply["source"], signal: AbortSignal): Promise<StandbySource> {
    return this.#call(signal, () => this.#deps.archive.find(known, signal), undefined);
  }

  async plan(standing: Standing, goal: Goal, signal: AbortSignal): Promise<Plan> {
    // Wait until any abandoned plan is closed, because only one plan may be open.
    await untilAborted(this.#cleanup, signal);
    const closeLate = (plan: Plan): Promise<void> | undefined => (plan.kind === "cut" ? plan.close() : undefined);
    return this.#call(signal, () => this.#deps.archive.plan(standing, goal, signal), closeLate);
  }

  openCopy(open: () => Promise<SlotCopy>, signal: AbortSignal): Promise<SlotCopy> {
    return this.#call(signal, open, (copy) => copy.close());
  }

  /** Iterates over the entries of a step or the batches of a copy, and stops as soon as the signal aborts. */
  async *read<T>(items: AsyncIterable<T>, signal: AbortSignal): AsyncGenerator<T> {
    const iterator = items[Symbol.asyncIterator]();
    // Register one abort listener for the whole iteration. One for each item would be too costly, because there may be millions.
    let interrupt: ((reason: unknown) => void) | undefined;
    const abort = (): void => interrupt?.(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    try {
      for (;;) {
        signal.throwIfAborted();
        const next = await new Promise<IteratorResult<T>>((resolve, reject) => {
          interrupt = reject;
          iterator.next().then(resolve, (error: unknown) => reject(this.#convert(error, signal)));
        });
        if (next.done) return;
        this.#noteAnswer();
        yield next.value;
      }
    } finally {
      signal.removeEventListener("abort", abort);
      this.#cleanUp(iterator.return?.());
    }
  }

  /** Closes a plan or a copy. It never fails, and stops waiting when the signal aborts. */
  async close(opened: Closable, signal: AbortSignal): Promise<void> {
    await untilAborted(this.#cleanUp(opened.close()), signal).catch(() => {});
  }

  /** Ends the streak of failed reads. Call it when a whole cut or copy has been read, or there is nothing to read. */
  noteProgress(): void {
    this.#reads = undefined;
  }

  noteFailure(cause: string): void {
    const nowMs = this.#deps.clock.monotonicMs();
    this.#reads = extendStreak(this.#reads, { startMs: nowMs, nowMs, cause });
  }

  /**
   * Probes the store. The probe continues after the caller's timeout,
   * because a late answer still proves that the store is not lost.
   */
  async #probe(signal: AbortSignal): Promise<void> {
    const { clock, archive } = this.#deps;
    const startMs = clock.monotonicMs();
    await runWithin(clock, { timeoutMs: LATE_PROBE_MS, subject: "The store", signal }, (own) => archive.probe(own));
    this.#probeDurationMs = clock.monotonicMs() - startMs;
    this.#noteAnswer();
  }

  async #call<T>(
    signal: AbortSignal,
    start: () => Promise<T>,
    closeLate: ((late: T) => unknown) | undefined,
  ): Promise<T> {
    signal.throwIfAborted();
    const call = start();
    try {
      const result = await untilAborted(call, signal);
      this.#noteAnswer();
      return result;
    } catch (error) {
      this.#cleanUp(call.then(closeLate, () => {}));
      throw this.#convert(error, signal);
    }
  }

  #convert(error: unknown, signal: AbortSignal): unknown {
    if (error instanceof AssertionError) return error;
    if (signal.aborted) return signal.reason;
    this.noteFailure(messageOf(error));
    return new Setback(describeProblem("ArchiveUnreadable", messageOf(error)), { isTransient: true, cause: error });
  }

  #noteAnswer(): void {
    this.#answeredMs = this.#deps.clock.monotonicMs();
    this.#probes = undefined;
  }

  async #cleanUp(work: Promise<unknown> | undefined): Promise<void> {
    const ended = work?.catch((error: unknown) => this.#deps.logger.warn({ error }, "scratch data could not be freed"));
    this.#cleanup = Promise.all([this.#cleanup, ended]).then(() => {});
    await ended;
  }
}
