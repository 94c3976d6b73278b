/** Tests the YAML that the console generates for users to copy into their manifests. */

import { expect, test } from "vitest";
import { parse } from "yaml";
import {
  type TableChange,
  writeBackup,
  writeNodeCount,
  writeTableChange,
} from "../../../../console/server/core/manifests.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { pikaBackup } from "../../../../operator/api/v1alpha1/pika-backup.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { LOCAL, ON_KUBERNETES } from "../served-console.ts";
import { tableReply } from "./snapshots.ts";

const change = (requested: TableChange, spec: Partial<TableSpec> = {}) =>
  writeTableChange(requested, { table: tableReply(1, { spec: tableSpec(spec) }), resource: { name: "t1" } }, LOCAL);

test("a generated PikaBackup is a complete resource, and names such as 'no' stay strings in YAML 1.1", () => {
  const { yaml } = writeBackup("2026-01-01", ["no", "on"], ON_KUBERNETES);
  expect(pikaBackup.parse(parse(yaml, { version: "1.1" }))).toMatchObject({
    metadata: { name: "2026-01-01", namespace: "shop" },
    spec: { clusterRef: { name: "demo" }, tables: ["no", "on"] },
  });
  expect(yaml).toMatch(/^apiVersion/);
});

test("the YAML for a change contains only the changed fields, with a comment that says to merge it", () => {
  const { yaml, advice } = change(
    { kind: "quota", table: "t1", evictionPolicy: "allkeys-lru" },
    { quota: { maxBytes: 5 } },
  );
  expect(parse(yaml).spec).toEqual({ quota: { evictionPolicy: "allkeys-lru" } });
  expect(yaml).toMatch(/^# Merge/);
  expect(advice).toContain("`pika apply -f FILE`");
  expect(parse(writeNodeCount(5, ON_KUBERNETES).yaml)).toEqual({
    apiVersion: "pika.io/v1alpha1",
    kind: "PikaCluster",
    metadata: { name: "demo", namespace: "shop" },
    spec: { nodes: { replicas: 5 } },
  });
});

test("the console refuses to generate YAML that the resource's validation would reject", () => {
  const [replicas, quota] = [{ kind: "replicas", table: "t1" } as const, { kind: "quota", table: "t1" } as const];
  expect(() => writeNodeCount(0, LOCAL)).toThrow("spec.nodes.replicas");
  expect(() => change({ ...replicas, replicas: 2 }, { consistency: "Consistent" })).toThrow("at least 3");
  expect(() => change({ ...replicas, replicas: 1 }, { minInSyncReplicas: 1 })).toThrow("minInSyncReplicas");
  expect(() => change({ ...quota, maxBytes: "1\nkind: Pod" })).toThrow("such as 10Gi");
  expect(() => change({ ...quota, evictionPolicy: "allkeys-lru" })).toThrow("maxBytes");
  expect(() => change(quota)).toThrow("at least one");
});

test("a quota change with an eviction policy warns that keys are deleted, and never adds the confirm-eviction annotation", () => {
  const table = tableReply(1, {
    bytes: 2 ** 32,
    spec: tableSpec({ quota: { maxBytes: 2 ** 33, evictionPolicy: "allkeys-lru" } }),
  });
  const write = (quota: object) =>
    writeTableChange({ kind: "quota", table: "t1", ...quota }, { table, resource: { name: "t1" } }, LOCAL);
  expect(write({ maxBytes: "3Gi" }).warning).toBe(
    "With allkeys-lru, the table deletes keys while it is above 3 GiB. It has 4 GiB now.",
  );
  const { yaml, warning } = write({ maxBytes: "1.5Gi" });
  expect(warning).toContain('`pika.io/confirm-eviction: "1536Mi"`');
  expect([parse(yaml).metadata, parse(yaml).spec]).toEqual([{ name: "t1" }, { quota: { maxBytes: "1.5Gi" } }]);
  expect(write({ maxBytes: "20", evictionPolicy: "noeviction" }).warning).toBeUndefined();
  expect(() => write({ maxBytes: "20GB" })).toThrow("write 20Gi");
});

test.each<[string, Partial<TableSpec>, object, string | undefined]>([
  ["synchronous", { replication: "Asynchronous" }, { replication: "Synchronous" }, undefined],
  ["Synchronous", { consistency: "Consistent" }, { replication: "Synchronous" }, "`consistency`"],
  ["Asynchronous", { minInSyncReplicas: 1 }, { replication: "Asynchronous" }, "`minInSyncReplicas`"],
  [
    "Consistent",
    { replication: "Asynchronous", replicas: 2 },
    { consistency: "Consistent", replicas: 3 },
    "`replication`",
  ],
])("the YAML for the mode %s of a table with %j names the fields to set and to remove", (mode, spec, set, removed) => {
  const { yaml, advice, warning } = change({ kind: "mode", table: "t1", mode }, spec);
  expect(parse(yaml).spec).toEqual(set);
  expect(/Remove (.*) in/.exec(advice)?.[1]).toBe(removed);
  expect(warning !== undefined).toBe(mode === "Asynchronous");
});

test("an unknown mode is refused with the list of modes", () => {
  expect(() => change({ kind: "mode", table: "t1", mode: "fast" })).toThrow("Synchronous, Asynchronous, Consistent");
});
