/** Reports nodes whose database indexes are outgrowing their memory. Pure. */

import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { isIndexMemoryLow } from "../../../node/meta/reports/index-report.ts";
import type { RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";
import { joinNames } from "../wording.ts";

const MIB = 2 ** 20;

/**
 * Returns a single finding for all nodes that are short of index memory, because all nodes have the same memory limit.
 * The finding recommends the highest limit that any of them needs.
 */
export function findLowIndexMemory({ nodes, previous }: RuleInput): Finding[] {
  const known = previous.filter(({ reason }) => reason === "IndexMemoryLow").flatMap((one) => one.nodes ?? []);
  const found = nodes.flatMap(({ name, isAlive, load }) => {
    const indexes = isAlive ? load?.storage?.indexes : undefined;
    return indexes && isIndexMemoryLow(indexes, known.includes(name)) ? [{ name, ...indexes }] : [];
  });
  if (found.length === 0) return [];
  const names = found.map(({ name }) => name);
  const mib = Math.ceil(Math.max(...found.map(({ recommendedBytes }) => recommendedBytes)) / MIB);
  const quantity = mib % 1024 === 0 ? `${mib / 1024}Gi` : `${mib}Mi`;
  return [
    makeFinding("IndexMemoryLow", {
      title: `Memory for indexes is low on ${joinNames(names)}`,
      text: `the database's indexes are outgrowing the memory of ${joinNames(names)}, and uncached reads slow down once they do not fit`,
      remedy: `raise the memory limit to ${quantity} (spec.nodes.podTemplate.resources, and spec.nodes.config.memoryBytes if it is set), or add nodes`,
      nodes: names,
      figures: found.map(
        ({ name, neededBytes, limitBytes }) =>
          `${name}: indexes and filters need ${formatBytes(neededBytes)}, and may take ${formatBytes(limitBytes)}`,
      ),
    }),
  ];
}
