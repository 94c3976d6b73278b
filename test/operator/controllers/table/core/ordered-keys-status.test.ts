/** Ordered keys, ranges and `keyCount` in the plan, the status and the events of a PikaTable. */

import { expect, test } from "vitest";
import type { TableReply } from "../../../../../node/meta/api/manager-api.ts";
import { reportOrphans } from "../../../../../operator/controllers/status/core/orphaned-tables.ts";
import { eventsOfTable } from "../../../../../operator/controllers/status/core/status-events.ts";
import { planTable } from "../../../../../operator/controllers/table/core/plan-table.ts";
import type {
  TableObservation,
  TableStatus,
} from "../../../../../operator/controllers/table/core/table-observation.ts";
import { hashPassword, observe } from "../../../../support/operator/cluster-observations.ts";
import { tableStatusOf } from "../../../../support/operator/reconciles.ts";
import { seeTable } from "../../../../support/operator/table-observations.ts";

const ORDERED = { orderedKeys: true };
const APPROXIMATE = { keyCount: "Approximate" };
const RANGES = { distribution: "Range", splitKeys: ["g", "n"] };

const plan = (observation: TableObservation) => planTable(observation, hashPassword);
const statusOf = (observation: TableObservation) => tableStatusOf(observation, plan(observation));
const conditionOf = ({ conditions }: TableStatus, type: string) => conditions?.find((one) => one.type === type);

/** Returns the managers' reply for the table once they have stored `spec`. */
function store(spec: object, percent?: number): TableReply {
  const { desired } = plan(seeTable(spec));
  const total = desired?.spec.slots;
  const slots = { total, withLeader: total, underReplicated: 0, lost: 0 };
  const index = percent !== undefined && { orderedKeys: { isReady: percent === 100, percent } };
  const rest = { name: "orders", replicas: 2, slots, keys: 0, bytes: 0, isReady: true, findings: [] };
  return { ...rest, ...desired, ...index } as unknown as TableReply;
}

test("a Range table is sent to the managers once, with one slot per range", () => {
  expect(plan(seeTable(RANGES)).desired?.spec).toMatchObject({ slots: 3, orderedKeys: true, splitKeys: ["g", "n"] });
  const settled = seeTable({ ...RANGES, slots: 8 }, { known: store(RANGES, 100) });
  expect(plan(settled)).toMatchObject({ desired: undefined, blocker: undefined });
  expect(statusOf(settled)).toMatchObject({ distribution: "Range", slots: { summary: "3/3" } });
});

test.each([
  [
    { slots: 2 },
    { ...RANGES, splitKeys: ["g"] },
    /^spec.distribution: the existing table orders has distribution Hash/,
  ],
  [{ ...RANGES, splitKeys: ["g"] }, { slots: 2 }, /^spec.distribution: .* has distribution Range/],
  [{}, APPROXIMATE, /^spec.keyCount: the existing table orders has keyCount Exact.*pika import.*spec.restore/],
  [APPROXIMATE, { keyCount: "Exact" }, /^spec.keyCount: .* has keyCount Approximate/],
  [RANGES, { ...RANGES, splitKeys: ["g", "m"] }, /^spec.splitKeys: .* at splitKeys\[1\].*spec.restore/],
])("an existing table with other ranges or another keyCount is not adopted: %#", (has, wants, message) => {
  expect(plan(seeTable(wants, { known: { ...store(has), owner: "former" } }))).toMatchObject({
    desired: undefined,
    blocker: { kind: "Fail", reason: "Immutable", message: expect.stringMatching(message) },
  });
});

test("the condition for an orphaned table lists the spec fields needed to adopt it", () => {
  const describe = (spec: object) =>
    reportOrphans({ ...observe({ nodes: {} }), orphanedTables: [store(spec)] }).conditions[0]?.message;
  expect(describe(RANGES)).toContain('{tableName: orders, distribution: Range, splitKeys: ["g","n"], access: Open}');
  expect(describe(APPROXIMATE)).toContain("{tableName: orders, slots: 64, access: Open, keyCount: Approximate}");
  expect(describe(ORDERED)).toContain("{tableName: orders, slots: 64, orderedKeys: true, access: Open}");
  expect(describe({ ...RANGES, splitKeys: ["g".repeat(200)] })).toContain("status --table orders -o json");
});

test("an ordered index build shows a percentage, a condition and two events, and the table stays Ready", () => {
  let status = statusOf(seeTable({}, { known: store({}) }));
  const step = (percent: number | undefined) => {
    const [before, spec] = [status, percent === undefined ? {} : ORDERED];
    status = statusOf(seeTable(spec, { known: store(spec, percent), status }));
    expect([conditionOf(status, "Ready")?.status, status.orderedKeys?.percent]).toEqual(["True", percent]);
    const { status: holds = "-", reason = "-" } = conditionOf(status, "OrderedKeysReady") ?? {};
    return [holds, reason, ...eventsOfTable(before, status).map((event) => `event ${event.reason}`)].join(" ");
  };
  expect([0, 60, 100, 50, 100, undefined, undefined].map(step)).toEqual([
    "False IndexBuilding event IndexBuilding",
    "False IndexBuilding",
    "True IndexComplete event IndexComplete",
    "False IndexUnconfirmed",
    "True IndexComplete",
    "- - event IndexRemoved",
    "- -",
  ]);
});

test("the ordered index status keeps its last value while no manager answers", () => {
  const status = statusOf(seeTable(RANGES, { known: store(RANGES, 40) }));
  const down = statusOf({ ...seeTable(RANGES, { status }), manager: { kind: "Unavailable", message: "down" } });
  expect(down).toMatchObject({ distribution: "Range", orderedKeys: { percent: 40 } });
  expect(conditionOf(down, "OrderedKeysReady")).toEqual(conditionOf(status, "OrderedKeysReady"));
});

test("OrderedKeysReady reports an index build that waits for disk space", () => {
  const orderedKeys = { isReady: false, percent: 5, readyReplicas: 0, replicas: 2, fullNodes: ["demo-nodes-1"] };
  const status = statusOf(seeTable(ORDERED, { known: { ...store(ORDERED), orderedKeys } }));
  expect(conditionOf(status, "OrderedKeysReady")?.message).toContain("waits for disk space on demo-nodes-1");
});

test("an approximate table is not created with a field that needs exact counts", () => {
  expect(plan(seeTable({ ...APPROXIMATE, quota: { maxBytes: "1Gi" } }))).toMatchObject({
    desired: undefined,
    blocker: { reason: "InvalidSpec", message: expect.stringMatching(/^spec.quota.maxBytes cannot be set/) },
  });
});

test("an approximate table is sent to the managers once, and its size is marked in the status", () => {
  const known = { ...store(APPROXIMATE), keys: 10, bytes: 2048 };
  const settled = seeTable(APPROXIMATE, { known });
  expect([known.spec.keyCount, plan(settled).desired]).toEqual(["Approximate", undefined]);
  expect(statusOf(settled).size).toMatch(/^~2/);
});
