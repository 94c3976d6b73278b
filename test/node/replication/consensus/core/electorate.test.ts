import { expect, test } from "vitest";
import type { TableId } from "../../../../../node/meta/ids.ts";
import type { Topology } from "../../../../../node/meta/topology/topology.ts";
import { isUnchanged } from "../../../../../node/replication/consensus/core/electorate.ts";

const table = 1 as TableId;
const [SPREAD, TOGETHER] = [{}, { leaders: "Together" }];
const SLOTS = [{ term: 1 }, { term: 1 }];
const SECOND_CHANGED = [SLOTS[0], { term: 2 }];

function topologyOf(record: object | undefined, slots: readonly unknown[] | undefined): Topology {
  return { tables: new Map([[table, record]]), assignments: new Map([[table, slots]]) } as unknown as Topology;
}

test.each([
  { name: "nothing changes", before: TOGETHER, now: TOGETHER, slots: SLOTS, slot: 0, isSame: true },
  { name: "another group changes", before: SPREAD, now: SPREAD, slots: SECOND_CHANGED, slot: 0, isSame: true },
  { name: "its slot changes", before: SPREAD, now: SPREAD, slots: SECOND_CHANGED, slot: 1, isSame: false },
  { name: "one of its slots changes", before: TOGETHER, now: TOGETHER, slots: SECOND_CHANGED, slot: 0, isSame: false },
  { name: "its table changes", before: SPREAD, now: TOGETHER, slots: SLOTS, slot: 0, isSame: false },
  { name: "its table is deleted", before: SPREAD, now: undefined, slots: undefined, slot: 0, isSame: false },
])(
  "a consensus group's voters are recomputed only after a relevant change: $name, reused $isSame",
  ({ before, now, slots, slot, isSame }) => {
    expect(isUnchanged(topologyOf(before, SLOTS), topologyOf(now, slots), { table, slot })).toBe(isSame);
  },
);
