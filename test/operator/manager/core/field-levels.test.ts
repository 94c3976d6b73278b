/** `priority`, `modules` and `quota.maxConnections`, from a request to the managers to a node's view of the table. */

import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { Tables } from "../../../../node/calls/tables.ts";
import { type TableSpec, tableSpecSchema } from "../../../../node/meta/api/manager-api.ts";
import { decodeTopology, encodeTopology } from "../../../../node/meta/topology/codec.ts";
import {
  type ClusterState,
  emptyState,
  findTable,
  toTopology,
} from "../../../../operator/manager/core/cluster-state.ts";
import { putTable } from "../../../../operator/manager/core/desired-state.ts";
import { withLevel } from "../../../../operator/manager/core/feature-level.ts";
import { withStoredField } from "../../../../operator/manager/core/field-levels.ts";
import { planState } from "../../../../operator/manager/core/plan.ts";
import { rebuildFrom } from "../../../../operator/manager/recovery/core/rebuild.ts";
import { clusterWith, planContext, tableSpec, withTable } from "../../../support/managers/cluster-states.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";

const clusterAt = (level: number) => withTable(withLevel(clusterWith([""]), level), "t");
const specOf = (state: ClusterState) => present(findTable(state, "t"), "the table").spec;

function put(state: ClusterState, spec: TableSpec) {
  const request = { owner: "o", generation: 1, spec: tableSpecSchema.parse(spec) };
  return putTable(state, { name: "t", request, nowMs: 0, hashSeed: "0".repeat(16) });
}

test("each change of a table's priority or connection limit reaches the nodes through the topology", () => {
  const tables = new Tables();
  let state = clusterAt(4);
  const changes: Partial<TableSpec>[] = [
    {},
    { priority: "High", quota: { maxConnections: 7 } },
    { priority: "Low" },
    {},
  ];
  const seen = changes.map((change) => {
    const result = put(state, tableSpec(change));
    state = result.ok ? result.state : expect.unreachable(result.fault.message);
    const received = decodeTopology(encodeTopology(toTopology(state, [])));
    tables.update(received.ok ? received.value : expect.unreachable(received.message));
    return [tables.named("t")?.weight, tables.named("t")?.maxConnections];
  });
  expect(seen).toEqual([
    [4, undefined],
    [16, 7],
    [1, undefined],
    [4, undefined],
  ]);
});

test.each<[string, Partial<TableSpec>]>([
  ["priority", { priority: "Low", consistency: "Consistent" }],
  ["modules", { modules: ["json"] }],
  ["quota.maxConnections", { quota: { maxBytes: 9, maxConnections: 1 } }],
])("a table field that needs feature level 4 is refused at lower levels: %s", (field, fields) => {
  for (const state of [clusterAt(3), clusterAt(2), planState(clusterAt(2), planContext())]) {
    const fault = { code: "NotSupported", path: `spec.${field}`, neededLevel: 4 };
    expect(put(state, tableSpec(fields))).toMatchObject({ fault });
  }
});

const FIELDS: Partial<TableSpec> = { priority: "High", quota: { maxConnections: 7 }, modules: ["json", "bloom"] };

test("metadata rebuilt from the nodes keeps a table's priority, connection limit and modules", () => {
  const topology = toTopology({ ...withTable(clusterAt(4), "t", FIELDS), epoch: 5 }, []);
  const input = { nowMs: 0, isHeard: () => true, wasDeclared: () => false, positionOf: () => undefined };
  expect(specOf(rebuildFrom(emptyState(topology.clusterId), topology, input))).toMatchObject(FIELDS);
});

test("changes of priority and maxConnections emit events, and survive a manager election", async () => {
  const cluster = await ScriptedBackup.start();
  await cluster.play.session.change((state) => withLevel(state, 4));
  await cluster.putTable("t", FIELDS);
  await cluster.play.pass(1000);
  const events = JSON.stringify(await cluster.play.get("/v1/events"));
  expect(events).toContain("priority changed from Normal to High");
  expect(events).toContain("maxConnections changed from unlimited to 7");
  await cluster.play.elect();
  expect([cluster.table().spec, cluster.sent()]).toMatchObject([FIELDS, FIELDS]);
});

test("a user is created without `readFrom` below feature level 6; at level 6 the field is stored and survives a metadata rebuild", () => {
  const user = { name: "app", rules: "+@read ~*", passwordHashes: ["a".repeat(64)] };
  const wanted = tableSpec({ users: [{ ...user, readFrom: "Local" }] });
  expect(put(clusterAt(5), wanted)).toMatchObject({ fault: { path: "spec.users.readFrom", neededLevel: 6 } });
  expect(withStoredField(wanted, tableSpec({}), "users.readFrom")).toEqual(tableSpec({ users: [user] }));
  const topology = toTopology({ ...withTable(clusterAt(6), "t", wanted), epoch: 5 }, []);
  const input = { nowMs: 0, isHeard: () => true, wasDeclared: () => false, positionOf: () => undefined };
  expect(specOf(rebuildFrom(emptyState(topology.clusterId), topology, input)).users).toMatchObject([
    { readFrom: "Local" },
  ]);
});
