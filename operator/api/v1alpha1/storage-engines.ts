/** `spec.nodes.storage.engine` and the engines that nodes report, for the operator, `pika up` and `pika status`. Pure. */

import type { NodeReply } from "../../../node/meta/manager-api.ts";
import type { StorageEngine } from "../../../node/meta/storage-engine.ts";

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

/** One line for each member that could not use the engine that it should have. */
export function describeBlockers(nodes: readonly NodeReply[], remedy: (name: string) => string): string[] {
  return membersOf(nodes).flatMap(({ name, load }) => {
    const blocker = load?.storage?.blocker?.replace(/\s+/g, " ").replace(/\.? ?$/, "");
    return blocker ? [`${name}: ${blocker}. ${remedy(name)}`] : [];
  });
}

/** Advice for a cluster whose spec names no engine; undefined if no node could be converted to RocksDB. */
export function recommendEngine(nodes: readonly NodeReply[], featureLevel: number): string | undefined {
  if (featureLevel < LEVEL_OF_ENGINE.RocksDB) return undefined;
  const members = membersOf(nodes);
  const old = members.filter(({ load }) => load?.storage?.engine === "LevelDB" && load.storage.blocker === undefined);
  if (old.length === 0) return undefined;
  return (
    `LevelDB is used by ${old.length} of ${members.length} nodes. RocksDB verifies checksums on every read, and is much faster ` +
    `when the data exceed memory. Set spec.${ENGINE_FIELD} to RocksDB to convert the nodes one at a time, or to LevelDB to keep it`
  );
}
