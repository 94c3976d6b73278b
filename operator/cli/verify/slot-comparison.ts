/**
 * Makes one attempt to hash all replicas of a slot at the same log index, while clients keep writing:
 * 1. The followers stop applying log entries, so that none of them can pass the position chosen in step 2.
 * 2. The leader takes a snapshot, and reports the snapshot's log position.
 * 3. Each follower applies its log up to that position, takes a snapshot, and resumes.
 * If a replica fails at any step, the attempt continues without it.
 */

import { randomHex } from "../../../node/base/auth/mac.ts";
import { codeOf, messageOf } from "../../../node/base/errors.ts";
import type { VerifyPosition, VerifyState, VerifyStep } from "../../../node/meta/api/verify-api.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { Replica } from "../../../node/meta/topology/topology.ts";
import type { ReplicaFinding } from "./slot-verdict.ts";

export interface StepSender {
  verifyStep(node: NodeId, step: VerifyStep): Promise<VerifyState>;
}

export interface ComparedSlot {
  readonly table: TableId;
  readonly slot: number;
  readonly leader: Replica;
  readonly followers: readonly Replica[];
}

export interface SlotAttempt {
  readonly index: number | null;
  readonly findings: ReadonlyMap<NodeId, ReplicaFinding>;
  /** Whether the hashing of some replica was interrupted, for example by a failover. If so, the slot is worth another attempt. */
  readonly isInterrupted: boolean;
  /** The nodes that did not answer their last request. */
  readonly silent: readonly NodeId[];
}

/**
 * Hashes the slot's replicas at the same log index, and returns each replica's result.
 * If the signal aborts, it asks the nodes to cancel their jobs, and then throws the signal's reason.
 */
export async function compareSlot(sender: StepSender, target: ComparedSlot, signal: AbortSignal): Promise<SlotAttempt> {
  const leader = new RemoteJob(sender, target, target.leader);
  const followers = target.followers.map((replica) => new RemoteJob(sender, target, replica));
  const jobs = [leader, ...followers];
  try {
    // Contact all nodes first, so that an unreachable node is detected before any follower is paused.
    await Promise.all(jobs.map((job) => job.send("open")));
    if (!leader.isEnded) await Promise.all(followers.map((job) => job.send("pause")));
    do await leader.send("hash");
    while (leader.state.state === "seeking" && !signal.aborted);
    const at = "position" in leader.state ? leader.state.position : undefined;
    if (at !== undefined) await Promise.all(jobs.map((job) => job.finish(at, signal)));
    signal.throwIfAborted();
    return {
      index: at?.index ?? null,
      findings: new Map(jobs.map((job) => [job.node, toFinding(job.state)])),
      isInterrupted: jobs.some(({ state }) => state.state === "failed" && state.cause === "interrupted"),
      silent: jobs.filter(({ isSilent }) => isSilent).map(({ node }) => node),
    };
  } finally {
    await Promise.all(jobs.map((job) => job.cancel()));
  }
}

function toFinding(state: VerifyState): ReplicaFinding {
  if (state.state === "done") return { result: "hashed", keyCount: state.keyCount, hash: state.hash };
  if (state.state !== "failed") return { result: "notCompared", reason: "the leader named no log index" };
  return { result: state.cause === "damaged" ? "damaged" : "notCompared", reason: state.reason };
}

/** The client side of the job that hashes one replica on its node (node/member/verify/verify-job.ts). */
class RemoteJob {
  readonly node: NodeId;
  state: VerifyState = { state: "open" };
  isSilent = false;
  readonly #sender: StepSender;
  readonly #names: Omit<VerifyStep, "action">;

  constructor(sender: StepSender, { table, slot }: ComparedSlot, replica: Replica) {
    this.node = replica.node;
    this.#sender = sender;
    this.#names = { job: randomHex(16), table, slot, replica: replica.id };
  }

  get isEnded(): boolean {
    return this.state.state === "done" || this.state.state === "failed";
  }

  async send(action: VerifyStep["action"], at?: VerifyPosition): Promise<void> {
    if (this.isEnded) return;
    try {
      this.state = await this.#sender.verifyStep(this.node, { ...this.#names, action, at });
    } catch (error) {
      if (codeOf(error) === undefined) throw error;
      // The action `wait` polls the node for the hash that it is computing.
      // Tolerate one failed poll in a row, so that a lost request does not waste a long computation.
      const isRepeated = action === "wait" && !this.isSilent;
      this.isSilent = true;
      if (!isRepeated) this.state = { state: "failed", cause: "interrupted", reason: messageOf(error) };
      return;
    }
    this.isSilent = false;
  }

  async finish(at: VerifyPosition, signal: AbortSignal): Promise<void> {
    if (this.state.state === "paused") await this.send("hash", at);
    while (!this.isEnded && !signal.aborted) await this.send("wait");
  }

  /** Cancels the job. Errors are ignored, because an unreachable node cancels the job by itself. */
  async cancel(): Promise<void> {
    if (!this.isEnded) await this.#sender.verifyStep(this.node, { ...this.#names, action: "close" }).catch(() => {});
  }
}
