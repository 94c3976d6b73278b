import { expect, test } from "vitest";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { findLossyLinks } from "../../../../operator/manager/api/lossy-links.ts";
import { memberReply } from "../../../support/operator/cluster-observations.ts";

test.each([
  ["a lossy link", 21, {}, 1],
  ["a node whose heartbeats are late", 21, { "id of a": 8000 }, 1],
  ["a healthy link, or an older node", undefined, {}, 0],
  ["a report of a node that has died since", 21, { "id of a": 30_000 }, 0],
  ["a link to a node that has died since", 21, { "id of b": 30_000 }, 0],
])("findLossyLinks decides whether to name a link: %s", (_, lossPercent, silences: Record<string, number>, count) => {
  const findings = findLossyLinks([memberReply("a", {}), memberReply("b", {}), memberReply("c", {})], {
    peersOf: (node) =>
      node === "id of a" ? [{ node: "id of b" as NodeId, isReachable: true, silentMs: 0, lossPercent }] : [],
    silentForMs: (node) => silences[node] ?? 0,
  });
  const text = expect.stringContaining("a loses packets to b");
  const figures = ["a loses 21 % of its packets to b"];
  expect(findings).toMatchObject(Array(count).fill({ reason: "PeerLinkLossy", nodes: ["a", "b"], text, figures }));
});
