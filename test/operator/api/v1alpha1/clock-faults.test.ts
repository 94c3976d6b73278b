import { expect, test } from "vitest";
import type { NodeLoad, NodeReply } from "../../../../node/meta/manager-api.ts";
import { findClockFaults } from "../../../../operator/api/v1alpha1/clock-faults.ts";
import { memberReply } from "../../../support/cluster-observations.ts";

const WRONG = { clock: { offsetMs: -9000, machines: 4, isWrong: true } };
const node = (name: string, load: Partial<NodeLoad>, over: Partial<NodeReply> = {}): NodeReply =>
  memberReply(name, { load: load as NodeLoad, ...over });

test("nodes that are down or retired are left out, and the slots of a table are joined over its leaders", () => {
  const faults = findClockFaults([
    node("a", { slotsAhead: [{ table: "t", count: 1, slots: [10], aheadMs: 8000 }] }),
    node("b", { ...WRONG, slotsAhead: [{ table: "t", count: 1, slots: [2], aheadMs: 30_000 }] }),
    node("c", WRONG, { isAlive: false }),
    node("d", WRONG, { state: "retired" }),
  ]);
  expect(faults).toMatchObject([
    { reason: "ClockWrong", nodes: ["b"], figures: ["b: 9 s behind the median of 4 machines"] },
    { message: expect.stringContaining("slots t/2, t/10 is"), figures: ["t: up to 30 s ahead, for about 60 s more"] },
  ]);
});
