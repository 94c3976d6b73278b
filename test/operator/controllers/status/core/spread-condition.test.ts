import { expect, test } from "vitest";
import type { ReplicaSpread } from "../../../../../node/meta/api/machines-api.ts";
import { healthOfCluster } from "../../../../../operator/controllers/core/health/health.ts";
import { spreadConditions } from "../../../../../operator/controllers/status/core/spread-condition.ts";
import { eventsOfCluster } from "../../../../../operator/controllers/status/core/status-events.ts";
import { leads, observe } from "../../../../support/operator/cluster-observations.ts";

const conditionsOf = (spread?: ReplicaSpread) => {
  const observation = observe({}, { manager: leads(3, { spread }) });
  return spreadConditions(observation, healthOfCluster(observation));
};
const shared = (table: string, slots = 1) => ({ reason: "SharedMachine", table, slots, text: `table ${table}` });

test.each([
  [0, "AcrossMachines", "rbac.readNodes"],
  [1, "AcrossMachines", "only one known zone"],
  [2, "AcrossZones", "several zones"],
])(
  "ReplicasSpread says whether replicas span zones or only machines: %i known zones, reason %s",
  (zones, reason, text) => {
    expect(conditionsOf({ machines: 3, zones, colocations: [] })).toMatchObject([
      { status: "True", reason, message: expect.stringContaining(text) },
    ]);
  },
);

test("ReplicasSpread reports a machine with a majority of the nodes, even if no replicas share a machine", () => {
  expect(conditionsOf({ machines: 2, zones: 2, majorityMachine: "m1", colocations: [] })).toMatchObject([
    { status: "False", reason: "MajorityOnOneMachine", message: expect.stringContaining("m1") },
  ]);
});

test("ReplicasSpread is absent until the managers know how many nodes will join", () => {
  const manager = leads(3, { spread: { machines: 2, zones: 0, majorityMachine: "m1", colocations: [] } });
  const observation = observe({}, { manager: { ...manager, cluster: { ...manager.cluster, spec: null } } });
  expect(spreadConditions(observation, healthOfCluster(observation))).toEqual([]);
});

test("ReplicasSpread reports a zone with a majority of the nodes", () => {
  expect(conditionsOf({ machines: 3, zones: 2, majorityZone: "a", colocations: [] })).toMatchObject([
    {
      status: "False",
      reason: "MajorityInOneZone",
      message: expect.stringMatching(/^the zone a .*three or more zones/),
    },
  ]);
});

test("ReplicasSpread is absent while no node reports a machine", () => {
  expect(conditionsOf()).toEqual([]);
});

test("replicas that share machines cause one warning, whose message does not change with each move", () => {
  const [first, later] = [8, 7].map((slots) => ({
    conditions: conditionsOf({
      machines: 3,
      zones: 0,
      colocations: [..."abcdefghi"].map((name) => shared(name, slots)),
    }),
  }));
  expect(first?.conditions).toMatchObject([
    { status: "False", message: expect.stringMatching(/table h\n`kubectl pika status` lists 1 more/) },
  ]);
  expect(later).toEqual(first);
  expect(eventsOfCluster({}, first ?? {})).toMatchObject([{ type: "Warning", reason: "SharedMachine" }]);
  expect(eventsOfCluster(first, later ?? {})).toEqual([]);
});
