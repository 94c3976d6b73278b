/**
 * Delays each restart of a rolling update until the node has warmed its successors and handed over its slots. A node that is
 * already stopping has only a few seconds for that. The operator and `pika up` share this rule.
 *
 * Invariants:
 * - No restart waits for longer than HAND_OVER_WAIT_MS, whatever the managers answer.
 * - After that time the reservation is not renewed, so the leaders return if the restart is refused for long.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { RELIEF_LIMIT_MS } from "../../../node/meta/api/leadership-api.ts";
import type { PrepareRestartReply, RestartBatchRequest } from "../../../node/meta/api/restarts-api.ts";
import { WARMING_LIMIT_MS, type WarmingProgress } from "../../../node/meta/api/warming-api.ts";
import type { ManagerClient } from "../api/client.ts";
import { describeWarming, sampleWarming } from "./core/warming-text.ts";
import { RESERVED_MS } from "./reservations.ts";

export const HAND_OVER_WAIT_MS = WARMING_LIMIT_MS + RELIEF_LIMIT_MS;

export interface DueHandOver {
  readonly name: string;
  /** Identifies the node's process, so that its next restart can wait again. */
  readonly id: string;
  readonly batch?: RestartBatchRequest | undefined;
}

/** The nodes that have handed over together with the first node of a batch, and why the other candidates have not. */
export type PreparedBatch = Pick<PrepareRestartReply, "nodes" | "limit">;

interface Wait {
  readonly id: string;
  sinceMs: number;
  askedMs: number;
  isOver: boolean;
  reply?: PrepareRestartReply;
  shown?: WarmingProgress | undefined;
}

export class HandOverWaits {
  readonly #clock: Clock;
  /** Restarts are prepared one after the other, so only the latest wait matters. */
  #wait: Wait | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starts or continues the hand-over. Returns the reason to wait, or undefined if the node may restart. */
  async hold(due: DueHandOver, manager: Pick<ManagerClient, "prepareRestart">): Promise<string | undefined> {
    const nowMs = this.#clock.monotonicMs();
    // After a long pause the reservation has expired and the leaders are back, so the hand-over starts again.
    if (this.#wait?.id !== due.id || nowMs - this.#wait.askedMs > RESERVED_MS)
      this.#wait = { id: due.id, sinceMs: nowMs, askedMs: nowMs, isOver: false };
    const wait = this.#wait;
    wait.askedMs = nowMs;
    if (wait.isOver) return undefined;
    const reason = await this.#poll(due, wait, manager);
    wait.isOver = nowMs - wait.sinceMs >= HAND_OVER_WAIT_MS;
    return wait.isOver ? undefined : reason;
  }

  /** The batch that was prepared with the node. Undefined if no manager has prepared its restart. */
  batchOf(id: string): PreparedBatch | undefined {
    return this.#wait?.id === id ? this.#wait.reply : undefined;
  }

  async #poll(
    { name, batch }: DueHandOver,
    wait: Wait,
    manager: Pick<ManagerClient, "prepareRestart">,
  ): Promise<string | undefined> {
    const known = { waitedMs: Math.floor(wait.askedMs - wait.sinceMs), evicted: wait.reply?.wait.evicted ?? [] };
    try {
      wait.reply = await manager.prepareRestart(name, { ...(batch && { batch }), wait: known });
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
      // A node that the managers do not know has nothing to hand over.
      return error.code === "NotFound" ? undefined : `${describeWait(name, [])}: ${error.message}`;
    }
    const { isPrepared, nodes, warming } = wait.reply;
    wait.sinceMs = Math.min(wait.sinceMs, this.#clock.monotonicMs() - wait.reply.wait.waitedMs);
    if (isPrepared) return undefined;
    wait.shown = sampleWarming(wait.shown, warming);
    return `${describeWait(name, nodes)}${wait.shown ? `: ${describeWarming(wait.shown)}` : ""}`;
  }
}

function describeWait(name: string, others: readonly string[]): string {
  if (others.length === 0) return `${name} hands over its slots before it restarts`;
  return `${name} and ${others.length} more hand over their slots before they restart`;
}
