/** `spec.nodes.storage.engine`, for the operator and `pika up`. Pure. */

import type { NodeReply } from "../../../../node/meta/api/manager-api.ts";
import type { StorageEngine } from "../../../../node/meta/storage-engine.ts";

/** The first version whose nodes have `--engine`. */
export const ENGINE_SINCE = "0.3.0";
export const ENGINE_FIELD = "nodes.storage.engine";

/** Releases before feature level 3 cannot open RocksDB. */
export const LEVEL_OF_ENGINE: Readonly<Record<StorageEngine, number>> = { LevelDB: 1, RocksDB: 3 };

/** The flag of `pika node`; none keeps the engine that the node has. */
export function engineFlagsOf(engine: StorageEngine | undefined): Readonly<Record<string, string>> {
  return engine === undefined ? {} : { engine: engine.toLowerCase() };
}

export function membersOf(nodes: readonly NodeReply[]): NodeReply[] {
  return nodes.filter(({ state }) => state !== "retired");
}
