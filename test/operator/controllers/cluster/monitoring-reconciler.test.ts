import { beforeEach, expect, test } from "vitest";
import {
  MONITORING_POLL_MS,
  MonitoringReconciler,
} from "../../../../operator/controllers/cluster/monitoring-reconciler.ts";
import {
  type MonitoringFacts,
  monitoringConditions,
} from "../../../../operator/controllers/status/core/monitoring-status.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";
import { ChildWriter } from "../../../../operator/kube/child-writer.ts";
import { KubeClient } from "../../../../operator/kube/kube-client.ts";
import { ObjectReader } from "../../../../operator/kube/object-reader.ts";
import { ObjectStore } from "../../../../operator/kube/object-store.ts";
import type { ClusterBlueprint } from "../../../../operator/resources/cluster-blueprint.ts";
import { services } from "../../../../operator/resources/network.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { CLUSTER_ID, observe } from "../../../support/operator/cluster-observations.ts";
import { MemoryApi } from "../../../support/operator/memory-api.ts";

const MONITOR = "/apis/monitoring.coreos.com/v1/namespaces/team/servicemonitors/demo";
const RULE = "/apis/monitoring.coreos.com/v1/namespaces/team/prometheusrules/demo";
const DASHBOARD = "/api/v1/namespaces/team/configmaps/demo-dashboard";
const ARCHIVER = "/api/v1/namespaces/team/services/demo-archiver";
const ALL = { serviceMonitor: true, prometheusRule: true, dashboard: true };
const BACKUP = { url: "s3://bucket/prefix" };

let api: MemoryApi;
let clock: VirtualClock;
let reconciler: MonitoringReconciler;
let restartOperator: (monitoring?: { serviceMonitor: boolean; prometheusRule: boolean }) => void;
let generation: number;
let written: MonitoringFacts | undefined;

beforeEach(() => {
  api = new MemoryApi();
  clock = new VirtualClock();
  const client = new KubeClient(api);
  const reader = new ObjectReader({ client, clock });
  const options = { fieldManager: "m", hashAnnotation: "pika.io/intent-hash" };
  const runtime = { reader, children: new ChildWriter(options, { client, reader, fence: { isFresh: true } }) };
  const children = new Map(["configmaps", "services"].map((plural) => [plural, new ObjectStore()]));
  restartOperator = (monitoring) => {
    const settings = { runbookBaseUrl: "https://example.com/pika", monitoring };
    reconciler = new MonitoringReconciler({ runtime, caches: { of: () => ({ children }) }, settings, clock });
  };
  restartOperator();
  generation = 0;
  written = undefined;
});

/** Reconciles once, and passes the result to the next reconcile as the status would. Returns the condition. */
async function reconcile(spec: object) {
  const { live, spec: parsed } = observe(spec);
  const status = { clusterID: CLUSTER_ID, ...(written && { monitoring: written.names }) };
  const cluster = { live: { ...live, metadata: { ...live.metadata, generation }, status }, spec: parsed };
  written = await reconciler.ensure(cluster, new AbortController().signal);
  return monitoringConditions(written)[0];
}

function edit(spec: object) {
  generation++;
  return reconcile(spec);
}

function failApplies(status: number, isStored = false): void {
  api.before = ({ verb, path, body = "" }) => {
    if (verb !== "apply" || !path.includes("monitoring.coreos.com")) return;
    if (isStored) api.put(path.split("?")[0] ?? "", JSON.parse(body));
    throw new ApiError(`${status} refused`, { status, reason: "", fields: [] });
  };
}

test("no API request for Prometheus objects is sent if spec.monitoring is absent or enables only the dashboard", async () => {
  expect(await edit({ backup: BACKUP })).toBeUndefined();
  expect(api.requests).toEqual([]);
  expect(await edit({ monitoring: { dashboard: true } })).toMatchObject({ status: "True" });
  await edit({});
  expect(api.requests.filter((request) => !request.endsWith(DASHBOARD))).toEqual([]);
  expect([...api.objects.keys()]).toEqual([]);
});

test("monitoring objects get the configured labels, which cannot override the operator's", async () => {
  const labels = { release: "prometheus", "pika.io/cluster": "other" };
  await edit({ monitoring: { ...ALL, labels }, inheritedMetadata: { labels: { team: "a" } } });
  expect([...api.objects.keys()]).toEqual([MONITOR, RULE, DASHBOARD]);
  for (const { metadata } of api.objects.values()) {
    expect(metadata.labels).toMatchObject({ release: "prometheus", team: "a", "pika.io/cluster": "demo" });
  }
  expect(api.objects.get(DASHBOARD)?.metadata.labels).toMatchObject({ grafana_dashboard: "1" });
  expect(JSON.stringify(api.objects.get(RULE))).toContain("https://example.com/pika/docs/operations/troubleshoot.md#");
});

