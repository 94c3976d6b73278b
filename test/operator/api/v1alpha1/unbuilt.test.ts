import { expect, test } from "vitest";
import { clusterSpec } from "../../../../operator/api/v1alpha1/pika-cluster.ts";
import { findUnbuiltOfCluster } from "../../../../operator/api/v1alpha1/unbuilt.ts";

const fieldsOf = (found: readonly { readonly path: readonly string[] }[]) => found.map(({ path }) => path.join("."));
const ofCluster = (spec: object) => fieldsOf(findUnbuiltOfCluster(clusterSpec.parse({ nodes: {}, ...spec })));

test("what is left out, or said as it is anyway, is no fault", () => {
  expect(ofCluster({})).toEqual([]);
  expect(ofCluster({ featureLevel: "1" })).toEqual([]);
  expect(
    ofCluster({ failover: { mode: "Automatic", detectionSeconds: 2 }, placement: { rebalance: "Automatic" } }),
  ).toEqual([]);
  expect(ofCluster({ tls: { certManager: { issuerRef: { name: "i" } } } })).toEqual([]);
});

test.each([
  [{ featureLevel: "0.1" }, "featureLevel"],
  [{ featureLevel: "4" }, "featureLevel"],
  [{ service: { announce: {} } }, "service.announce"],
  [{ featureLevel: "1", placement: { rebalance: "Manual" } }, "placement"],
  [{ featureLevel: "1", placement: { maxConcurrentMoves: 3 } }, "placement"],
  [{ featureLevel: "1", placement: { bandwidthMiBps: 100 } }, "placement"],
  [{ featureLevel: "1", failover: { mode: "Manual" } }, "failover"],
  [{ featureLevel: "1", failover: { detectionSeconds: 30 } }, "failover"],
])("a cluster that asks for what is not built is told the field: %j", (spec, field) => {
  expect(ofCluster(spec)).toEqual([field]);
});
