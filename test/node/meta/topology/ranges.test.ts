/** Tests how a Range table is encoded in the topology document and in topology deltas. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { tableId } from "../../../../node/meta/ids.ts";
import { firstKeysOf } from "../../../../node/meta/tables/split-keys.ts";
import { decodeTopology, encodeTopology } from "../../../../node/meta/topology/codec.ts";
import { applyDelta, diffTopology } from "../../../../node/meta/topology/delta.ts";
import type { SlotAssignment, Topology, TopologyTable } from "../../../../node/meta/topology/topology.ts";
import { budget } from "../../../support/random-budget.ts";
import { slotsArbitrary, topologyArbitrary } from "../../../support/topology-arbitrary.ts";

const ID = tableId(9);
const [BASE] = (await fc.sample(topologyArbitrary(), { numRuns: 1, seed: 1 })) as [Topology];
const overJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value));

function withRanges(before: Topology, over: Partial<TopologyTable>, assignment?: readonly SlotAssignment[]): Topology {
  const slots = assignment?.length ?? 3;
  const table: TopologyTable = {
    id: ID,
    name: "r",
    slots,
    replicas: 1,
    consistency: "Asynchronous",
    clientRouting: "Forward",
    hashSeed: "0".repeat(16),
    passwordHashes: [],
    orderedKeys: true,
    firstKeys: firstKeysOf(Array.from({ length: slots - 1 }, (_, index) => `é${1000 + index}`)),
    ...over,
  };
  const assignments = assignment ? new Map(before.assignments).set(ID, assignment) : before.assignments;
  return { ...before, epoch: before.epoch + 1, tables: new Map(before.tables).set(ID, table), assignments };
}

test("a Range table with any slot count round-trips through a topology document and a delta", async () => {
  await fc.assert(
    fc.property(slotsArbitrary([2, 3, 7, 27]), (slots) => {
      const value = withRanges(BASE, {}, slots);
      expect(decodeTopology(overJson(encodeTopology(value)))).toEqual({ ok: true, value });
      expect(applyDelta(BASE, overJson(diffTopology(BASE, value)))).toEqual({ ok: true, value });
    }),
    { numRuns: budget(20) },
  );
});

test("a delta omits a table's unchanged first keys, and applying it reuses the existing array", () => {
  const from = withRanges(BASE, {});
  const to = withRanges(from, { replicas: 2 });
  const delta = diffTopology(from, to);
  expect(delta.tables?.[0]).not.toHaveProperty("firstKeys");
  const applied = applyDelta(from, overJson(delta));
  expect(applied).toEqual({ ok: true, value: to });
  expect(applied.ok && applied.value.tables.get(ID)?.firstKeys).toBe(from.tables.get(ID)?.firstKeys);
});

test("a delta that omits first keys is rejected by a node that does not have that table", () => {
  const from = withRanges(BASE, {});
  const delta = diffTopology(from, withRanges(from, { replicas: 2 }));
  const other = withRanges(BASE, { hashSeed: "1".repeat(16) });
  for (const known of [{ ...BASE, epoch: from.epoch }, other])
    expect(applyDelta(known, delta)).toMatchObject({ ok: false, path: "tables.0.keepsFirstKeys" });
  expect(diffTopology(other, withRanges(other, {})).tables?.[0]).toHaveProperty("firstKeys");
});

test.each<[string, Partial<TopologyTable>]>([
  ["must be a power of two", { firstKeys: undefined }],
  ["has 2 keys", { firstKeys: ["", "YQ=="] }],
  ["has a key twice", { firstKeys: ["", "YQ==", "YQ=="] }],
  ["lacks the empty key", { firstKeys: ["YQ==", "Yg==", "Yw=="] }],
  ["base64", { firstKeys: ["", "a", "b"] }],
])("a table with missing or invalid first keys is rejected: %s", (words, over) => {
  const bad = withRanges(BASE, over);
  const refusal = { ok: false, message: expect.stringContaining(words) };
  expect(decodeTopology(overJson(encodeTopology(bad)))).toMatchObject(refusal);
  expect(applyDelta(BASE, overJson(diffTopology(BASE, bad)))).toMatchObject(refusal);
});
