/** A node's requests to the managers about lease votes, in-sync sets and hand-overs (meta/api/leadership-api.ts). */

import { type Clock, delay } from "../base/clock.ts";
import { codeOf, messageOf } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import {
  changedReplySchema,
  grantReplySchema,
  type HandedSlot,
  type HandOverReply,
  handOverReplySchema,
  RELIEF_LIMIT_MS,
  type SetChanges,
} from "../meta/api/leadership-api.ts";
import { STOP_WARMING_LIMIT_MS, type WarmingOrder } from "../meta/api/warming-api.ts";
import { GRANT_MS } from "../meta/lease-rules.ts";
import type { Topology } from "../meta/topology/topology.ts";
import type { ManagerPort } from "../replication/manager-port.ts";
import type { ManagerAgent } from "./manager-agent.ts";

/** How long a node that stops waits for managers that are electing a leader. */
const ELECTION_WAIT_MS = 5000;
const ASK_AGAIN_MS = 25;
const CALL_TIMEOUT_MS = 1500;

export class LeadershipCalls implements ManagerPort {
  readonly #agent: ManagerAgent;
  readonly #clock: Clock;
  readonly #logger: Logger;

  constructor(agent: ManagerAgent, clock: Clock, logger: Logger) {
    this.#agent = agent;
    this.#clock = clock;
    this.#logger = logger;
  }

  get kept(): Topology | undefined {
    return this.#agent.topologySaver.kept;
  }

  get keptAtStart(): Topology | undefined {
    return this.#agent.keptAtStart;
  }

  get lastReply(): ManagerPort["lastReply"] {
    return this.#agent.lastReply;
  }

  onKept(changed: () => void): () => void {
    return this.#agent.topologySaver.onKept(changed);
  }

  onWarmingOrders(follow: (orders: readonly WarmingOrder[]) => void): () => void {
    this.#agent.onWarmingOrders = follow;
    return () => {
      this.#agent.onWarmingOrders = undefined;
    };
  }

  heartbeatNow(): void {
    this.#agent.heartbeatNow();
  }

  async askGrant(epoch: number): Promise<number> {
    const call = { schema: grantReplySchema, body: { ...this.#agent.caller, epoch }, timeoutMs: GRANT_MS };
    const reply = await this.#agent.ask("POST", "/v1/nodes/grant", call).catch(() => undefined);
    return reply?.grantMs ?? 0;
  }

  async reportSteppedDown(slots: readonly HandedSlot[]): Promise<boolean> {
    const call = { schema: changedReplySchema, body: { ...this.#agent.caller, slots }, timeoutMs: CALL_TIMEOUT_MS };
    return (await this.#agent.ask("POST", "/v1/nodes/stepped-down", call).catch(() => undefined)) !== undefined;
  }

  async changeSets(changes: SetChanges): Promise<void> {
    const call = {
      schema: changedReplySchema,
      body: { ...this.#agent.caller, ...changes },
      timeoutMs: CALL_TIMEOUT_MS,
    };
    await this.#agent.ask("POST", "/v1/nodes/in-sync-sets", call).catch(() => undefined);
  }

  /**
   * Hands over this node's slots before it stops. Resolves when no more slots can be handed over, or after RELIEF_LIMIT_MS.
   * Warming gets up to `warmingMs` on top of that, so that it cannot make a hand-over miss that limit.
   */
  async relieve(warmingMs: number = STOP_WARMING_LIMIT_MS): Promise<void> {
    const agent = this.#agent;
    if (!agent.isConfirmed) return;
    const warmUntilMs = this.#clock.monotonicMs() + warmingMs;
    let untilMs = this.#clock.monotonicMs() + RELIEF_LIMIT_MS;
    try {
      let reply = await this.#askRelief(warmUntilMs);
      // The reply to the next heartbeat brings the orders.
      if (reply.warming !== undefined) agent.heartbeatNow();
      while (
        (reply.pending > 0 || (agent.current()?.epoch ?? 0) < reply.epoch) &&
        this.#clock.monotonicMs() < untilMs
      ) {
        if (reply.warming !== undefined) untilMs = Math.min(this.#clock.monotonicMs(), warmUntilMs) + RELIEF_LIMIT_MS;
        await delay(this.#clock, ASK_AGAIN_MS);
        reply = await this.#askRelief(warmUntilMs);
      }
      const slots = reply.pending + reply.kept;
      if (slots > 0)
        this.#logger.info({ slots }, "some slots cannot be handed over, and are unavailable until this node is back");
    } catch (error) {
      this.#logger.warn({ reason: messageOf(error) }, "the node stops without handing its slots over");
    }
  }

  /**
   * Asks the managers to hand over this node's slots, with retries.
   * Throws if no manager is reachable, or none becomes the leader in time.
   */
  async #askRelief(warmUntilMs: number): Promise<HandOverReply> {
    const { nodeId, startId } = this.#agent.caller;
    const untilMs = this.#clock.monotonicMs() + ELECTION_WAIT_MS;
    for (let unreached = 0; ; await delay(this.#clock, ASK_AGAIN_MS)) {
      const warmingMs = Math.max(0, Math.floor(warmUntilMs - this.#clock.monotonicMs()));
      const call = { schema: handOverReplySchema, body: { startId, warmingMs }, timeoutMs: CALL_TIMEOUT_MS };
      try {
        return await this.#agent.ask("POST", `/v1/nodes/${nodeId}/hand-over`, call);
      } catch (error) {
        unreached = ["NoLeader", "StoreUnavailable", "Busy"].includes(codeOf(error) ?? "") ? 0 : unreached + 1;
        if (unreached > this.#agent.managers.length || this.#clock.monotonicMs() > untilMs) throw error;
      }
    }
  }
}
