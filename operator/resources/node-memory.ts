/**
 * Computes the default memory of a node's container from its cache size and I/O threads. Pure.
 * - A memory setting in the user's pod template overrides the default.
 * - Clusters that older operators created have no default.
 * - If a later release changes the default, no pod is restarted, because the amount is not in the pods' input hash.
 *   Pods get the new amount at their next restart.
 */

import { type OptionTable, readOptions } from "../../node/base/options.ts";
import { IO_THREAD_BYTES } from "../../node/base/process/io-threads.ts";
import { DEFAULT_CACHE_BYTES, memoryLimitFor } from "../../node/base/process/memory-limit.ts";
import type { NodeConfig } from "../api/v1alpha1/cluster/node-config.ts";

const MIB = 2 ** 20;

type Amounts = Readonly<Record<string, string>>;
export interface Resources {
  readonly requests?: Amounts;
  readonly limits?: Amounts;
}

/** The memory limit for a node with these options, in bytes, rounded up to a whole MiB. The options must be valid. */
export function nodeMemoryBytes(config: NodeConfig, table: OptionTable): number {
  return Math.ceil((memoryLimitFor(cacheBytesOf(config, table)) + ioThreadBytes(config)) / MIB) * MIB;
}

/**
 * The memory of a node's I/O threads, if `ioThreads` gives their number.
 * Counting automatically started threads would change the memory limit in the pods of existing clusters.
 */
export function ioThreadBytes({ ioThreads }: NodeConfig): number {
  const count = Number(ioThreads);
  return Number.isSafeInteger(count) && count > 0 ? count * IO_THREAD_BYTES : 0;
}

function cacheBytesOf({ cacheBytes }: NodeConfig, table: OptionTable): number {
  const option = table.cacheBytes;
  if (cacheBytes === undefined || option === undefined) return DEFAULT_CACHE_BYTES;
  const values = readOptions({ cacheBytes: option }, [{ describe: (name) => name, values: { cacheBytes } }]);
  return Number(values.cacheBytes);
}

/** The user's resources, with `memoryBytes` as the memory request and limit unless the user has set either. */
export function withMemory(user: Resources | undefined, memoryBytes: number): Resources {
  if (user?.requests?.memory !== undefined || user?.limits?.memory !== undefined) return user;
  const memory = showBytes(memoryBytes);
  return { ...user, requests: { ...user?.requests, memory }, limits: { ...user?.limits, memory } };
}

/** Formats bytes as a Kubernetes quantity, such as 768Mi. */
export function showBytes(bytes: number): string {
  return `${Math.ceil(bytes / MIB)}Mi`;
}
