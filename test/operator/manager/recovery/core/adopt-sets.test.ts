import { expect, test } from "vitest";
import { type NodeId, replicaId } from "../../../../../node/meta/ids.ts";
import { type SetMark, setMarkOf, withSetMark } from "../../../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../../../node/meta/topology/topology.ts";
import { MIN_TERM_LEAP } from "../../../../../node/meta/topology/voters.ts";
import { leapIfStale, mergeSets } from "../../../../../operator/manager/recovery/core/adopt-sets.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const isMember = () => true;

function slotOf(marks: readonly SetMark[], leader = 0): SlotAssignment {
  const replicas = marks.map((mark, i) => withSetMark({ id: replicaId(i + 1), node: nodeIdOf(i) }, mark));
  return { term: 3, leader, replicas };
}

test.each([
  [false, ["member", "out", "out"]],
  [true, ["member", "member", 7]],
])("a merged slot has the marks that its leader has followed (the metadata's: %s)", (hasGoneOn, marks) => {
  const sides = { ours: slotOf(["member", "member", 7]), theirs: slotOf(["member", "out"]) };
  expect(mergeSets(sides.ours, sides, { hasGoneOn: () => hasGoneOn, isMember }).replicas.map(setMarkOf)).toEqual(marks);
});

test("a slot that has failed over in the lost history keeps its marks, whatever its former leader has stored", () => {
  const sides = { ours: slotOf(["member", "member"]), theirs: slotOf(["out", "member"], 1) };
  expect(mergeSets(sides.theirs, sides, { hasGoneOn: () => true, isMember })).toBe(sides.theirs);
});

test("the leader of the lost history replaces a dropped one, unless all its members are retired", () => {
  const sides = { ours: slotOf(["member", "member", "member"]), theirs: slotOf(["out", "member"], 1) };
  expect(mergeSets(sides.ours, sides, { hasGoneOn: () => false, isMember })).toEqual(sides.theirs);
  const isFirst = (node: NodeId) => node === nodeIdOf(0);
  expect(mergeSets(sides.ours, sides, { hasGoneOn: () => false, isMember: isFirst })).toBe(sides.ours);
});

test("the term leaps if a replaced leader may have served alone since the restore, so that its writes are saved", () => {
  const sides = { ours: slotOf(["member", "out"]), theirs: slotOf(["out", "member"], 1) };
  const hasGoneOn = ({ node }: Replica) => node === nodeIdOf(0);
  const { leader, term } = mergeSets(sides.theirs, sides, { hasGoneOn, isMember });
  expect([leader, term > MIN_TERM_LEAP]).toEqual([1, true]);
});

test("the term leaps if a follower was promoted by a stale mark, so that the lost writes are saved", () => {
  const ours = slotOf(["member", "member"], 1);
  expect(leapIfStale(ours, slotOf(["member", "member"]))).toBe(ours);
  expect(leapIfStale(ours, slotOf(["member", "out"])).term).toBeGreaterThan(MIN_TERM_LEAP);
});

/** The first replica leads in the metadata and has gone on with it. The second leads in the node's topology. */
test.each<[string, SetMark[], SetMark[], number, string]>([
  [
    "the successor was dropped since",
    ["member", "out", "member"],
    ["member", "member", "member"],
    0,
    "member out member",
  ],
  ["a follower was dropped since", ["member", "member", "out"], ["member", "member", "member"], 1, "member member out"],
  ["each leader has dropped the other", ["member", "out", "member"], ["out", "member", "member"], 1, "out member out"],
])(
  "if both sides may have acknowledged writes, only a member of both stays one: %s",
  (_what, our, their, ...wanted) => {
    const sides = { ours: slotOf(our), theirs: slotOf(their, 1) };
    const hasGoneOn = ({ node }: Replica) => node === nodeIdOf(0);
    const { leader, replicas, term } = mergeSets(sides.theirs, sides, { hasGoneOn, isMember });
    expect([leader, replicas.map(setMarkOf).join(" ")]).toEqual(wanted);
    expect(term).toBeGreaterThan(MIN_TERM_LEAP);
  },
);

test("a successor that has never stored its failover, and was dropped since, does not lead", () => {
  const sides = { ours: slotOf(["member", "out", "out"]), theirs: slotOf(["out", "member", "member"], 1) };
  const hasGoneOn = ({ node }: Replica) => node !== nodeIdOf(2);
  const { term, ...slot } = mergeSets(sides.theirs, sides, { hasGoneOn, isMember });
  expect(sides.ours).toMatchObject(slot);
  expect(term).toBeGreaterThan(MIN_TERM_LEAP);
});

test("a set that has no members in the node's topology gets none", () => {
  const sides = { ours: slotOf(["member", "member"]), theirs: slotOf(["out", "out"]) };
  const evidence = { hasGoneOn: () => false, mayHaveGoneOn: () => true, isMember };
  expect(mergeSets(sides.ours, sides, evidence)).toEqual(sides.theirs);
});
