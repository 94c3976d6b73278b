/**
 * The memory of a node's container. It follows from its cache and its I/O threads, in clusters that were created since the operator
 * sets it; what the user's template says of memory stands instead. It is no input of pods: where a later release needs
 * another amount, pods get it when they are renewed for something else. Pure.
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

/** What a node with these options may use, in whole MiB. The options are valid. */
export function nodeMemoryBytes(config: NodeConfig, table: OptionTable): number {
  // Threads that a node starts by itself do not count, or the pods of existing clusters would change.
  const threadBytes = Math.max(0, Number(config.ioThreads ?? 0)) * IO_THREAD_BYTES;
  return Math.ceil((memoryLimitFor(cacheBytesOf(config, table)) + threadBytes) / MIB) * MIB;
}

function cacheBytesOf({ cacheBytes }: NodeConfig, table: OptionTable): number {
  const option = table.cacheBytes;
  if (cacheBytes === undefined || option === undefined) return DEFAULT_CACHE_BYTES;
  const values = readOptions({ cacheBytes: option }, [{ describe: (name) => name, values: { cacheBytes } }]);
  return Number(values.cacheBytes);
}

/** The user's resources, with that memory as request and limit where they say nothing of memory. */
export function withMemory(user: Resources | undefined, memoryBytes: number): Resources {
  if (user?.requests?.memory !== undefined || user?.limits?.memory !== undefined) return user;
  const memory = showBytes(memoryBytes);
  return { ...user, requests: { ...user?.requests, memory }, limits: { ...user?.limits, memory } };
}

/** As Kubernetes has it, such as 768Mi. */
export function showBytes(bytes: number): string {
  return `${Math.ceil(bytes / MIB)}Mi`;
}
