/**
 * Checks that each component, and a node's cache, fits into its container's memory limit.
 * This is only a warning, because such a cluster still runs. Pure.
 */

import type { OptionTable } from "../../../../node/base/options.ts";
import { nanosOf } from "../../../kube/core/quantity.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { nodeMemoryBytes, type Resources, showBytes } from "../../../resources/node-memory.ts";
import type { ClusterSpec } from "../../core/cluster-observation.ts";
import { makeCondition } from "../../core/conditions.ts";
import { listLowLimits } from "../../core/memory-limits.ts";

export function judgeMemory(spec: ClusterSpec, table: OptionTable): Condition | undefined {
  const ofCache = findCacheAboveLimit(spec, table);
  const messages = [...(ofCache ? [ofCache] : []), ...listLowLimits(spec)];
  if (messages.length === 0) return undefined;
  const reason = ofCache ? "CacheAboveLimit" : "MemoryLimitLow";
  return makeCondition("MemoryAtRisk", true, { reason, message: messages.join("\n") });
}

function findCacheAboveLimit({ nodes }: ClusterSpec, table: OptionTable): string | undefined {
  const { cacheBytes } = nodes.config;
  const limit = (nodes.podTemplate?.resources as Resources | undefined)?.limits?.memory;
  if (cacheBytes === undefined || limit === undefined) return undefined;
  const neededBytes = nodeMemoryBytes(nodes.config, table);
  const limitNanos = nanosOf(String(limit));
  if (limitNanos === undefined || BigInt(neededBytes) * 1_000_000_000n <= limitNanos) return undefined;
  return (
    `spec.nodes.config.cacheBytes is ${cacheBytes}: with it a node may use ${showBytes(neededBytes)}, and Kubernetes kills it ` +
    `above its limit of ${limit}. Raise spec.nodes.podTemplate.resources.limits.memory, or lower cacheBytes`
  );
}
