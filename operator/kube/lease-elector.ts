/**
 * Elects a leader among the operator's processes, with a Kubernetes Lease. Invariants:
 * - A renewal lets the leader act (`isFresh`) for `renewDeadlineMs`.
 *   That time counts from when the request was *sent*, on the monotonic clock.
 * - Other candidates wait longer than `renewDeadlineMs` before they take the Lease.
 * - Every update has the last observed resourceVersion as its precondition.
 * - The elector never stops retrying.
 *
 * On stop, the Lease is released, so that another operator takes over at once. Any candidate may recreate a deleted Lease.
 */

import { backoffMs } from "../../node/base/backoff.ts";
import { type Clock, delay, type Timer } from "../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import type { Service } from "../../node/base/lifecycle.ts";
import type { Logger } from "../../node/base/log.ts";
import { statusOf } from "./api-error.ts";
import type { Resource } from "./core/api-object.ts";
import { type Lease, type LeaseOptions, LeaseRecord, type LeaseStep, leaseToWrite } from "./core/lease-record.ts";
import type { Fence } from "./fence.ts";
import type { KubeClient } from "./kube-client.ts";

export interface LeaseElectorOptions extends LeaseOptions {
  /**
   * How long a leader may act after a renewal. It must be shorter than `durationMs`, with a margin for clock drift.
   * Example: 10 s for a duration of 15 s.
   */
  readonly renewDeadlineMs: number;
  /** The pause between renewals and after a failure, such as 2 s. */
  readonly retryMs: number;
}

export interface LeaseElectorDeps {
  /** A client with its own connection, so that a Lease renewal never queues behind a list. */
  readonly client: KubeClient;
  readonly clock: Clock;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  readonly logger: Logger;
  /** Called synchronously when this operator gains or loses the Lease. It must not block. */
  readonly onChange: (isLeading: boolean) => void;
}

/** An operator that is not leading polls the Lease this many times per renewal interval, so that it soon notices a release. */
const STANDBY_POLLS = 4;

const LEASES: Resource = {
  group: "coordination.k8s.io",
  version: "v1",
  plural: "leases",
  kind: "Lease",
  isNamespaced: true,
};

export class LeaseElector implements Service, Fence {
  readonly #options: LeaseElectorOptions;
  readonly #deps: LeaseElectorDeps;
  readonly #record: LeaseRecord;
  #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #freshUntilMs = Number.NEGATIVE_INFINITY;
  #expiry: Timer | undefined;
  #isLeading = false;
  #forbidden: string | undefined;

  constructor(options: LeaseElectorOptions, deps: LeaseElectorDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#record = new LeaseRecord(options.identity);
  }

  get isFresh(): boolean {
    return this.#isLeading && this.#deps.clock.monotonicMs() < this.#freshUntilMs;
  }

  /** The API server's error message while access to the Lease is forbidden. No operator can lead until the permission is granted. */
  get forbidden(): string | undefined {
    return this.#forbidden;
  }

