/** `pika drain` and `pika retire`, which remove a node from a cluster. */

import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import type { DrainPreview } from "../../../node/meta/api/insight-api.ts";
import type { NodeReply, StatusReply, TableHolding } from "../../../node/meta/api/manager-api.ts";
import type { DrainRequest, NodeStepReply, RetireRequest } from "../../../node/meta/api/node-steps-api.ts";
import { atEpoch, type StepDeps, untilAnswered } from "./at-epoch.ts";
import { awaitMoves } from "./move-wait.ts";

export interface NodeStepSource {
  status(): Promise<StatusReply>;
  node(idOrName: string): Promise<NodeReply>;
  drain(idOrName: string, request: DrainRequest): Promise<NodeStepReply>;
  previewDrain(idOrName: string): Promise<DrainPreview>;
  retire(idOrName: string, request: RetireRequest): Promise<NodeStepReply>;
}

/**
 * `pika drain` and the console tag their drains with this `owner`.
 * The operator cancels only drains with its own tag, so it leaves these alone.
 */
export const DRAIN_OWNER = "cli";

/** Says how many replicas a drain cannot move, and why, in one clause each. Empty if all can move. */
export function explainKept({ replicas, kept, obstacles }: DrainPreview): string[] {
  if (kept === 0) return [];
  return [`${kept} of its ${countOf(replicas, "replica")} cannot move now`, ...obstacles.map(({ text }) => text)];
}

/**
 * Runs `pika drain`. Errors of the manager client are passed on.
 * @throws OperatingError `MovesBlocked` or `NotDraining` if the replicas do not move off the node.
 */
export async function runDrain(
  source: NodeStepSource,
  options: { readonly node: string; readonly isCancelled: boolean; readonly waits: boolean },
  deps: StepDeps,
): Promise<void> {
  const { output } = deps;
  const request = { isDraining: !options.isCancelled, owner: DRAIN_OWNER };
  const { node } = await untilAnswered(deps, () =>
    atEpoch(source, (expectedEpoch) => source.drain(options.node, { ...request, expectedEpoch })),
  );
  if (options.isCancelled) {
    output.line(`${node.name} is active: it takes new replicas again`);
    return;
  }
  output.line(`${node.name} is draining: it gets no new replicas`);
  if (node.replicas > 0) {
    const warnings = explainKept(await untilAnswered(deps, () => source.previewDrain(node.id)));
    const held = `it holds ${countOf(node.replicas, "replica")} and leads ${countOf(node.leads, "slot")}`;
    output.line(warnings.length === 0 ? `${held}; they move to other nodes:` : `${held}:`);
    output.table(["TABLE", "REPLICAS", "LEADS", "NOWHERE ELSE"], (node.tables ?? []).map(holdingRow));
    for (const warning of warnings) output.line(`warning: ${warning}`);
    if (!options.waits) return;
    await untilEmpty(source, node, deps);
  }
  output.line("it holds nothing: once it is stopped it can be retired");
}

function untilEmpty(source: NodeStepSource, { id, name }: NodeReply, deps: StepDeps): Promise<void> {
  const isReached = async () => {
    const { state, replicas } = await source.node(id);
    if (state === "active") throw new OperatingError("NotDraining", `the drain of ${name} was cancelled`);
    return replicas === 0;
  };
  return awaitMoves(
    source,
    { isReached, isBlockedBy: ({ reason, nodes }) => reason === "Cancelled" || nodes.includes(name) },
    deps,
  );
}

function holdingRow({ table, replicas, leads, only }: TableHolding): string[] {
  return [table, `${replicas}`, `${leads}`, `${only}`];
}

/**
 * Runs `pika retire`. Errors of the manager client are passed on.
 * @throws OperatingError `MovesBlocked` or `NotDraining` if the replicas do not move off the node.
 */
export async function runRetire(
  source: NodeStepSource,
  options: { readonly node: string; readonly isForced: boolean },
  deps: StepDeps,
): Promise<void> {
  const { output } = deps;
  // Retire the node by id, so that a retry after a lost reply cannot hit another node with the same name.
  const node = await source.node(options.node);
  const { isForced } = options;
  const retire = () => atEpoch(source, (expectedEpoch) => source.retire(node.id, { expectedEpoch, isForced }));
  await retire().catch(async (error: unknown) => {
    if (codeOf(error) !== "HoldsReplicas" || isForced) throw error;
    output.line(`${node.name} still holds replicas: waiting for them to move`);
    await untilEmpty(source, node, deps);
    await retire();
  });
  output.line(`${node.name} (${node.id}) is retired: it is no longer a member of the cluster`);
  output.line("if it starts again with its old disk, it quarantines the data and joins as a new node");
}
