/**
 * Builds the Grafana dashboard as JSON. Pure.
 * `make docs` writes the dashboard for all clusters into the Helm chart.
 * `spec.monitoring.dashboard` creates one for a single cluster.
 * Each dashboard has its own uid and title, so one Grafana can hold them all.
 */

import { sha256 } from "../../../node/base/auth/mac.ts";
import { clusterRows, FAILOVER_MARKS, type Names, operatorRow, type Panel, type Row } from "./dashboard-rows.ts";
import type { ClusterName } from "./series.ts";

type Json = Readonly<Record<string, unknown>>;

/** Grafana's syntax for a variable inside a longer text. */
const variable = (name: string) => `\${${name}}`;

const DATASOURCE = { type: "prometheus", uid: variable("datasource") };
const GRID_WIDTH = 24;
const SIZES = {
  stat: { w: 3, h: 4 },
  alerts: { w: GRID_WIDTH, h: 5 },
  tables: { w: GRID_WIDTH, h: 8 },
  chart: { w: 8, h: 8 },
} as const;

const NAMES_IN_ONE: Names = { cluster: "{{pika_io_cluster}}", pod: "{{pod}}", table: "{{table}}" };
const NAMES_IN_ALL: Names = {
  cluster: "{{namespace}}/{{pika_io_cluster}}",
  pod: "{{namespace}}/{{pod}}",
  table: "{{namespace}}/{{pika_io_cluster}}/{{table}}",
};

/** Builds the dashboard of one cluster. If `cluster` is undefined, the dashboard covers all clusters and the operator. */
export function dashboardOf(cluster: ClusterName | undefined): Json {
  const key = cluster && `${cluster.namespace}/${cluster.name}`;
  // Hash the cluster's name, because Grafana limits a uid to 40 characters.
  const uid = key ? `pika-${sha256(key).slice(0, 16)}` : "pika";
  const rows = cluster ? clusterRows(NAMES_IN_ONE) : [...clusterRows(NAMES_IN_ALL), operatorRow()];
  const failovers = {
    name: "Failovers",
    datasource: DATASOURCE,
    enable: true,
    iconColor: "red",
    expr: FAILOVER_MARKS,
    step: "30s",
    titleFormat: "Failover",
    textFormat: NAMES_IN_ALL.cluster,
  };
  return {
    uid,
    title: key ? `Pika ${key}` : "Pika",
    tags: ["pika"],
    schemaVersion: 39,
    version: 1,
    editable: true,
    // All charts share one crosshair.
    graphTooltip: 1,
    refresh: "30s",
    time: { from: "now-1h", to: "now" },
    templating: { list: variablesOf(cluster) },
    annotations: { list: [failovers] },
    panels: layOut(rows, uid),
  };
}

function variablesOf(cluster: ClusterName | undefined): Json[] {
  const choice = (name: string, label: string, query: string): Json => ({
    name,
    type: "query",
    label,
    datasource: DATASOURCE,
    query: { query, refId: name },
    refresh: 2,
    sort: 1,
    includeAll: true,
    // For the variable `operator`, "All" must expand to the listed values.
    // `.*` would also match other projects' operators, which export metrics of the same names.
    ...(name === "operator" ? {} : { allValue: ".*" }),
    multi: true,
    current: { text: ["All"], value: ["$__all"] },
  });
  const constant = (name: string, value: string): Json => ({ name, type: "constant", hide: 2, query: value });
  const scope = '{namespace=~"$namespace",pika_io_cluster=~"$cluster"}';
  const clusters = cluster
    ? [constant("namespace", cluster.namespace), constant("cluster", cluster.name)]
    : [
        choice("namespace", "Namespace", "label_values(pika_node_ready, namespace)"),
        choice("cluster", "Cluster", 'label_values(pika_node_ready{namespace=~"$namespace"}, pika_io_cluster)'),
      ];
  return [
    { name: "datasource", type: "datasource", query: "prometheus", label: "Data source" },
    ...clusters,
    choice("table", "Table", `label_values(pika_table_clients${scope}, table)`),
    choice("node", "Node", `label_values(pika_node_ready${scope}, pod)`),
    ...(cluster ? [] : [choice("operator", "Operator", "label_values(pika_operator_cache_objects, service)")]),
  ];
}

/**
 * Positions the panels on Grafana's grid, from left to right within each row.
 * The panels of a collapsed row are nested inside the row object, and Grafana runs their queries only when the row is opened.
 */
