import { expect, test } from "vitest";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { findBrokenLinks } from "../../../../operator/manager/api/broken-links.ts";
import { memberReply } from "../../../support/operator/cluster-observations.ts";

test.each([
  ["a lasting broken link to a leader", 90_000, 90_000, 1, ["PeerUnreachable"]],
  ["a link that broke a moment ago", 5000, 90_000, 1, []],
  ["a leader that has just restarted", 600_000, 5000, 1, []],
  ["a peer that leads nothing", 90_000, 90_000, 0, []],
])("findBrokenLinks decides whether to report an unreachable peer: %s", (_, silentMs, readyForMs, leads, reasons) => {
  const members = [memberReply("a", { isReady: true }), memberReply("b", { isReady: true, leads })];
  const faults = findBrokenLinks(members, {
    peersOf: (node) => (node === "id of a" ? [{ node: "id of b" as NodeId, isReachable: false, silentMs }] : []),
    readyForMs: () => readyForMs,
  });
  expect(faults.map(({ reason }) => reason)).toEqual(reasons);
  for (const { text } of faults) expect(text).toContain("a cannot reach b");
});
