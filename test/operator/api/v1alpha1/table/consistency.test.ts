import { expect, test } from "vitest";
import type { TableReply } from "../../../../../node/meta/api/manager-api.ts";
import { pikaTable } from "../../../../../operator/api/v1alpha1/pika-table.ts";
import { declaredModeOf, describeMode } from "../../../../../operator/api/v1alpha1/table/consistency.ts";

function parse(spec: object) {
  const head = { apiVersion: "pika.io/v1alpha1", kind: "PikaTable", metadata: { name: "orders" } };
  return pikaTable.safeParse({ ...head, spec: { clusterRef: { name: "demo" }, ...spec } });
}

test.each([
  [{}, "Synchronous"],
  [{ consistency: "Asynchronous" }, "Synchronous"],
  [{ minInSyncReplicas: 1 }, "Synchronous"],
  [{ replication: "Asynchronous", minInSyncReplicas: 0 }, "Asynchronous"],
  [{ replication: "Asynchronous", consistency: "Asynchronous" }, "Asynchronous"],
  [{ consistency: "Consistent" }, "Consistent"],
  [{ consistency: "Consistent", replication: "Synchronous" }, "Consistent"],
])("a manifest with %j declares the mode %s", (spec, mode) => {
  const { data } = parse(spec);
  expect(data && declaredModeOf(data.spec)).toBe(mode);
});

test.each([
  [{ replication: "Asynchronous", consistency: "Consistent" }, "replication", "with consistency: Consistent"],
  [{ replication: "Asynchronous", minInSyncReplicas: 1 }, "replication", "with minInSyncReplicas"],
  [{ consistency: "Synchronous" }, "consistency", "set replication"],
])("a manifest with %j is refused", (spec, field, message) => {
  expect(parse(spec).error?.issues).toMatchObject([
    { path: ["spec", field], message: expect.stringContaining(message) },
  ]);
});

test.each<[Partial<TableReply>, string]>([
  [{ mode: "Synchronous" }, "synchronous"],
  [{ mode: "Asynchronous" }, "asynchronous"],
  [{ mode: "Consistent", nextMode: "Synchronous" }, "becoming synchronous"],
])("the managers' reply decides which mode is shown (%#)", (reply, text) => {
  expect(describeMode(reply)).toBe(text);
});
