import { expect, test } from "vitest";
import type { NodeLoad } from "../../../../../node/meta/api/manager-api.ts";
import { tableId } from "../../../../../node/meta/ids.ts";
import type { TableQuota } from "../../../../../node/meta/tables/table-quota.ts";
import {
  findQuotaHold,
  type QuotaChange,
  type SizedTable,
} from "../../../../../operator/api/v1alpha1/table/eviction-guard.ts";
import { tableSpec } from "../../../../support/managers/cluster-states.ts";

const SLOTS = { total: 4, withLeader: 4, underReplicated: 0, lost: 0 };
const all = (maxBytes: number): TableQuota => ({ maxBytes, evictionPolicy: "allkeys-lru" });
const expiring = (maxBytes: number): TableQuota => ({ maxBytes, evictionPolicy: "volatile-ttl" });

/** Judges a change from the `stored` quota to the `wanted` one. By default, the table holds 4096 bytes. */
function judge(
  [stored, wanted]: readonly [TableQuota | undefined, TableQuota | undefined],
  { table, ...rest }: Partial<Omit<QuotaChange, "table">> & { readonly table?: Partial<SizedTable> } = {},
) {
  const known = { id: tableId(1), spec: tableSpec({ quota: stored }), bytes: 4096, slots: SLOTS, ...table };
  return findQuotaHold({ wanted, table: known, nodes: [], confirmation: undefined, ...rest });
}

test.each<[string, TableQuota | undefined, TableQuota | undefined, boolean]>([
  ["a new quota that evicts more than half", undefined, all(2047), true],
  ["a new quota that evicts exactly half", undefined, all(2048), false],
  ["a lower limit", all(9000), all(20), true],
  ["a lower limit with a volatile policy", all(9000), expiring(20), true],
  ["a policy added to an existing limit", { maxBytes: 20 }, expiring(20), true],
  ["a policy added with a higher limit", { maxBytes: 20 }, all(30), true],
  ["a switch from a volatile to an allkeys policy", expiring(20), all(20), true],
  ["an unchanged limit and policy", all(20), { ...all(20), maxOpsPerSecond: 5 }, false],
  ["a higher limit while the table shrinks", all(20), all(30), false],
  ["a switch from LRU to LFU", all(20), { maxBytes: 20, evictionPolicy: "allkeys-lfu" }, false],
  ["a switch from an allkeys to a volatile policy", all(20), expiring(20), false],
  ["a limit without a policy", all(9000), { maxBytes: 20 }, false],
  ["a removed quota", all(20), undefined, false],
])(
  "a quota change needs confirmation only if it could evict most of the table: %s (from %j to %j, needs it: %s)",
  (_, stored, wanted, waits) => {
    expect(judge([stored, wanted]) !== undefined).toBe(waits);
  },
);

test("while a quota that would evict keys awaits confirmation, only its `maxOpsPerSecond` takes effect", () => {
  const wanted = { ...all(20), maxOpsPerSecond: 7 };
  expect(judge([{ maxBytes: 9000, maxOpsPerSecond: 1 }, wanted])?.quota).toStrictEqual({
    maxBytes: 9000,
    maxOpsPerSecond: 7,
  });
  expect(judge([undefined, all(20)])).toStrictEqual({ held: all(20), quota: undefined, bytes: 4096 });
});

test("the confirmation of a quota that evicts keys must equal the new `maxBytes`, in any unit", () => {
  const confirms = (confirmation: string) => judge([undefined, all(1536)], { confirmation }) === undefined;
  expect(["1536", "1.5Ki", "1Ki", "2Ki", "true", ""].filter(confirms)).toEqual(["1536", "1.5Ki"]);
});

test.each<[string, Parameters<typeof judge>[1]]>([
  ["the manager has just started", { table: { bytes: 0, isSettling: true } }],
  ["a slot has no leader", { table: { bytes: 0, slots: { ...SLOTS, withLeader: 3 } } }],
  ["a leader has not reported", { table: { bytes: 0 }, nodes: [{ isAlive: true, leads: 1, load: null }] }],
  [
    "a leader reported after the table was read",
    { table: { bytes: 0 }, nodes: [{ isAlive: true, leads: 1, load: { tables: [[tableId(1), 1, 99]] } as NodeLoad }] },
  ],
])("adding a quota with eviction needs confirmation even if the table reports 0 bytes: %s", (_, scene) => {
  expect(judge([undefined, all(20)], scene)).toBeDefined();
  expect(judge([all(20), all(20)], scene)).toBeUndefined();
  expect(judge([undefined, all(20)], { ...scene, confirmation: "20" })).toBeUndefined();
});
