import { expect, test } from "vitest";
import { isTogether } from "../../../../node/meta/topology/together.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

/** Builds a topology. Each string in `slots` has one letter for each node of that slot, and a capital letter is a learner. */
function topologyOf(slots: string[], leaders: string | undefined, featureLevel: number) {
  const replicasOf = (nodes: string) =>
    [...nodes].map((node) => ({ node: node.toLowerCase(), isLearner: node !== node.toLowerCase() }));
  const assignments = new Map([[TABLE, slots.map((nodes) => ({ replicas: replicasOf(nodes) }))]]);
  return { featureLevel, tables: new Map([[TABLE, { leaders }]]), assignments } as unknown as Topology;
}

test.each([
  [["ab", "ba"], "Together", 2, true],
  [["abC", "ab"], "Together", 2, true],
  [["ab", "ac"], "Together", 2, false],
  [["ab", "a"], "Together", 2, false],
  [["ab", "ab"], undefined, 2, false],
  [["ab", "ab"], "Together", 1, false],
])(
  "isTogether for slots on nodes %j, with leaders=%s at feature level %i, is %s",
  (slots, leaders, level, expected) => {
    expect(isTogether(topologyOf(slots, leaders, level), TABLE)).toBe(expected);
  },
);
