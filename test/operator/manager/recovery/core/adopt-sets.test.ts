import { expect, test } from "vitest";
import { replicaId } from "../../../../../node/meta/ids.ts";
import { type SetMark, setMarkOf, withSetMark } from "../../../../../node/meta/topology/in-sync-set.ts";
import type { SlotAssignment } from "../../../../../node/meta/topology/topology.ts";
import { MIN_TERM_LEAP } from "../../../../../node/meta/topology/voters.ts";
import { chooseMarks, leapIfStale } from "../../../../../operator/manager/recovery/core/adopt-sets.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

function slotOf(marks: readonly SetMark[], leader = 0): SlotAssignment {
  const replicas = marks.map((mark, i) => withSetMark({ id: replicaId(i + 1), node: nodeIdOf(i) }, mark));
  return { term: 3, leader, replicas };
}

test.each([
  [false, ["member", "out", "out"]],
  [true, ["member", "member", 7]],
])("a merged slot has the marks that its leader has followed (the metadata's: %s)", (hasGoneOn, marks) => {
  const sides = { ours: slotOf(["member", "member", 7]), theirs: slotOf(["member", "out"]) };
  expect(chooseMarks(sides.ours, sides, () => hasGoneOn).replicas.map(setMarkOf)).toEqual(marks);
});

test("a slot that has failed over in the lost history keeps its marks, whatever its former leader has stored", () => {
  const sides = { ours: slotOf(["member", "member"]), theirs: slotOf(["out", "member"], 1) };
  expect(chooseMarks(sides.theirs, sides, () => true)).toBe(sides.theirs);
});

test("the term leaps if a follower was promoted by a stale mark, so that the lost writes are saved", () => {
  const ours = slotOf(["member", "member"], 1);
  expect(leapIfStale(ours, slotOf(["member", "member"]))).toBe(ours);
  expect(leapIfStale(ours, slotOf(["member", "out"])).term).toBeGreaterThan(MIN_TERM_LEAP);
});
