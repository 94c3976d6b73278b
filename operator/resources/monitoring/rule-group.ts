/**
 * Builds the alerts as a Prometheus rule group, either for all clusters or for a single cluster. Pure.
 * No alert fires twice, even if Prometheus loads both kinds of group or scrapes a pod twice.
 */

import { type Alert, clusterAlerts, nodeAlerts } from "./alerts.ts";
import { CLUSTER, type ClusterName, selectWith } from "./series.ts";

export interface Rule {
  readonly alert?: string;
  readonly record?: string;
  readonly expr: string;
  readonly for?: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
}

export interface RuleGroup {
  readonly name: string;
  readonly rules: readonly Rule[];
}

/**
 * A marker series, recorded by each per-cluster rule group.
 * The rule group for all clusters does not alert for clusters with this marker.
 */
const HAS_OWN_RULES = "pika:cluster_rules:present";

/**
 * Builds the Prometheus rule group with the alerts.
 * @param cluster the cluster to alert on, or undefined for all clusters.
 * @param runbookBaseUrl the URL of the directory that holds docs/. If it is empty, `runbook_url` is a relative path.
 */
export function ruleGroupOf(cluster: ClusterName | undefined, runbookBaseUrl: string): RuleGroup {
  const select = cluster
    ? selectWith(`namespace="${cluster.namespace}"`, `pika_io_cluster="${cluster.name}"`)
    : selectWith();
  const up = (service: string) => select("up", ...(cluster ? [] : ['pika_io_cluster!=""']), service);
  // If both a PodMonitor and a ServiceMonitor scrape a pod, its alerts would fire twice. `secondScrapes` matches the
  // ServiceMonitor's series of such pods, so that they can be excluded. Only a ServiceMonitor sets the label `service`.
  const secondScrapes = `on (job, instance) (${up('service!=""')} and on (instance) ${up('service=""')})`;
  const alerts = [...clusterAlerts(select), ...nodeAlerts(select).map((alert) => unless(alert, secondScrapes))];
  const toRule = (alert: Alert) => ruleOf(alert, runbookBaseUrl);
  if (!cluster) {
    return { name: "pika", rules: alerts.map((alert) => toRule(unless(alert, `on (${CLUSTER}) ${HAS_OWN_RULES}`))) };
  }
  const labels = { namespace: cluster.namespace, pika_io_cluster: cluster.name };
  return {
    name: `pika.${cluster.namespace}.${cluster.name}`,
    rules: [{ record: HAS_OWN_RULES, expr: "vector(1)", labels }, ...alerts.map(toRule)],
  };
}

function unless(alert: Alert, series: string): Alert {
  // Parenthesize an expression that contains `or`, the only PromQL operator with a lower precedence than `unless`.
  const left = alert.expr.includes(" or ") ? `(${alert.expr})` : alert.expr;
  return { ...alert, expr: `${left} unless ${series}` };
}

function ruleOf({ name, expr, severity, summary, description, ...pending }: Alert, runbookBaseUrl: string): Rule {
  const base = runbookBaseUrl.replace(/([^/])$/, "$1/");
  const runbook = `${base}docs/operations/troubleshoot.md#${name.toLowerCase()}`;
  return {
    alert: name,
    expr,
    ...pending,
    labels: { severity },
    annotations: { summary, description, runbook_url: runbook },
  };
}
