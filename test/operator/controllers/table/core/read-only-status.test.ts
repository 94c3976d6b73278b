/** `readOnly` in the plan, the conditions and the events of a PikaTable. */

import { expect, test } from "vitest";
import type { TableReply } from "../../../../../node/meta/api/manager-api.ts";
import type { ReadOnlyStatus } from "../../../../../node/meta/tables/read-only.ts";
import { eventsOfSpec, eventsOfTable } from "../../../../../operator/controllers/status/core/status-events.ts";
import { planTable } from "../../../../../operator/controllers/table/core/plan-table.ts";
import type {
  TableObservation,
  TableStatus,
} from "../../../../../operator/controllers/table/core/table-observation.ts";
import { hashPassword } from "../../../../support/operator/cluster-observations.ts";
import { tableStatusOf } from "../../../../support/operator/reconciles.ts";
import { seeTable } from "../../../../support/operator/table-observations.ts";

const ON = { readOnly: true };
const NONE_READY = { kind: "Unavailable", message: "down" } as const;

const plan = (observation: TableObservation) => planTable(observation, hashPassword);
const statusOf = (observation: TableObservation) => tableStatusOf(observation, plan(observation));
const conditionOf = ({ conditions }: TableStatus, type = "ReadOnly") => conditions?.find((one) => one.type === type);

/** Returns the managers' reply for the table once they have stored `spec`. */
function store(spec: object, state?: ReadOnlyStatus["state"]): TableReply {
  const slots = { total: 64, withLeader: 64, underReplicated: 0, lost: 0 };
  const rest = { name: "orders", replicas: 2, slots, keys: 0, bytes: 0, isReady: true, findings: [] };
  const readOnly = state && { state, waitsFor: "demo-nodes-1" };
  return { ...rest, ...plan(seeTable(spec)).desired, readOnly } as unknown as TableReply;
}

test("the ReadOnly condition turns True only once the nodes refuse writes, and is removed as soon as spec.readOnly is unset", () => {
  let status = statusOf(seeTable({}, { known: store({}) }));
  const step = (spec: object, known: TableReply): string => {
    const before = status;
    status = statusOf(seeTable(spec, { known, status }));
    const events = eventsOfTable(before, status).filter(({ action }) => action === "Update");
    const { status: holds = "-", reason = "-" } = conditionOf(status) ?? {};
    return [conditionOf(status, "Ready")?.status, holds, reason, ...events.map((event) => event.reason)].join(" ");
  };
  expect([
    step(ON, store({})),
    step(ON, store(ON, "Applying")),
    step(ON, store(ON, "Enforced")),
    step(ON, store(ON, "Enforced")),
    step({}, store(ON, "Enforced")),
    step({}, store({}, "Lifting")),
    step({ readOnly: false }, store({})),
  ]).toEqual([
    "False False NotAccepted",
    "False False WaitingForNodes",
    "True True WritesRefused WritesRefused",
    "True True WritesRefused",
    "False - -",
    "False - -",
    "True - -",
  ]);
  expect(eventsOfSpec(store(ON).spec, store({}).spec)).toMatchObject([{ reason: "WritesAllowed" }]);
});

test("after `readOnly` is turned off and on again, the ReadOnly condition stays False until the managers have the latest spec", () => {
  const known = { ...store(ON, "Enforced"), generation: 0 };
  // The request that turned `readOnly` off may still reach the managers, and make the table writable.
  const off = statusOf(seeTable({}, { known }));
  expect(conditionOf(statusOf(seeTable(ON, { known, status: off })))?.status).toBe("False");
  // An edit of another field cannot make the table writable, so the condition stays True.
  const on = statusOf(seeTable(ON, { known: store(ON, "Enforced") }));
  expect(conditionOf(statusOf(seeTable(ON, { known, status: on })))?.status).toBe("True");
});

test("a `readOnly` that waits for a restore to finish is not reported as a blocker, so the restore's progress stays visible", () => {
  const known = { ...store(ON, "Applying"), restore: { state: "restoring" } } as const;
  expect(plan(seeTable(ON, { known })).blocker).toBeUndefined();
});

test.each([
  ["Enforced", "True"],
  ["Applying", "False"],
] as const)("the ReadOnly condition keeps its value during a manager outage: state %s, ReadOnly=%s", (state, holds) => {
  const status = statusOf(seeTable(ON, { known: store(ON, state) }));
  expect(conditionOf(statusOf({ ...seeTable(ON, { status }), manager: NONE_READY }))?.status).toBe(holds);
});
