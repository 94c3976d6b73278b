/** Polls the managers for questions while somebody watches the cluster, and sends the answers. Otherwise it does nothing. */

import { messageOf } from "../../base/errors.ts";
import type { Service } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/log.ts";
import {
  INSIGHT_POLL_MS,
  insightAnswerReplySchema,
  insightPollReplySchema,
  MAX_QUESTIONS,
  type NodeAnswer,
  type NodeQuestion,
} from "../../meta/api/insight-relay.ts";
import type { ManagerAgent } from "../manager-agent.ts";

const POLL_TIMEOUT_MS = INSIGHT_POLL_MS + 3000;

export interface InsightAgentDeps {
  readonly agent: Pick<ManagerAgent, "ask" | "caller" | "onWatched">;
  readonly log: Logger;
  readonly answer: (question: NodeQuestion, signal: AbortSignal) => Promise<NodeAnswer>;
}

export class InsightAgent implements Service {
  readonly #deps: InsightAgentDeps;
  readonly #stopping = new AbortController();
  /**
   * The managers' questions that are being answered now. A repeat of such a question is skipped, so that work does not pile up on
   * a remote disk.
   */
  readonly #answering = new Map<string, Promise<void>>();
  #polling: Promise<void> | undefined;

  constructor(deps: InsightAgentDeps) {
    this.#deps = deps;
  }

  async start(): Promise<void> {
    this.#deps.agent.onWatched = () => {
      // If polling fails, the next heartbeat restarts it.
      this.#polling ??= this.#pollWhileWatched()
        .catch(() => undefined)
        .finally(() => {
          this.#polling = undefined;
        });
    };
  }

  async stop(): Promise<void> {
    this.#deps.agent.onWatched = undefined;
    this.#stopping.abort();
    await this.#polling;
    await Promise.all(this.#answering.values());
  }

  async #pollWhileWatched(): Promise<void> {
    const { agent } = this.#deps;
    for (let isWatched = true; isWatched;) {
      const reply = await agent.ask("POST", "/v1/insight/poll", {
        schema: insightPollReplySchema,
        body: { nodeId: agent.caller.nodeId },
        timeoutMs: POLL_TIMEOUT_MS,
        signal: this.#stopping.signal,
      });
      for (const { id, question } of reply.questions) if (question !== null) this.#begin(id, question);
      isWatched = reply.isWatched;
    }
  }

  #begin(id: number, question: NodeQuestion): void {
    const name = JSON.stringify(question);
    if (this.#answering.has(name) || this.#answering.size >= MAX_QUESTIONS) return;
    const answering = this.#answer(id, question, () => this.#answering.delete(name));
    this.#answering.set(name, answering);
  }

  async #answer(id: number, question: NodeQuestion, onDone: () => void): Promise<void> {
    const { agent, answer, log } = this.#deps;
    const { signal } = this.#stopping;
    try {
      const body = { nodeId: agent.caller.nodeId, id, answer: await answer(question, signal).finally(onDone) };
      await agent.ask("POST", "/v1/insight/answer", { schema: insightAnswerReplySchema, body, signal });
    } catch (error) {
      // A debug line is enough, because the manager reports that this node did not answer.
      if (!signal.aborted) log.debug({ question, reason: messageOf(error) }, "could not answer a manager's question");
    }
  }
}
