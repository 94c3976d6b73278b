/** The objects of `spec.monitoring`: a ServiceMonitor, a PrometheusRule and a dashboard for one cluster. Pure. */

import type { MonitoringStatus } from "../../api/v1alpha1/cluster/monitoring.ts";
import type { Resource } from "../../kube/core/api-object.ts";
import { CLUSTER_LABEL, COMPONENT_LABEL, labelsOf, nameOf, PORTS, selectorOf } from "../child-names.ts";
import { type ChildIntent, type ClusterBlueprint, childMetadata } from "../cluster-blueprint.ts";
import { CONFIG_MAPS, SERVICES } from "../kinds.ts";
import { dashboardOf } from "./dashboard.ts";
import { ruleGroupOf } from "./rule-group.ts";

type Cluster = Pick<ClusterBlueprint, "namespace" | "name" | "spec" | "hasStandbys">;

export interface MonitoringChild {
  /** The field of `spec.monitoring` that enables this object. */
  readonly field: "serviceMonitor" | "prometheusRule" | "dashboard";
  readonly resource: Resource;
  readonly name: string;
  /**
   * The field of `status.monitoring` that stores the object's name, so that the operator can find and delete the object later.
   * Absent for kinds that the operator watches, because it finds those in its cache.
   */
  readonly statusField?: keyof MonitoringStatus;
  /** Builds the object. Undefined if the spec does not enable it. */
  readonly build: (() => ChildIntent) | undefined;
}

const PROMETHEUS_OPERATOR = { group: "monitoring.coreos.com", version: "v1", isNamespaced: true };
const SERVICE_MONITORS: Resource = { ...PROMETHEUS_OPERATOR, plural: "servicemonitors", kind: "ServiceMonitor" };
const PROMETHEUS_RULES: Resource = { ...PROMETHEUS_OPERATOR, plural: "prometheusrules", kind: "PrometheusRule" };

/** The interval must give at least two samples within two minutes, the shortest range in the alerts' queries. */
const SCRAPE_INTERVAL = "30s";

/** Lists all monitoring objects that the cluster can have, including those that the spec does not enable. */
export function monitoringChildren(cluster: Cluster, runbookBaseUrl: string): MonitoringChild[] {
  const { namespace, name } = cluster;
  const { monitoring, backup } = cluster.spec;
  const metadata = (object: string, defaults = {}) =>
    childMetadata(cluster, object, { ...defaults, ...monitoring.labels, ...labelsOf(name) });
  const monitor = () => ({ metadata: metadata(name), spec: serviceMonitorSpec(name) });
  const rule = () => ({
    metadata: metadata(name),
    spec: { groups: [ruleGroupOf({ namespace, name }, runbookBaseUrl)] },
  });
  const dashboard = () => ({
    metadata: metadata(`${name}-dashboard`, { grafana_dashboard: "1" }),
    // The key must be unique to the cluster, because Grafana's sidecar writes the keys of all ConfigMaps into one directory.
    data: { [`pika.${namespace}.${name}.json`]: JSON.stringify(dashboardOf({ namespace, name })) },
  });
  return [
    {
      field: "serviceMonitor",
      resource: SERVICE_MONITORS,
      name,
      statusField: "serviceMonitorName",
      build: monitoring.serviceMonitor ? monitor : undefined,
    },
    {
      field: "serviceMonitor",
      resource: SERVICES,
      name: nameOf(name, "archiver"),
      build: monitoring.serviceMonitor && backup ? () => metricsService(cluster, "archiver") : undefined,
    },
    {
      field: "serviceMonitor",
      resource: SERVICES,
      name: nameOf(name, "replicator"),
      build: monitoring.serviceMonitor && cluster.hasStandbys ? () => metricsService(cluster, "replicator") : undefined,
    },
    {
      field: "prometheusRule",
      resource: PROMETHEUS_RULES,
      name,
      statusField: "prometheusRuleName",
      build: monitoring.prometheusRule ? rule : undefined,
    },
    {
      field: "dashboard",
      resource: CONFIG_MAPS,
      name: `${name}-dashboard`,
      build: monitoring.dashboard ? dashboard : undefined,
    },
  ];
}

/** Builds the ServiceMonitor's spec. It finds pods through the headless Services, so that unready pods are scraped too. */
function serviceMonitorSpec(name: string): object {
  const common = { path: "/metrics", interval: SCRAPE_INTERVAL };
  // Do not scrape a manager's port `http`: that is its API, which only its own cluster can reach.
  const withoutManagers = {
    action: "drop",
    sourceLabels: ["__meta_kubernetes_service_label_app_kubernetes_io_component"],
    regex: "manager",
  };
  return {
    selector: {
      matchLabels: { [CLUSTER_LABEL]: name },
      matchExpressions: [
        { key: COMPONENT_LABEL, operator: "In", values: ["node", "manager", "etcd", "archiver", "replicator"] },
      ],
    },
    podTargetLabels: [CLUSTER_LABEL],
    endpoints: [
      { port: "http", ...common, relabelings: [withoutManagers] },
      { port: "metrics", ...common },
    ],
  };
}

/** A headless Service for archiver or replicator pods. It exists only for the ServiceMonitor, since nothing else connects to them. */
function metricsService(cluster: Cluster, role: "archiver" | "replicator"): ChildIntent {
  const { name } = cluster;
  const port = PORTS.archiverHttp;
  return {
    metadata: childMetadata(cluster, nameOf(name, role), labelsOf(name, role)),
    spec: {
      type: "ClusterIP",
      clusterIP: "None",
      publishNotReadyAddresses: true,
      selector: selectorOf(name, role),
      ports: [{ name: "http", port, targetPort: port, protocol: "TCP", appProtocol: "http" }],
    },
  };
}
