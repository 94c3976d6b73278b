/**
 * Generates the chart's alerts and dashboard from the definitions that the operator uses for `spec.monitoring`.
 * `make docs` writes them to the chart.
 */

import { stringify } from "yaml";
import { dashboardOf } from "../../operator/resources/monitoring/dashboard.ts";
import { ruleGroupOf } from "../../operator/resources/monitoring/rule-group.ts";

export const ALERTS_FILE = "charts/pika-operator/files/alerts.yaml";
export const DASHBOARD_FILE = "charts/pika-operator/files/dashboard.json";

/** A placeholder. The chart replaces it, and the slash after it, with the value of `monitoring.runbookBaseUrl`. */
const RUNBOOK_BASE = "$RUNBOOK_BASE";

/** Returns each file's contents by path. The JSON still needs to be formatted with Biome. */
export function chartMonitoringFiles(): ReadonlyMap<string, string> {
  const alerts = stringify([ruleGroupOf(undefined, RUNBOOK_BASE)], { lineWidth: 0 });
  return new Map([
    [ALERTS_FILE, `# Written by \`make docs\` from operator/resources/monitoring/alerts.ts.\n${alerts}`],
    [DASHBOARD_FILE, JSON.stringify(dashboardOf(undefined))],
  ]);
}
