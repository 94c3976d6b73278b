/** Constants and helpers for `spec.nodes.storage.engine`, shared by the operator and `pika up`. Pure. */

import type { NodeReply } from "../../../../node/meta/api/manager-api.ts";
import type { StorageEngine } from "../../../../node/meta/storage-engine.ts";

export const ENGINE_FIELD = "nodes.storage.engine";

/** The `--engine` flag of `pika node`. Without the flag, a node keeps its current engine. */
export function engineFlagsOf(engine: StorageEngine | undefined): Readonly<Record<string, string>> {
  return engine === undefined ? {} : { engine: engine.toLowerCase() };
}

export function membersOf(nodes: readonly NodeReply[]): NodeReply[] {
  return nodes.filter(({ state }) => state !== "retired");
}
