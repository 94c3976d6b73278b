/** Tests `spec.monitoring` on a real API server. The operator has the chart's RBAC permissions. */

import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { OperatorAccount } from "../ground/operator-account.ts";
import { conditionOf, OperatorGround } from "../ground/operator-ground.ts";

const SMALL = { nodes: { replicas: 1 }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
const GROUP = "monitoring.coreos.com";
const KINDS = { servicemonitors: "ServiceMonitor", prometheusrules: "PrometheusRule" };

const pathOf = (plural: string) => `/apis/apiextensions.k8s.io/v1/customresourcedefinitions/${plural}.${GROUP}`;

/** Returns a minimal stand-in for a CRD of the Prometheus operator, which is enough to store an object. */
function definitionOf(plural: string, kind: string) {
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  const versions = [{ name: "v1", served: true, storage: true, schema }];
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.${GROUP}` },
    spec: { group: GROUP, scope: "Namespaced", names: { kind, plural }, versions },
  };
}

describe.runIf(hasControlPlane())("spec.monitoring", () => {
  let ground: OperatorGround;
  beforeAll(async () => {
    ground = await OperatorGround.open();
  }, 120_000);
  afterEach(() => ground.end(), 120_000);
  afterAll(() => ground.close(), 120_000);

  // Skipped if KUBECONFIG is set, because the test would overwrite that cluster's real Prometheus CRDs.
  test.runIf(!process.env.KUBECONFIG)(
    "creates the monitoring objects once a missing permission or CRD is added, and deletes them when the field is removed",
    async () => {
      const place = await ground.place();
      const account = await OperatorAccount.create(place);
      const { metrics } = await place.operator({ credentials: account.credentials });
      await place.apply([
        { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", metadata: { name: "demo" }, spec: SMALL },
      ]);
      expect(conditionOf(await place.ready("pikaclusters", "demo"), "MonitoringApplied")).toBeUndefined();
      expect(await metrics.text()).toContain('resource="pikaclusters');
      expect(await metrics.text()).not.toMatch(/servicemonitors|prometheusrules/);

      // Each edit also changes a label in the spec. That creates a new generation, which the operator reconciles at once.
      let round = 0;
      const edit = async (fields: object, status: string, reason: string) => {
        const monitoring = { ...fields, labels: { round: `${++round}` } };
        await place.edit("pikaclusters", "demo", { spec: { monitoring } });
        await place.until("pikaclusters", "demo", { type: "MonitoringApplied", status, reason });
        // Wait for Ready as well, because every edit takes a moment to reach the managers.
        const cluster = await place.ready("pikaclusters", "demo");
        expect(conditionOf(cluster, "MonitoringApplied")).toMatchObject({ status, reason });
        return { message: conditionOf(cluster, "MonitoringApplied")?.message, status: cluster.status };
      };
      const existing = async () => {
        const maps = (await place.list("v1", "configmaps")).filter(
          ({ metadata }) => metadata.name === "demo-dashboard",
        );
        const others = await Promise.all(Object.keys(KINDS).map((plural) => place.list(`${GROUP}/v1`, plural)));
        return [...others, maps].map((objects) => objects.map(({ metadata }) => metadata.labels?.round));
      };
      const all = { serviceMonitor: true, prometheusRule: true, dashboard: true };
      expect((await edit(all, "False", "Forbidden")).message).toMatch(
        /^spec.monitoring.serviceMonitor: .*rbac.monitoring/,
      );
      await waitFor(async () => JSON.stringify(await place.list("v1", "events")).includes("rbac.monitoring"));
      await account.grant({ values: { "rbac.monitoring": true } });
      expect((await edit({}, "False", "DefinitionMissing")).message).toContain(
        `prometheusrules.${GROUP} is not installed`,
      );

      for (const [plural, kind] of Object.entries(KINDS))
        await place.api.apply(pathOf(plural), definitionOf(plural, kind));
      await waitFor(existing);
      const { status } = await edit({}, "True", "Applied");
      expect(status?.monitoring).toEqual({ serviceMonitorName: "demo", prometheusRuleName: "demo" });
      expect(await existing()).toEqual([["3"], ["3"], ["3"]]);

      await edit({ prometheusRule: false }, "True", "Applied");
      expect(await existing()).toEqual([["4"], [], ["4"]]);
      await place.edit("pikaclusters", "demo", { spec: { monitoring: null } });
      const cluster = await place.ready("pikaclusters", "demo");
      expect(await existing()).toEqual([[], [], []]);
      expect(cluster.status).not.toHaveProperty("monitoring");
      expect(conditionOf(cluster, "MonitoringApplied")).toBeUndefined();
    },
    240_000,
  );
});
