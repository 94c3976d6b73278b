/** Functions that start test nodes, and stop them automatically when the test ends. */

import { onTestFinished } from "vitest";
import type { TableQuota } from "../../../node/meta/tables/table-quota.ts";
import { LinkedNodes, type LinkedOptions } from "./linked-nodes.ts";
import type { LiveNodeOptions } from "./live-node.ts";
import { LiveNode } from "./live-node.ts";
import type { HarnessOptions } from "./server-harness.ts";
import { Harness } from "./server-harness.ts";

export async function openNodes(options: LinkedOptions & { readonly quota?: TableQuota | undefined } = {}) {
  const nodes = new LinkedNodes(options);
  onTestFinished(() => nodes.stop());
  await nodes.start();
  if (options.quota) nodes.limit(options.quota);
  return nodes;
}

export function openHarness(options: HarnessOptions = {}): Promise<Harness> {
  const harness = new Harness(options);
  onTestFinished(() => harness.stop());
  return harness.start();
}

export async function openNode(options: LiveNodeOptions = {}): Promise<LiveNode> {
  const node = await LiveNode.start(options);
  onTestFinished(() => node.stop());
  return node;
}
