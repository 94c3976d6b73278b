/** The options of `pika operator`. They have their own file so that the CLI can parse them without loading the operator. */

import { LOG_LEVEL, type OptionTable } from "../node/base/options.ts";

export const operatorOptions = {
  watchNamespace: { kind: "list", default: [], help: "namespaces to watch; all if none is given" },
  image: { kind: "text", default: "", help: "default image for nodes and managers" },
  etcdImage: { kind: "text", default: "quay.io/coreos/etcd:v3.6.16", help: "default image for etcd" },
  kubeconfig: { kind: "text", default: "", help: "kubeconfig to use; by default the pod's service account" },
  leaseNamespace: { kind: "text", default: "", help: "namespace of the Lease; default: the pod's own" },
  leaseName: {
    kind: "text",
    default: "pika-operator",
    help: "name of the Lease for leader election",
  },
  httpHost: {
    kind: "text",
    isHost: true,
    default: "0.0.0.0",
    help: "address of healthz, readyz and metrics; empty: all IPv4 and IPv6 addresses",
  },
  httpPort: { kind: "count", default: 9240, min: 0, max: 65_535, help: "port of healthz, readyz and metrics" },
  clusterDomain: { kind: "text", default: "cluster.local", help: "domain of Services" },
  omitUserIds: {
    kind: "flag",
    default: false,
    help: "set no runAsUser, runAsGroup or fsGroup on pods, for platforms that assign them, such as OpenShift",
  },
  readNodes: {
    kind: "choice",
    default: "auto",
    choices: ["auto", "true", "false"],
    help: "get Kubernetes nodes to read their zone labels; auto: unless --watch-namespace is set",
  },
  clusterServiceMonitors: {
    kind: "flag",
    default: false,
    help: "create a ServiceMonitor for every cluster, as spec.monitoring.serviceMonitor does",
  },
  clusterPrometheusRules: {
    kind: "flag",
    default: false,
    help: "create a PrometheusRule for every cluster, as spec.monitoring.prometheusRule does",
  },
  runbookBaseUrl: {
    kind: "text",
    default: "",
    help: "URL of the directory that holds docs/, for the runbook_url of the alerts of spec.monitoring",
  },
  logLevel: LOG_LEVEL,
} as const satisfies OptionTable;