function layOut(rows: readonly Row[], uid: string): Json[] {
  let id = 0;
  let top = 0;
  return rows.flatMap(({ title, isCollapsed = false, panels }): Json[] => {
    const row = {
      id: ++id,
      type: "row",
      title,
      collapsed: isCollapsed,
      gridPos: { x: 0, y: top, w: GRID_WIDTH, h: 1 },
    };
    let [x, y, bottom] = [0, top + 1, top + 1];
    const placed = panels.map((panel) => {
      const size = SIZES[panel.kind ?? "chart"];
      if (x + size.w > GRID_WIDTH) [x, y] = [0, bottom];
      const gridPos = { x, y, ...size };
      x += size.w;
      bottom = Math.max(bottom, y + size.h);
      const { title, description } = panel;
      return { id: ++id, title, description, datasource: DATASOURCE, gridPos, ...bodyOf(panel, uid) };
    });
    top = isCollapsed ? top + 1 : bottom;
    return isCollapsed ? [{ ...row, panels: placed }] : [{ ...row, panels: [] }, ...placed];
  });
}

function bodyOf(panel: Panel, uid: string): Json {
  switch (panel.kind) {
    case "stat":
      return statOf(panel);
    case "alerts":
      return alertListOf(panel, uid);
    case "tables":
      return tableListOf(panel, uid);
    default:
      return {
        type: "timeseries",
        fieldConfig: { defaults: { unit: panel.unit, min: 0 }, overrides: [] },
        options: { tooltip: { mode: "multi", sort: "desc" } },
        targets: targetsOf(panel, {}),
      };
  }
}

function refIdOf(index: number): string {
  return String.fromCharCode("A".charCodeAt(0) + index);
}

function targetsOf({ queries }: Panel, options: Json): Json[] {
  return queries.map(([expr, legendFormat], index) => ({ refId: refIdOf(index), expr, legendFormat, ...options }));
}

const NOW = { instant: true, range: false };

function statOf(panel: Panel): Json {
  const { warning, critical } = panel.limits ?? {};
  const steps = [
    { color: "green", value: null },
    ...(warning === undefined ? [] : [{ color: "orange", value: warning }]),
    ...(critical === undefined ? [] : [{ color: "red", value: critical }]),
  ];
  // Show "no data" in a neutral colour, so that a missing metric does not look healthy.
  const mappings = [{ type: "special", options: { match: "null+nan", result: { text: "no data", color: "text" } } }];
  const defaults = { unit: panel.unit, mappings, thresholds: { mode: "absolute", steps } };
  return {
    type: "stat",
    fieldConfig: { defaults, overrides: [] },
    options: { colorMode: "value", graphMode: "none", reduceOptions: { calcs: ["lastNotNull"] } },
    targets: targetsOf(panel, NOW),
  };
}

function override(column: string, id: string, value: unknown): Json {
  return { matcher: { id: "byName", options: column }, properties: [{ id, value }] };
}

/** Makes a table's name a link to this dashboard with that table selected. */
function tableLink(uid: string): Json {
  const parameters = [
    variable("__url_time_range"),
    variable("datasource:queryparam"),
    `var-namespace=${variable("__data.fields.Namespace")}`,
    `var-cluster=${variable("__data.fields.Cluster")}`,
    `var-table=${variable("__value.raw")}`,
  ];
  return override("Table", "links", [{ title: "Select this table", url: `/d/${uid}?${parameters.join("&")}` }]);
}

/** Builds the Grafana transformation that orders and renames a table's columns. `titles` maps each field to its column title. */
function columnsOf(titles: Readonly<Record<string, string>>): Json {
  const indexByName = Object.fromEntries(Object.keys(titles).map((field, index) => [field, index]));
  const excludeByName = { Time: true, Value: true };
  return { id: "organize", options: { excludeByName, indexByName, renameByName: titles } };
}

const TABLE_COLUMNS = { namespace: "Namespace", pika_io_cluster: "Cluster", table: "Table" };

function alertListOf(panel: Panel, uid: string): Json {
  const colors = [{ type: "value", options: { critical: { color: "red" }, warning: { color: "orange" } } }];
  const overrides = [
    override("Severity", "mappings", colors),
    override("Severity", "custom.cellOptions", { type: "color-text" }),
    tableLink(uid),
  ];
  return {
    type: "table",
    fieldConfig: { defaults: { noValue: "–" }, overrides },
    options: { sortBy: [{ displayName: "Severity", desc: false }] },
    targets: targetsOf(panel, { ...NOW, format: "table" }),
    transformations: [columnsOf({ severity: "Severity", alertname: "Alert", ...TABLE_COLUMNS, pod: "Node" })],
  };
}

function tableListOf(panel: Panel, uid: string): Json {
  const { queries } = panel;
  const values = Object.fromEntries(queries.map(([, title], index) => [`Value #${refIdOf(index)}`, title]));
  const units = queries.map(([, title, unit = panel.unit]) => override(title, "unit", unit));
  return {
    type: "table",
    fieldConfig: { defaults: { noValue: "–" }, overrides: [...units, tableLink(uid)] },
    options: { sortBy: [{ displayName: queries[0]?.[1], desc: true }] },
    targets: targetsOf(panel, { ...NOW, format: "table" }),
    transformations: [{ id: "merge", options: {} }, columnsOf({ ...TABLE_COLUMNS, ...values })],
  };
}