test("the ServiceMonitor selects each role's metrics port, and not the managers' API", async () => {
  const spec = { monitoring: ALL, backup: BACKUP };
  await edit(spec);
  interface Monitor {
    selector: { matchLabels: Record<string, string>; matchExpressions: { key: string; values: string[] }[] };
    endpoints: { port: string; relabelings?: { regex: string }[] }[];
  }
  const { selector, endpoints } = (api.objects.get(MONITOR) as unknown as { spec: Monitor }).spec;
  const blueprint = { namespace: "team", name: "demo", spec: observe(spec).spec } as ClusterBlueprint;
  const all = [...services(blueprint).map(({ object }) => object), api.objects.get(ARCHIVER)];
  const scraped = all.flatMap((service) => {
    const labels = service?.metadata.labels ?? {};
    const component = labels["app.kubernetes.io/component"];
    const isSelected =
      Object.entries(selector.matchLabels).every(([key, value]) => labels[key] === value) &&
      selector.matchExpressions.every(({ key, values }) => values.includes(labels[key] ?? ""));
    const names = endpoints.filter(({ relabelings = [] }) => relabelings.every(({ regex }) => regex !== component));
    const { ports } = (service as unknown as { spec: { ports: { name: string; port: number }[] } }).spec;
    return ports
      .filter(({ name }) => isSelected && names.some(({ port }) => port === name))
      .map(({ port }) => `${component} ${port}`);
  });
  expect(scraped).toEqual(["etcd 2381", "manager 9231", "node 9223", "archiver 9250"]);
  await edit({ monitoring: ALL });
  expect(api.objects.has(ARCHIVER)).toBe(false);
});

test("monitoring objects are polled rarely, not written when unchanged, and restored after an edit or deletion", async () => {
  await edit({ monitoring: ALL });
  const rule = api.objects.get(RULE);
  api.requests.length = 0;
  await reconcile({ monitoring: ALL });
  expect(api.requests).toEqual([]);
  await clock.advance(MONITORING_POLL_MS);
  await reconcile({ monitoring: ALL });
  expect(api.requests).toEqual([`get ${MONITOR}`, `get ${RULE}`]);
  api.put(RULE, { ...rule, spec: { groups: [] } });
  api.objects.delete(MONITOR);
  await clock.advance(MONITORING_POLL_MS);
  await reconcile({ monitoring: ALL });
  expect(api.objects.get(RULE)?.spec).toEqual(rule?.spec);
  expect(api.objects.has(MONITOR)).toBe(true);
});

test("a restarted operator deletes the obsolete monitoring objects listed in the status, then stops polling them", async () => {
  await edit({ monitoring: ALL });
  restartOperator();
  expect(await edit({})).toBeUndefined();
  expect([...api.objects.keys()]).toEqual([]);
  api.requests.length = 0;
  await edit({});
  // Ignore requests for the dashboard. This test has no watch that would tell the cache that the ConfigMap is gone.
  expect(api.requests.filter((request) => !request.endsWith(DASHBOARD))).toEqual([]);
});

test("a foreign ServiceMonitor is neither changed nor deleted", async () => {
  const theirs = api.put(MONITOR, { metadata: { namespace: "team", name: "demo" }, spec: { endpoints: [] } });
  expect(await edit({ monitoring: ALL })).toMatchObject({ status: "False", reason: "FieldConflict" });
  expect(api.objects.has(RULE)).toBe(true);
  await edit({});
  expect([...api.objects.values()]).toEqual([theirs]);
});

test.each([
  [403, "Forbidden"],
  [404, "DefinitionMissing"],
  [422, "InvalidSpec"],
])(
  "a failed apply of a Prometheus object is reported until the spec disables the object: HTTP %i gives %s",
  async (status, reason) => {
    failApplies(status);
    expect(await edit({ monitoring: ALL })).toMatchObject({ status: "False", reason });
    api.requests.length = 0;
    expect(await edit({ monitoring: { dashboard: true } })).toMatchObject({ status: "True" });
    expect(api.requests).toEqual([]);
  },
);

test("a monitoring object is cleaned up even if the response to its creation was lost", async () => {
  failApplies(504, true);
  expect(await edit({ monitoring: ALL })).toMatchObject({ status: "False", reason: "Failed" });
  await edit({});
  expect([...api.objects.keys()]).toEqual([]);
});

test("a refused deletion of a monitoring object is reported and retried", async () => {
  await edit({ monitoring: { prometheusRule: true } });
  api.before = () => {
    throw new ApiError("403 refused", { status: 403, reason: "", fields: [] });
  };
  expect(await edit({})).toMatchObject({ status: "False", reason: "Forbidden" });
  api.before = () => {};
  await clock.advance(MONITORING_POLL_MS);
  expect(await reconcile({})).toBeUndefined();
  expect([...api.objects.keys()]).toEqual([]);
});

test("operator flags create a ServiceMonitor and a PrometheusRule without `spec.monitoring`, and removing the flags deletes them", async () => {
  restartOperator({ serviceMonitor: true, prometheusRule: true });
  expect(await edit({})).toMatchObject({ status: "True" });
  expect([...api.objects.keys()]).toEqual([MONITOR, RULE]);
  restartOperator();
  expect(await reconcile({})).toBeUndefined();
  expect([...api.objects.keys()]).toEqual([]);
  restartOperator({ serviceMonitor: true, prometheusRule: false });
  failApplies(404);
  expect((await reconcile({}))?.message).toMatch(/^chart value monitoring.perCluster: /);
});
