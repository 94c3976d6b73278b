/** A node's jobs for `pika verify`, and the steps that drive them. A job that gets no step for a while is cancelled. */

import type { Clock, Timer } from "../../base/clock.ts";
import type { VerifyState, VerifyStep } from "../../meta/api/verify-api.ts";
import type { SlotHost } from "../../shard/replica/slot-host.ts";
import { VerifyJob } from "./verify-job.ts";

const MAX_RUNNING_JOBS = 2;
/** Ended jobs are kept in case a step is repeated. The oldest is dropped when the node has this many jobs. */
const MAX_JOBS = 64;
const ABANDONED_MS = 10_000;
/** The longest time that a request of `pika verify` waits for its job. After that, it gets the job's current state. */
const ANSWER_MS = 1000;

interface KeptJob {
  readonly job: VerifyJob;
  expiry?: Timer;
}

export class VerifyJobs {
  readonly #host: Pick<SlotHost, "find">;
  readonly #clock: Clock;
  readonly #jobs = new Map<string, KeptJob>();
  readonly #closing = new Set<Promise<void>>();

  constructor(host: Pick<SlotHost, "find">, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
  }

  async run(step: VerifyStep): Promise<VerifyState> {
    const refusal = step.action === "open" && !this.#jobs.has(step.job) ? this.#open(step) : undefined;
    const kept = this.#jobs.get(step.job);
    if (kept === undefined) {
      const reason = refusal ?? "the node has restarted, or has cancelled the job after a timeout";
      return { state: "failed", cause: "interrupted", reason };
    }
    const { job } = kept;
    kept.expiry?.cancel();
    kept.expiry = this.#clock.after(ABANDONED_MS, () => this.#close(step.job));
    if (step.action === "pause") job.pause();
    else if (step.action === "close") this.#close(step.job);
    else if (step.action === "wait") await this.#awaitBriefly(job.ended);
    else if (step.action === "hash") {
      job.hash(step.at);
      await this.#awaitBriefly(job.pinned);
    }
    return job.state;
  }

  /** Cancels all jobs. Resolves when their snapshots are closed. */
  async stop(): Promise<void> {
    for (const id of this.#jobs.keys()) this.#close(id);
    await Promise.all(this.#closing);
  }

  /** Creates a job. Returns the reason for a refusal, or undefined on success. */
  #open({ job, table, slot, replica }: VerifyStep): string | undefined {
    const found = this.#host.find(table, slot);
    if (found?.replica !== replica) return "the node does not have the replica";
    const ended = [...this.#jobs].filter(([, kept]) => kept.job.isEnded);
    if (this.#jobs.size - ended.length >= MAX_RUNNING_JOBS) return "the node is busy with other runs of pika verify";
    if (this.#jobs.size >= MAX_JOBS && ended[0] !== undefined) this.#close(ended[0][0]);
    this.#jobs.set(job, { job: new VerifyJob(found, this.#clock) });
    return undefined;
  }

  #close(id: string): void {
    const kept = this.#jobs.get(id);
    if (kept === undefined) return;
    this.#jobs.delete(id);
    kept.expiry?.cancel();
    kept.job.fail("interrupted", "the node has cancelled the job");
    const { idle } = kept.job;
    this.#closing.add(idle);
    void idle.then(() => this.#closing.delete(idle));
  }

  async #awaitBriefly(event: Promise<void>): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#clock.after(ANSWER_MS, resolve);
    await Promise.race([event, promise]);
    timer.cancel();
  }
}
