/**
 * Runs a reconciler over the keys of one kind of object.
 * Invariants:
 * - A key is never reconciled twice at once, and at most `concurrency` reconciles run in total.
 * - The controller works only while it is active: this operator leads, and its caches have synced.
 * - Each reconcile has a deadline, and a failed key is requeued with backoff.
 * - All keys are resynced periodically, with jitter.
 */

import { type Clock, every, type Timer } from "../../node/base/clock.ts";
import { OperatingError } from "../../node/base/errors.ts";
import type { Service } from "../../node/base/lifecycle.ts";
import type { Logger } from "../../node/base/log.ts";
import { ApiError } from "../kube/api-error.ts";
import type { ControllerMetrics } from "./controller-metrics.ts";
import { type Priority, WorkQueue } from "./core/work-queue.ts";

export interface ReconcileResult {
  /** Reconcile the key again after this delay. If absent, the key waits for the next change. */
  readonly requeueAfterMs?: number;
}

/** Moves one object's actual state towards its desired state. It may be called at any time, and repeatedly. */
export interface Reconciler {
  /** Reconciles one object. If it throws, the key is requeued with backoff. @param key the object's `namespace/name`. */
  reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult>;
}

export interface ControllerOptions {
  /** The controller's name in logs and metrics, such as `pikacluster`. */
  readonly name: string;
  readonly concurrency: number;
  /** The deadline of one reconcile. Defaults to a minute: a reconcile never waits for a change, so one that takes longer is hung. */
  readonly timeoutMs?: number;
  /** The interval at which all keys are reconciled again. Defaults to 10 minutes. */
  readonly resyncMs?: number;
}

export interface ControllerDeps {
  readonly reconciler: Reconciler;
  /** Returns the `namespace/name` keys of all existing objects of the controller's kind. */
  readonly keys: () => Iterable<string>;
  readonly has: (key: string) => boolean;
  readonly clock: Clock;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  readonly logger: Logger;
  readonly metrics: ControllerMetrics;
}

export const RECONCILE_TIMEOUT_MS = 60_000;
const RESYNC_MS = 10 * 60_000;
/**
 * The first retry is quick, because a failure is often a conflict that the next watch event resolves.
 * A persistent failure is retried every five minutes.
 */
const BACKOFF = { initialMs: 100, maxMs: 5 * 60_000 };

export class Controller implements Service {
  readonly #options: ControllerOptions;
  readonly #deps: ControllerDeps;
  readonly #queue = new WorkQueue(BACKOFF);
  readonly #working = new Set<Promise<void>>();
  #stopping = new AbortController();
  #isActive = false;
  #wakeUp: Timer | undefined;
  #resync: Timer | undefined;

  constructor(options: ControllerOptions, deps: ControllerDeps) {
    this.#options = options;
    this.#deps = deps;
    deps.metrics.limited(options.name, options.concurrency);
  }

  get isActive(): boolean {
    return this.#isActive;
  }

  /**
   * Enqueues a key. While the controller is inactive, only edits of existing objects are queued,
   * so that they keep their priority.
   * Ignoring the other keys is safe, because `start` enqueues all keys.
   */
  add(key: string, priority: Priority): void {
    if (!this.#isActive && !this.#deps.has(key)) this.#queue.drop(key);
    else if (this.#isActive || priority === "edit") this.#take(key, priority);
  }

  #take(key: string, priority: Priority): void {
    this.#deps.metrics.added(this.#options.name);
    this.#queue.add(key, { priority }, this.#deps.clock.monotonicMs());
    this.#pump();
  }

  /** Activates the controller and enqueues all keys, since changes may have been missed while it was inactive. */
  async start(): Promise<void> {
    if (this.#isActive) return;
    this.#isActive = true;
    this.#stopping = new AbortController();
    this.#addAll(0);
    this.#armResync();
    this.#pump();
  }

  /** Stops taking keys, aborts the reconciles in flight, and waits for them to end. */
  async stop(): Promise<void> {
    this.#isActive = false;
    this.#wakeUp?.cancel();
    this.#resync?.cancel();
    this.#stopping.abort(new OperatingError("Stopped", `the controller ${this.#options.name} stops`));
    await Promise.all(this.#working);
    this.#queue.clear();
  }

  #addAll(spreadMs: number): void {
    const { clock, keys, random } = this.#deps;
    const nowMs = clock.monotonicMs();
    for (const key of keys()) this.#queue.add(key, { priority: "resync", delayMs: random() * spreadMs }, nowMs);
  }

  #armResync(): void {
    const resyncMs = this.#options.resyncMs ?? RESYNC_MS;
    this.#resync = every(this.#deps.clock, resyncMs, () => {
      this.#addAll(resyncMs / 2);
      this.#pump();
    });
  }

  #pump(): void {
    this.#wakeUp?.cancel();
    if (!this.#isActive) return;
    const { clock, metrics } = this.#deps;
    const { name, concurrency } = this.#options;
    const nowMs = clock.monotonicMs();
    while (this.#queue.takenCount < concurrency) {
      const taken = this.#queue.take(nowMs);
      if (!taken) break;
      metrics.took(name, taken.waitedMs);
      const work: Promise<void> = this.#work(taken.key).finally(() => {
        this.#working.delete(work);
        this.#pump();
      });
      this.#working.add(work);
    }
    metrics.shows(name, { waiting: this.#queue.count, working: this.#queue.takenCount });
    const dueMs = this.#queue.nextDueMs();
    const isFull = this.#queue.takenCount >= concurrency;
    if (dueMs !== undefined && !isFull) this.#wakeUp = clock.after(Math.max(0, dueMs - nowMs), () => this.#pump());
  }

  async #work(key: string): Promise<void> {
    const { clock, metrics, random, logger, reconciler } = this.#deps;
    const { name, timeoutMs = RECONCILE_TIMEOUT_MS } = this.#options;
    const startMs = clock.monotonicMs();
    const deadline = new AbortController();
    const timer = clock.after(timeoutMs, () =>
      deadline.abort(
        new OperatingError("ReconcileTimeout", `${name} ${key}: the reconcile timed out after ${timeoutMs} ms`),
      ),
    );
    try {
      const signal = AbortSignal.any([this.#stopping.signal, deadline.signal]);
      const { requeueAfterMs } = await reconciler.reconcile(key, signal);
      this.#queue.succeed(key);
      if (requeueAfterMs !== undefined) {
        this.#queue.add(key, { priority: "change", delayMs: requeueAfterMs }, clock.monotonicMs());
      }
      const outcome = requeueAfterMs === undefined ? "success" : "requeue_after";
      metrics.ended(name, outcome, clock.monotonicMs() - startMs);
    } catch (error) {
      const atLeastMs = (error instanceof ApiError && error.retryAfterMs) || 0;
      const retryMs = this.#queue.fail(key, clock.monotonicMs(), { random: random(), atLeastMs });
      metrics.ended(name, "error", clock.monotonicMs() - startMs);
      if (!this.#stopping.signal.aborted) logger.warn({ controller: name, key, retryMs, error }, "a reconcile failed");
    } finally {
      timer.cancel();
    }
  }
}
