/** Dashboard checks that need no cluster. test/prometheus/cluster.test.ts runs the dashboard's queries against a real one. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { dashboardOf } from "../../operator/resources/monitoring/dashboard.ts";
import { hasPrometheus, promtool } from "../support/operator/prometheus.ts";
import { ALERTS_FILE, chartMonitoringFiles, DASHBOARD_FILE } from "./chart-files.ts";
import { type Dashboard, type GrafanaPanel, interpolate, panelsOf, queriesOf } from "./installed.ts";

const of = (namespace: string, name: string) => dashboardOf({ namespace, name }) as unknown as Dashboard;
const ALL = dashboardOf(undefined) as unknown as Dashboard;
const ONE = of("shop", "demo");

test("the chart's alerts and dashboard are up to date (`make docs` regenerates them)", () => {
  const read = (path: string) => readFileSync(join(import.meta.dirname, "../..", path), "utf8");
  const files = chartMonitoringFiles();
  expect(read(ALERTS_FILE)).toBe(files.get(ALERTS_FILE));
  expect(JSON.parse(read(DASHBOARD_FILE))).toEqual(ALL);
});

test("the chart's dashboard and each cluster's dashboard have unique titles and valid, unique Grafana uids", () => {
  const dashboards = [ALL, ONE, of("a-b", "c"), of("a", "b-c"), of("n".repeat(63), "c".repeat(40))];
  expect(new Set(dashboards.map(({ uid }) => uid)).size).toBe(dashboards.length);
  expect(new Set(dashboards.map(({ title }) => title)).size).toBe(dashboards.length);
  for (const { uid } of dashboards) expect(uid).toMatch(/^[\w-]{1,40}$/);
  expect(ALL.uid, "the released uid").toBe("pika");
});

test("a cluster's dashboard selects no series of another cluster", () => {
  for (const { title, expr } of queriesOf(ONE)) {
    const selectors = interpolate(ONE, expr).match(/\b(ALERTS|pika_(?!io_cluster)\w+)(\{[^}]*\})?/g) ?? [];
    expect(selectors.length, title).toBeGreaterThan(0);
    for (const selector of selectors) expect(selector, title).toContain('{namespace=~"shop",pika_io_cluster=~"demo"');
  }
});

test("the all-clusters dashboard groups every graph and list by namespace and cluster", () => {
  const panels = panelsOf(ALL).filter(({ type }) => type !== "stat");
  const queries = panels.flatMap(({ targets = [] }) => targets).filter(({ expr }) => expr.includes("$cluster"));
  const groupings = queries.flatMap(({ expr }) => expr.match(/ by \([^)]*\)/g) ?? ["none"]);
  expect(queries.length).toBeGreaterThan(50);
  expect(groupings.filter((labels) => !labels.includes("namespace, pika_io_cluster"))).toEqual([]);
});

describe.each([
  ["all clusters", ALL],
  ["one cluster", ONE],
] as const)("the dashboard of %s", (_, dashboard) => {
  test.runIf(hasPrometheus())("has valid queries", () => {
    const rules = queriesOf(dashboard).map(({ expr }, i) => ({ record: `q${i}`, expr: interpolate(dashboard, expr) }));
    expect(promtool(["check", "rules", "rules.yaml"], { "rules.yaml": { groups: [{ name: "all", rules }] } })).toBe("");
  });

  test("gives each panel a unique id, and no panels overlap", () => {
    const ids = panelsOf(dashboard).map(({ id }) => id);
    expect(new Set(ids).size).toBe(ids.length);
    const cellsOf = ({ gridPos: { x, y, w, h } }: GrafanaPanel) =>
      Array.from({ length: w * h }, (_, i) => (y + Math.floor(i / w)) * 24 + x + (i % w));
    for (const panels of [dashboard.panels, ...dashboard.panels.map((row) => row.panels ?? [])]) {
      const cells = panels.flatMap(cellsOf);
      expect(new Set(cells).size).toBe(cells.length);
      expect(panels.filter(({ gridPos }) => gridPos.x + gridPos.w > 24)).toEqual([]);
    }
  });

  test("plots at most 10 tables in each graph", () => {
    const charts = panelsOf(dashboard).filter(({ type }) => type === "timeseries");
    const byTable = charts
      .flatMap(({ targets = [] }) => targets)
      .filter((one) => one.legendFormat.includes("{{table}}"));
    expect(byTable.length).toBeGreaterThan(10);
    for (const { expr } of byTable) expect(expr).toMatch(/^(top|bottom)k\(10, .*table=~"\$table"/);
  });
});
