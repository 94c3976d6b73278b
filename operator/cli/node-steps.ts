/**
 * `pika drain` and `pika retire`: a node on its way out of a cluster. They say what the node holds, since nothing is
 * moved away from it in this release.
 */

import type {
  DrainRequest,
  NodeReply,
  NodeStepReply,
  RetireRequest,
  StatusReply,
  TableHolding,
} from "../../node/meta/manager-api.ts";
import { atEpoch } from "./at-epoch.ts";
import type { Output } from "./output.ts";

export interface NodeStepSource {
  status(): Promise<StatusReply>;
  node(idOrName: string): Promise<NodeReply>;
  drain(idOrName: string, request: DrainRequest): Promise<NodeStepReply>;
  retire(idOrName: string, request: RetireRequest): Promise<NodeStepReply>;
}

/** Of drainings that people asked for; the operator has one of its own, and cancels no others. */
const OWNER = "cli";

/** @throws the client's OperatingError where the step is refused. */
export async function runDrain(
  source: NodeStepSource,
  options: { readonly node: string; readonly isCancelled: boolean },
  output: Output,
): Promise<void> {
  const request = { isDraining: !options.isCancelled, owner: OWNER };
  const { node } = await atEpoch(source, (expectedEpoch) => source.drain(options.node, { ...request, expectedEpoch }));
  if (options.isCancelled) {
    output.line(`${node.name} is active: it takes new replicas again`);
    return;
  }
  output.line(`${node.name} is draining: it gets no new replicas`);
  if (node.replicas === 0) {
    output.line("it holds nothing: once it is stopped it can be retired");
    return;
  }
  output.line(`it holds ${node.replicas} replicas and leads ${node.leads} slots; this release does not move them:`);
  output.table(["TABLE", "REPLICAS", "LEADS", "NOWHERE ELSE"], (node.tables ?? []).map(holdingRow));
}

function holdingRow({ table, replicas, leads, only }: TableHolding): string[] {
  return [table, `${replicas}`, `${leads}`, `${only}`];
}

/** @throws the client's OperatingError where the step is refused. */
export async function runRetire(
  source: NodeStepSource,
  options: { readonly node: string; readonly isForced: boolean },
  output: Output,
): Promise<void> {
  // By its id, so that nobody else of that name is meant should the answer be lost.
  const { id } = await source.node(options.node);
  const { node } = await atEpoch(source, (expectedEpoch) =>
    source.retire(id, { expectedEpoch, isForced: options.isForced }),
  );
  output.line(`${node.name} (${node.id}) is retired: it is no member any more`);
  output.line("should its disk come back, it sets its data aside there and joins as a new node");
}
