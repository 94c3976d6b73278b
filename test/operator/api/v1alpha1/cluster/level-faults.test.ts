import { expect, test } from "vitest";
import { findLevelFaults } from "../../../../../operator/api/v1alpha1/cluster/level-faults.ts";
import { clusterSpec } from "../../../../../operator/api/v1alpha1/pika-cluster.ts";

const ofCluster = (spec: object) =>
  findLevelFaults(clusterSpec.parse({ nodes: {}, ...spec })).map(({ field }) => field);

test("omitted fields and explicit defaults need no higher feature level", () => {
  expect(ofCluster({})).toEqual([]);
  expect(ofCluster({ featureLevel: "1" })).toEqual([]);
  expect(
    ofCluster({ failover: { mode: "Automatic", detectionSeconds: 2 }, placement: { rebalance: "Automatic" } }),
  ).toEqual([]);
  expect(ofCluster({ tls: { certManager: { issuerRef: { name: "i" } } } })).toEqual([]);
});

test.each([
  [{ featureLevel: "0.1" }, "featureLevel"],
  [{ featureLevel: "99" }, "featureLevel"],
  [{ featureLevel: "1", placement: { rebalance: "Manual" } }, "placement"],
  [{ featureLevel: "1", placement: { maxConcurrentMoves: 3 } }, "placement"],
  [{ featureLevel: "1", placement: { bandwidthMiBps: 100 } }, "placement"],
  [{ featureLevel: "1", failover: { mode: "Manual" } }, "failover"],
  [{ featureLevel: "1", failover: { detectionSeconds: 30 } }, "failover"],
])("a field that the cluster's feature level does not support is reported: %j", (spec, field) => {
  expect(ofCluster(spec)).toEqual([field]);
});