  async start(): Promise<void> {
    if (this.#running) return;
    this.#stopping = new AbortController();
    this.#running = this.#run(this.#stopping.signal);
  }

  /** Releases the Lease. The caller must first stop all writers that rely on it. */
  async stop(): Promise<void> {
    if (!this.#running) return;
    this.#stopping.abort(new OperatingError("Stopped", "leader election is stopping"));
    await this.#running;
    this.#running = undefined;
    const wasLeading = this.isFresh;
    this.#lose("the operator is stopping");
    if (wasLeading) await this.#release();
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#deps;
    const { retryMs } = this.#options;
    while (!signal.aborted) {
      let pauseMs = retryMs;
      try {
        await this.#round(signal);
        this.#forbidden = undefined;
        if (!this.#isLeading) pauseMs /= STANDBY_POLLS;
      } catch (error) {
        if (!signal.aborted) this.#fail(error);
      }
      const pause = { initialMs: pauseMs, maxMs: pauseMs };
      await delay(clock, backoffMs(pause, 0, random()), signal).catch(() => {});
    }
  }

  #fail(error: unknown): void {
    const message = messageOf(error);
    const isNewlyForbidden = this.#forbidden === undefined && statusOf(error) === 403;
    if (statusOf(error) === 403) this.#forbidden = message;
    this.#deps.logger[isNewlyForbidden ? "warn" : "info"]({ error: message }, "the Lease could not be read or written");
  }

  async #round(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    // While this process leads, skip reading the Lease, because its last renewal returned the current object.
    const step = this.#isLeading ? this.#record.step(clock.monotonicMs()) : await this.#poll(signal);
    if (step === "wait") return this.#lose("another operator holds the Lease");
    try {
      await this.#renew(signal);
    } catch (error) {
      if (!isConflict(error)) throw error;
      const next = await this.#poll(signal);
      if (next === "wait") return this.#lose("another operator took the Lease");
      // If the Lease still names us as its holder, the conflict came from one of our own renewals, which succeeded although its
      // response was lost.
      // Retry at once, because a pause could miss the renew deadline.
      if (next === "renew") await this.#renew(signal);
    }
  }

  async #renew(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const sentAtMs = clock.monotonicMs();
    this.#record.observe(await this.#write(true, signal), clock.monotonicMs());
    this.#gain(sentAtMs);
  }

  /** Reads the Lease, and returns the next step. */
  async #poll(signal?: AbortSignal): Promise<LeaseStep> {
    const { client, clock } = this.#deps;
    const { namespace, name } = this.#options;
    const read = await client.get<Lease>(LEASES, { namespace, name }, this.#call(signal));
    this.#record.observe(read, clock.monotonicMs());
    return this.#record.step(clock.monotonicMs());
  }

  #write(isHeld: boolean, signal?: AbortSignal): Promise<Lease> {
    const { client, clock } = this.#deps;
    const current = this.#record.lease;
    const lease = leaseToWrite(current, this.#options, { wallMs: clock.wallMs(), isHeld });
    const call = this.#call(signal);
    return current === undefined ? client.create(LEASES, lease, call) : client.update(LEASES, lease, call);
  }

  #call(signal: AbortSignal | undefined) {
    // Time out after half the renew deadline, so that a second attempt still fits within it.
    return { timeoutMs: this.#options.renewDeadlineMs / 2, ...(signal === undefined ? {} : { signal }) };
  }

  #gain(sentAtMs: number): void {
    const { clock, logger, onChange } = this.#deps;
    this.#freshUntilMs = sentAtMs + this.#options.renewDeadlineMs;
    this.#expiry?.cancel();
    const leftMs = Math.max(0, this.#freshUntilMs - clock.monotonicMs());
    this.#expiry = clock.after(leftMs, () => this.#lose("the Lease could not be renewed in time"));
    if (this.#isLeading) return;
    this.#isLeading = true;
    logger.info({ identity: this.#options.identity }, "this operator acquired the Lease and is now active");
    onChange(true);
  }

  #lose(why: string): void {
    this.#expiry?.cancel();
    if (!this.#isLeading) return;
    this.#isLeading = false;
    this.#deps.logger.warn({ why }, "this operator lost the Lease and is no longer active");
    this.#deps.onChange(false);
  }

  async #release(): Promise<void> {
    try {
      await this.#write(false).catch(async (error) => {
        // `stop` may have aborted a renewal that the API server had already stored.
        // Our resourceVersion is then stale, and the release fails with a conflict. Read the Lease again and retry.
        if (!isConflict(error)) throw error;
        if ((await this.#poll()) === "renew") await this.#write(false);
      });
    } catch (error) {
      this.#deps.logger.info({ error: messageOf(error) }, "the Lease could not be released and will expire");
    }
  }
}

/** Whether a write failed because the Lease was changed, created or deleted since it was read. */
function isConflict(error: unknown): boolean {
  return statusOf(error) === 409 || statusOf(error) === 404;
}
