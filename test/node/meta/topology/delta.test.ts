import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { replicaId } from "../../../../node/meta/ids.ts";
import { applyDelta, diffTopology } from "../../../../node/meta/topology/delta.ts";
import { type SetMark, withSetMark } from "../../../../node/meta/topology/in-sync-set.ts";
import { marksOf } from "../../../../node/meta/topology/slot-marks.ts";
import type { SlotAssignment, Topology } from "../../../../node/meta/topology/topology.ts";
import { nodeIdOf, topologyArbitrary } from "../../../support/topology-arbitrary.ts";

const overJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value));
const later = (from: Topology, to: Topology): Topology => ({ ...to, epoch: from.epoch + 1 });

describe("a topology delta", () => {
  test("transforms the old topology into the new one", async () => {
    await fc.assert(
      fc.property(topologyArbitrary(), topologyArbitrary(), (from, other) => {
        // A table in both topologies must have the same slot count, because ids are never reused and slot counts never change.
        fc.pre([...other.tables.values()].every(({ id, slots }) => (from.tables.get(id)?.slots ?? slots) === slots));
        fc.pre([...from.assignments.keys()].every((id) => !other.tables.has(id) || other.assignments.has(id)));
        const to = later(from, other);
        expect(applyDelta(from, overJson(diffTopology(from, to)))).toEqual({ ok: true, value: to });
      }),
    );
  });

  test("contains only the slot that changed", async () => {
    const from = (await fc.sample(topologyArbitrary(), { numRuns: 100, seed: 2 })).find(({ assignments }) =>
      [...assignments.values()].some(({ length }) => length === 64),
    );
    if (!from) throw new Error("no sample has 64 slots");
    const [table, slots] = [...from.assignments].find(([, { length }]) => length === 64) ?? [];
    if (!table || !slots) throw new Error("unreachable");
    const changed = [...slots];
    changed[5] = { ...(slots[5] as SlotAssignment), term: 2 ** 41 };
    const to = later(from, { ...from, assignments: new Map(from.assignments).set(table, changed) });
    const delta = diffTopology(from, to);
    expect(Object.keys(delta).toSorted()).toEqual(["assignments", "clusterId", "epoch", "from", "schema", "version"]);
    const marks = marksOf(slots[5] as SlotAssignment);
    const slot = [5, 2 ** 41, slots[5]?.leader, expect.anything(), ...(marks === 0 ? [] : [marks])];
    expect(delta.assignments?.[table]).toEqual({ slots: [slot] });
    expect(applyDelta(from, overJson(delta))).toEqual({ ok: true, value: to });
  });

  test("carries a change of only a replica's set mark", async () => {
    const base = (await fc.sample(topologyArbitrary(), { numRuns: 100, seed: 2 })).find(
      ({ assignments }) => assignments.size > 0,
    ) as Topology;
    const [table, slots] = present([...base.assignments][0], "a placed table");
    const marked = (mark: SetMark): Topology => {
      const replicas = [withSetMark({ id: replicaId(9), node: nodeIdOf(1) }, mark)];
      return {
        ...base,
        assignments: new Map(base.assignments).set(table, slots.with(0, { term: 1, leader: 0, replicas })),
      };
    };
    for (const [before, after] of [
      ["out", 7],
      [7, 8],
      [8, "member"],
      ["member", "out"],
    ] as const) {
      const [from, to] = [marked(before), later(base, marked(after))];
      expect(applyDelta(from, overJson(diffTopology(from, to)))).toEqual({ ok: true, value: to });
    }
  });

  test("is rejected if it is for another epoch or cluster, or is malformed", async () => {
    const from = (await fc.sample(topologyArbitrary(), { numRuns: 1, seed: 3 }))[0] as Topology;
    const delta = diffTopology(from, later(from, from));
    expect(applyDelta({ ...from, epoch: from.epoch + 7 }, delta)).toMatchObject({ ok: false, path: "from" });
    expect(applyDelta(from, { ...delta, clusterId: "d".repeat(32) })).toMatchObject({ ok: false, path: "clusterId" });
    expect(applyDelta(from, { ...delta, epoch: "x" })).toMatchObject({ ok: false, path: "epoch" });
    expect(applyDelta(from, { ...delta, assignments: { "9": { slots: [[0, 1, -1, []]] } } })).toMatchObject({
      ok: false,
      path: "assignments.9",
    });
  });
});
