/** `keyCount` in the manifests of `pika up`. */

import { expect, test } from "vitest";
import { nodeOptions } from "../../../../../node/options/node-options.ts";
import { readManifest } from "../../../../../operator/api/v1alpha1/manifest.ts";
import { specOfTable } from "../../../../../operator/cli/local/tables.ts";
import { planManifest } from "../../../../../operator/cli/local/up.ts";

const APPROXIMATE = { keyCount: "Approximate" };

function plan(table: object, cluster: object = {}) {
  const objectOf = (kind: string, name: string, spec: object) =>
    JSON.stringify({ apiVersion: "pika.io/v1alpha1", kind, metadata: { name }, spec });
  const text = [
    objectOf("PikaCluster", "demo", { nodes: { replicas: 3 }, ...cluster }),
    objectOf("PikaTable", "default", { clusterRef: { name: "demo" }, ...table }),
  ].join("\n---\n");
  const { tables } = planManifest(readManifest([{ name: "m.yaml", text }]), {
    portBase: 9200,
    hasEtcd: true,
    nodeOptions,
  });
  return tables.map((one) => specOfTable(one, String));
}

test("Approximate is sent to the managers, and Exact is omitted", () => {
  expect(plan({ ...APPROXIMATE, orderedKeys: false, quota: { maxConnections: 5 } })).toMatchObject([APPROXIMATE]);
  expect(plan({ keyCount: "Exact" })).toStrictEqual(plan({}));
});

test.each([
  [{ keyCount: "approximate" }, {}, /spec\.keyCount: .*Approximate/],
  [{ quota: { maxBytes: "1Gi" } }, {}, /spec\.quota\.maxBytes: .*cannot be set with keyCount Approximate/],
  [{ orderedKeys: true }, {}, /spec\.orderedKeys: .*cannot be true with keyCount Approximate/],
  [{ distribution: "Range", splitKeys: ["g"] }, {}, /spec\.distribution: .*cannot be Range with keyCount Approximate/],
  [{}, { nodes: { replicas: 3, config: APPROXIMATE } }, /config\.keyCount: is set by what starts the nodes/],
])("an approximate table with %o is refused in a cluster with %o", (table, cluster, message) => {
  expect(() => plan({ ...APPROXIMATE, ...table }, cluster)).toThrow(message);
});
