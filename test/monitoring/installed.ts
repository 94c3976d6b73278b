/** Reads the alerts and dashboards in the form in which Prometheus and Grafana receive them. */

import type { RuleGroup } from "../../operator/resources/monitoring/rule-group.ts";
import { readObjects, render } from "../chart/helm.ts";

export const OPERATOR_LABELS = { namespace: "pika-system", service: "pika-operator" };

/** Renders the chart's PrometheusRule, and returns its two groups: the operator's alerts and the clusters' alerts. */
export function chartGroups(values: Readonly<Record<string, unknown>> = {}): readonly [RuleGroup, RuleGroup] {
  const flags = ["--show-only", "templates/prometheus-rule.yaml"];
  const [rule] = readObjects(render({ "monitoring.prometheusRule.enabled": true, ...values }, { flags }));
  return (rule as unknown as { spec: { groups: [RuleGroup, RuleGroup] } }).spec.groups;
}

export interface GrafanaPanel {
  readonly id: number;
  readonly type: string;
  readonly title: string;
  readonly gridPos: { readonly x: number; readonly y: number; readonly w: number; readonly h: number };
  readonly targets?: readonly { readonly expr: string; readonly legendFormat: string }[];
  readonly panels?: readonly GrafanaPanel[];
}

export interface Dashboard {
  readonly uid: string;
  readonly title: string;
  readonly panels: readonly GrafanaPanel[];
  readonly annotations: { readonly list: readonly { readonly name: string; readonly expr: string }[] };
  readonly templating: {
    readonly list: readonly {
      readonly name: string;
      readonly type: string;
      readonly query: string | { readonly query: string };
    }[];
  };
}

/** Returns all panels of a dashboard, including those inside collapsed rows. */
export function panelsOf({ panels }: Dashboard): GrafanaPanel[] {
  return panels.flatMap((panel) => [panel, ...(panel.panels ?? [])]);
}

export interface DashboardQuery {
  readonly title: string;
  readonly legend: string;
  readonly expr: string;
}

/** Returns the queries of all of a dashboard's panels and annotations. */
export function queriesOf(dashboard: Dashboard): DashboardQuery[] {
  return [
    ...panelsOf(dashboard).flatMap(({ title, targets = [] }) =>
      targets.map(({ expr, legendFormat }) => ({ title, legend: legendFormat, expr })),
    ),
    ...dashboard.annotations.list.map(({ name, expr }) => ({ title: name, legend: "", expr })),
  ];
}

/**
 * Substitutes dashboard variables as Grafana does. A variable that is not in `chosen` gets its constant value, or else "All".
 * @throws if the expression uses a variable that the dashboard does not define.
 */
export function interpolate(dashboard: Dashboard, expr: string, chosen: Readonly<Record<string, string>> = {}): string {
  return expr.replaceAll(/\$(\w+)/g, (_, name: string) => {
    if (name === "__rate_interval") return "10s";
    const variable = dashboard.templating.list.find((defined) => defined.name === name);
    if (!variable) throw new Error(`the dashboard has no variable ${name}`);
    return chosen[name] ?? (variable.type === "constant" ? String(variable.query) : ".*");
  });
}
