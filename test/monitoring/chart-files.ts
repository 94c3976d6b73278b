/** The chart's alerts and dashboard, from the data that the operator uses for `spec.monitoring`. `make docs` writes them. */

import { stringify } from "yaml";
import { dashboardOf } from "../../operator/resources/monitoring/dashboard.ts";
import { ruleGroupOf } from "../../operator/resources/monitoring/rule-group.ts";

export const ALERTS_FILE = "charts/pika-operator/files/alerts.yaml";
export const DASHBOARD_FILE = "charts/pika-operator/files/dashboard.json";

/** The chart replaces this, and the slash after it, with the value `monitoring.runbookBaseUrl`. */
const RUNBOOK_BASE = "$RUNBOOK_BASE";

/** The texts by their paths. The JSON is not formatted as Biome wants it. */
export function chartMonitoringFiles(): ReadonlyMap<string, string> {
  const alerts = stringify([ruleGroupOf(undefined, RUNBOOK_BASE)], { lineWidth: 0 });
  return new Map([
    [ALERTS_FILE, `# Written by \`make docs\` from operator/resources/monitoring/alerts.ts.\n${alerts}`],
    [DASHBOARD_FILE, JSON.stringify(dashboardOf(undefined))],
  ]);
}
