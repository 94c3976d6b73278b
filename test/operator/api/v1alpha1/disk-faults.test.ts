import { expect, test } from "vitest";
import type { NodeLoad, NodeReply } from "../../../../node/meta/manager-api.ts";
import { findDiskFaults } from "../../../../operator/api/v1alpha1/disk-faults.ts";
import { memberReply } from "../../../support/cluster-observations.ts";

const node = (name: string, state: string, over: Partial<NodeReply> = {}): NodeReply =>
  memberReply(name, { leads: 1, load: { roomBytes: 0, disk: { state } } as NodeLoad, ...over });

test("faults come worst first, without nodes that are down or retired and without states of later versions", () => {
  const faults = findDiskFaults([
    node("a", "Low"),
    node("b", "Full", { leads: 0 }),
    node("c", "WriteFailed"),
    node("d", "Full", { isAlive: false }),
    node("e", "Full", { state: "retired" }),
    node("f", "Later"),
  ]);
  expect(
    faults.map(({ reason, nodes, refusesWrites }) => [reason, nodes.map(({ name }) => name), refusesWrites]),
  ).toEqual([
    ["DiskFull", ["b"], false],
    ["DiskWriteFailed", ["c"], true],
    ["DiskSpaceLow", ["a"], false],
  ]);
});

test("a message names five nodes and counts the rest", () => {
  const [fault] = findDiskFaults([..."abcdefg"].map((name) => node(name, "Full")));
  expect(fault?.message).toContain("on a, b, c, d, e and 2 more:");
});
