import { expect, test } from "vitest";
import { isTogether } from "../../../../node/meta/topology/together.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

/** Builds a topology. Each string in `slots` has one letter for each node of that slot, and a capital letter is a learner. */
function topologyOf(slots: string[], leaders: string | undefined) {
  const replicasOf = (nodes: string) =>
    [...nodes].map((node) => ({ node: node.toLowerCase(), isLearner: node !== node.toLowerCase() }));
  const assignments = new Map([[TABLE, slots.map((nodes) => ({ replicas: replicasOf(nodes) }))]]);
  return { tables: new Map([[TABLE, { leaders }]]), assignments } as unknown as Topology;
}

test.each([
  [["ab", "ba"], "Together", true],
  [["abC", "ab"], "Together", true],
  [["ab", "ac"], "Together", false],
  [["ab", "a"], "Together", false],
  [["ab", "ab"], undefined, false],
])("isTogether for slots on nodes %j, with leaders=%s, is %s", (slots, leaders, expected) => {
  expect(isTogether(topologyOf(slots, leaders), TABLE)).toBe(expected);
});
