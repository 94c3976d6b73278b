/** Long-polls the managers for the steps of `pika verify`, runs them, and reports their results. */

import { type Clock, delay } from "../../base/clock.ts";
import type { Service } from "../../base/lifecycle.ts";
import {
  VERIFY_POLL_MS,
  type VerifyPollReply,
  verifyPollReplySchema,
  verifyResultReplySchema,
} from "../../meta/api/verify-api.ts";
import type { SlotHost } from "../../shard/replica/slot-host.ts";
import type { ManagerAgent } from "../manager-agent.ts";
import { VerifyJobs } from "./verify-jobs.ts";

const RETRY_MS = 1000;
const POLL_TIMEOUT_MS = VERIFY_POLL_MS + 3000;

export class VerifyAgent implements Service {
  readonly #agent: ManagerAgent;
  readonly #clock: Clock;
  readonly #jobs: VerifyJobs;
  readonly #stopping = new AbortController();
  #polling: Promise<void> = Promise.resolve();

  constructor(agent: ManagerAgent, host: SlotHost, clock: Clock) {
    this.#agent = agent;
    this.#clock = clock;
    this.#jobs = new VerifyJobs(host, clock);
  }

  async start(): Promise<void> {
    this.#polling = this.#keepPolling();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#polling;
    await this.#jobs.stop();
  }

  async #keepPolling(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      // Ignore the error, because the heartbeat loop already logs unreachable managers.
      const reply = await this.#poll().catch(() => undefined);
      if (reply === undefined) await delay(this.#clock, RETRY_MS, signal).catch(() => undefined);
      // Ignore errors. If a step's result is lost, `pika verify` repeats the step or gives up.
      else for (const relayed of reply.steps) this.#run(relayed).catch(() => undefined);
    }
  }

  /** Polls the managers for the next steps of `pika verify`. Returns undefined without polling if the node is not registered yet. */
  async #poll(): Promise<VerifyPollReply | undefined> {
    const agent = this.#agent;
    if (!agent.isConfirmed) return undefined;
    return await agent.ask("POST", "/v1/verify/poll", {
      schema: verifyPollReplySchema,
      body: { nodeId: agent.caller.nodeId },
      timeoutMs: POLL_TIMEOUT_MS,
      signal: this.#stopping.signal,
    });
  }

  async #run({ id, step }: VerifyPollReply["steps"][number]): Promise<void> {
    const body = { nodeId: this.#agent.caller.nodeId, id, result: await this.#jobs.run(step) };
    const call = { schema: verifyResultReplySchema, body, signal: this.#stopping.signal };
    await this.#agent.ask("POST", "/v1/verify/result", call);
  }
}
