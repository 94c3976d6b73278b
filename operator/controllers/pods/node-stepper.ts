/**
 * Sends the planned drain, undrain and retire requests to the manager.
 * Each request is conditional on a topology epoch: the plan's epoch for the first, and that of the previous reply for the others.
 * Replica moves change the epoch many times a second, so after a mismatch the request is retried with the current epoch.
 * If the node or the spec has changed meanwhile, there is no retry, and the next reconcile plans again.
 */

import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { NodeStepReply } from "../../../node/meta/api/node-steps-api.ts";
import { VOLUME_DRAIN_OWNER } from "../../../node/meta/api/replacement-api.ts";
import type { KubeObject } from "../../kube/core/api-object.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import { recordEvent } from "../cluster/cluster-events.ts";
import { type Blocker, retry } from "../core/task.ts";
import type { ManagerPort } from "../manager-port.ts";
import { DRAIN_OWNER, type NodeStep } from "./core/plan-spread.ts";

export interface StepCall {
  readonly runtime: Pick<OperatorRuntime, "isLeading" | "events">;
  readonly port: ManagerPort;
  readonly cluster: KubeObject;
  /** The topology epoch on which the plan is based. */
  readonly epoch: number;
}

const MAX_TRIES = 5;

/** Sends the steps in order. Stops at the first that fails, and returns the result of `toBlocker` for its error. */
export async function stepNodes(
  steps: readonly NodeStep[],
  call: StepCall,
  toBlocker: (step: NodeStep, error: OperatingError) => Blocker | undefined = toScaleInBlocker,
): Promise<Blocker | undefined> {
  let { epoch } = call;
  for (const step of steps) {
    // Only the leading operator may remove nodes, because a deposed operator may have an outdated spec.
    if (!call.runtime.isLeading) return undefined;
    try {
      const reply = await askWhileDue(step, call, epoch);
      epoch = reply.epoch;
      report(step, reply, call);
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
      return toBlocker(step, error);
    }
  }
  return undefined;
}

function toScaleInBlocker({ node }: NodeStep, error: OperatingError): Blocker {
  return retry("ScalingIn", `${node.name}: ${messageOf(error)}`);
}

async function askWhileDue(step: NodeStep, call: StepCall, plannedEpoch: number): Promise<NodeStepReply> {
  let epoch = plannedEpoch;
  for (let tries = 1; ; tries++) {
    try {
      return await ask(step, call.port, epoch);
    } catch (error) {
      const mayRepeat = codeOf(error) === "EpochChanged" && tries < MAX_TRIES;
      const later = mayRepeat ? await findEpochIfDue(step, call) : undefined;
      if (later === undefined) throw error;
      epoch = later;
    }
  }
}

/**
 * Decides whether to retry a drain, undrain or retirement that failed with `EpochChanged`.
 * Returns the epoch to retry with, or undefined if the node or the spec has changed since the step was planned.
 * The epoch is read before the node, so that any later change of the topology makes the retry fail too.
 */
async function findEpochIfDue({ node }: NodeStep, { port, cluster, runtime }: StepCall): Promise<number | undefined> {
  const { epoch, generation } = await port.cluster();
  const now = await port.node(node.id);
  const isSame = now.state === node.state && now.drainedBy === node.drainedBy && now.isAlive === node.isAlive;
  const isDue = isSame && !now.isSettling && generation === cluster.metadata.generation;
  return isDue && runtime.isLeading ? epoch : undefined;
}

/** Sends one step. The node is addressed by id, because a later node may reuse its name. */
function ask(
  { kind, node, owner = DRAIN_OWNER }: NodeStep,
  port: ManagerPort,
  expectedEpoch: number,
): Promise<NodeStepReply> {
  if (kind === "retire") return port.retire(node.id, { expectedEpoch, isForced: false });
  return port.drain(node.id, { expectedEpoch, isDraining: kind === "drain", owner });
}

function report({ kind, node, owner }: NodeStep, reply: NodeStepReply, call: StepCall): void {
  const held = reply.node.replicas;
  const fate = owner === VOLUME_DRAIN_OWNER ? "being drained for a new volume" : "being removed";
  const events = {
    drain: ["Draining", `${node.name} is ${fate}: it gets no new replicas${held > 0 ? `, and holds ${held}` : ""}`],
    undrain: ["Undrained", `${node.name} is no longer ${fate} and takes replicas again`],
    retire: ["Retired", `${node.name} has left the cluster permanently`],
  } as const;
  const [reason, message] = events[kind];
  recordEvent(call, { type: "Normal", reason, action: "Scale", message });
}
