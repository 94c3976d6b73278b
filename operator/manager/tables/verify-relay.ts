/**
 * Passes the steps of `pika verify` to nodes, which long-poll for them, and passes their results back.
 * It keeps a step only while its caller waits.
 */

import { randomHex } from "../../../node/base/auth/mac.ts";
import { type Clock, delay } from "../../../node/base/clock.ts";
import {
  MAX_VERIFY_STEPS,
  VERIFY_POLL_MS,
  type VerifyPollReply,
  type VerifyResultRequest,
  type VerifyState,
  type VerifyStep,
} from "../../../node/meta/api/verify-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";

/**
 * How long to wait for a node's result. A node may take up to one second.
 * The wait must be shorter than the timeout of `ManagerClient`.
 */
const RESULT_WAIT_MS = 3000;

interface RelayedStep {
  readonly step: VerifyStep;
  readonly answered: AbortController;
  isSent: boolean;
  result?: VerifyState;
}

interface Mailbox {
  readonly steps: Map<string, RelayedStep>;
  /** Aborting this wakes the node's latest long poll, so that a new `pika verify` step reaches the node at once. */
  poll?: AbortController;
}

export class VerifyRelay {
  readonly #clock: Clock;
  readonly #mailboxes = new Map<NodeId, Mailbox>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Sends a step to the node and returns its result. Undefined on timeout, or if the node has too many pending steps. */
  async send(node: NodeId, step: VerifyStep, signal: AbortSignal): Promise<VerifyState | undefined> {
    const { steps, poll } = this.#mailboxOf(node);
    if (steps.size >= MAX_VERIFY_STEPS) return undefined;
    const id = randomHex(16);
    const relayed: RelayedStep = { step, answered: new AbortController(), isSent: false };
    steps.set(id, relayed);
    poll?.abort("step");
    await this.#wait(RESULT_WAIT_MS, [signal, relayed.answered.signal]);
    steps.delete(id);
    return relayed.result;
  }

  /**
   * Returns the `pika verify` steps that have not been sent to the node yet.
   * If there are none, waits up to `VERIFY_POLL_MS` for one.
   */
  async poll(node: NodeId, signal: AbortSignal): Promise<VerifyPollReply> {
    const mailbox = this.#mailboxOf(node);
    const findUnsent = (): [string, RelayedStep][] => [...mailbox.steps].filter(([, { isSent }]) => !isSent);
    const poll = new AbortController();
    mailbox.poll = poll;
    if (findUnsent().length === 0) await this.#wait(VERIFY_POLL_MS, [signal, poll.signal]);
    // Send no steps to an aborted or superseded poll, because the node will not read the reply.
    const unsent = signal.aborted || mailbox.poll !== poll ? [] : findUnsent();
    for (const [, relayed] of unsent) relayed.isSent = true;
    return { steps: unsent.map(([id, { step }]) => ({ id, step })) };
  }

  noteResult({ nodeId, id, result }: VerifyResultRequest): void {
    const relayed = this.#mailboxes.get(nodeId)?.steps.get(id);
    if (relayed === undefined) return;
    relayed.result = result;
    relayed.answered.abort("answered");
  }

  /** Ends all long polls, so that the nodes reconnect to the next leading manager. */
  close(): void {
    for (const { poll } of this.#mailboxes.values()) poll?.abort("closed");
  }

  #mailboxOf(node: NodeId): Mailbox {
    const mailbox = this.#mailboxes.getOrInsertComputed(node, () => ({ steps: new Map() }));
    return mailbox;
  }

  async #wait(delayMs: number, signals: AbortSignal[]): Promise<void> {
    await delay(this.#clock, delayMs, AbortSignal.any(signals)).catch(() => undefined);
  }
}
