/** Reports nodes that cannot convert their database, and clusters that could use a better storage engine. Pure. */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { ENGINE_FIELD, LEVEL_OF_ENGINE } from "../../api/v1alpha1/cluster/storage-engines.ts";
import type { ClusterFacts, RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";

export function findEngineBlockers({ nodes }: Pick<ClusterFacts, "nodes">): Finding[] {
  return nodes.flatMap(({ name, load }) => {
    const blocker = load?.storage?.blocker?.replace(/\s+/g, " ").replace(/\.? ?$/, "");
    if (!blocker) return [];
    return makeFinding("EngineBlocked", {
      title: `${name} cannot convert its database`,
      text: `${name}: ${blocker}`,
      remedy: "the node tries again when it restarts",
      nodes: [name],
    });
  });
}

/**
 * Recommends RocksDB unless the user has chosen an engine. The managers do not know `spec.nodes.storage.engine`, so this checks
 * the `--engine` flag that the nodes report.
 */
export function findOlderEngine({ nodes, status }: RuleInput): Finding[] {
  const isChosen = nodes.some(({ load }) => load?.storage?.requested !== undefined);
  if (isChosen || status.featureLevel < LEVEL_OF_ENGINE.RocksDB) return [];
  const old = nodes.filter(({ load }) => load?.storage?.engine === "LevelDB" && load.storage.blocker === undefined);
  if (old.length === 0) return [];
  return [
    makeFinding("OlderEngine", {
      title: "Nodes use LevelDB",
      text: `LevelDB is used by ${old.length} of ${nodes.length} nodes: RocksDB verifies checksums on every read, and is much faster when the data exceed memory`,
      remedy: `set spec.${ENGINE_FIELD} to RocksDB to convert the nodes one at a time, or to LevelDB to keep it`,
    }),
  ];
}
