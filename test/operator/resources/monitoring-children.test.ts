import { expect, test } from "vitest";
import { monitoringChildren } from "../../../operator/resources/monitoring/monitoring-children.ts";
import { CLUSTER_ID, observe } from "../../support/operator/cluster-observations.ts";

function wantedOf(spec: object) {
  const cluster = { namespace: "team", name: "demo", clusterId: CLUSTER_ID, spec: observe(spec).spec };
  return monitoringChildren(cluster, "").flatMap(({ resource, name, build }) =>
    build ? `${resource.kind} ${name}` : [],
  );
}

test.each([
  [{}, []],
  [{ backup: { url: "s3://bucket" } }, []],
  [{ monitoring: { serviceMonitor: true } }, ["ServiceMonitor demo"]],
  [
    { monitoring: { serviceMonitor: true }, backup: { url: "s3://bucket" } },
    ["ServiceMonitor demo", "Service demo-archiver"],
  ],
  [{ monitoring: { prometheusRule: true, dashboard: true } }, ["PrometheusRule demo", "ConfigMap demo-dashboard"]],
])("only the monitoring objects that the spec enables are created: %j gives %j", (spec, wanted) => {
  expect(wantedOf(spec)).toEqual(wanted);
});
