import * as fc from "fast-check";
import { expect, test } from "vitest";
import { crc32 } from "../../../../node/base/bytes/crc32.ts";
import { replicaId } from "../../../../node/meta/ids.ts";
import {
  applyAssignmentChange,
  decodeAssignment,
  encodeAssignment,
  encodeAssignmentChange,
} from "../../../../node/meta/topology/assignment-codec.ts";
import { applyDelta, diffTopology } from "../../../../node/meta/topology/delta.ts";
import { marksOf, withMarks } from "../../../../node/meta/topology/slot-marks.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { nodeIdOf, topologyArbitrary } from "../../../support/topology-arbitrary.ts";

const replica = (number: number) => ({ id: replicaId(number), node: nodeIdOf(number) });
const plain: SlotAssignment = { term: 1, leader: 0, replicas: [1, 2, 3].map(replica) };
const marked: SlotAssignment = {
  ...plain,
  successor: replicaId(2),
  replicas: [replica(1), replica(2), { ...replica(3), isLearner: true }],
};

test("slot marks are encoded as bits, and only an assignment with marks uses format version 2", () => {
  expect([plain, marked, { ...plain, acceptsLoss: true as const }].map(marksOf)).toEqual([0, 130, 16]);
  expect(withMarks(plain, 130)).toEqual(marked);
  expect([encodeAssignment([plain, plain])[0], encodeAssignment([plain, marked])[0]]).toEqual([1, 2]);
});

test("slot marks that refer to a nonexistent replica are rejected", () => {
  for (const marks of [4, 256, 2 ** 32]) expect(withMarks(plain, marks)).toBeUndefined();
  const value = encodeAssignment([{ ...plain, acceptsLoss: true }]);
  value[value.length - 5] = 4;
  value.writeUInt32BE(crc32(value, 0, value.length - 4), value.length - 4);
  expect(() => decodeAssignment(value, "k")).toThrow(/slot 0: its marks name a replica/);
});

test("a delta includes a slot whose only change is its marks", async () => {
  await fc.assert(
    fc.property(topologyArbitrary(), (topology) => {
      const withFirst = (first: SlotAssignment) => ({
        ...topology,
        assignments: new Map([...topology.assignments].map(([id, slots]) => [id, slots.with(0, first)])),
      });
      const [a, b] = [withFirst(plain), withFirst(marked)];
      expect(applyDelta(a, diffTopology(a, b))).toEqual({ ok: true, value: b });
      expect(applyDelta(b, diffTopology(b, a))).toEqual({ ok: true, value: a });
    }),
  );
});

test("an assignment change is rejected if it is decoded as a full assignment or names an unknown slot", () => {
  const change = encodeAssignmentChange([plain, marked], [1]);
  expect(() => decodeAssignment(change, "k")).toThrow(/flags 1/);
  expect(() => applyAssignmentChange([plain], change, "k")).toThrow(/slot 1 of 1/);
  expect(() => applyAssignmentChange([plain], encodeAssignment([plain]), "k")).toThrow(/flags 0/);
});
