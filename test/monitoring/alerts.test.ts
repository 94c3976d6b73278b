/** Tests the alerts with promtool. Each alert must fire once and on time, trigger no other alert, and link to the manual. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, test } from "vitest";
import { type Rule, type RuleGroup, ruleGroupOf } from "../../operator/resources/monitoring/rule-group.ts";
import { hasHelm } from "../chart/helm.ts";
import { hasPrometheus, type Labels, promtool } from "../support/operator/prometheus.ts";
import {
  type AlertCase,
  CLUSTER_CASES,
  HEALTHY_CLUSTER,
  HEALTHY_OPERATOR,
  type Inputs,
  LAST_MINUTE,
  OPERATOR_CASES,
} from "./alert-cases.ts";
import { chartGroups, OPERATOR_LABELS } from "./installed.ts";

/** How late an alert may fire, because a rate() needs time to reach its threshold. */
const SLACK_MINUTES = 5;
const POD = { pika_io_cluster: "demo", pod: "demo-nodes-0" };
const POD_MONITOR = { job: "pika-system/pika-operator-node" };
const SERVICE_MONITOR = { job: "demo-nodes", service: "demo-nodes" };

const text = (labels: Labels) =>
  Object.entries(labels)
    .map(([name, value]) => `${name}="${value}"`)
    .join(",");

function seriesOf(inputs: Inputs, labels: Labels) {
  return Object.entries(inputs).map(([metric, values]) => {
    const [name, own] = metric.split(/[{}]/);
    return { series: `${name}{${[text(labels), own].filter(Boolean).join(",")}}`, values };
  });
}

interface Situation {
  readonly alert: string;
  /** A unique namespace for the situation. Its name identifies the test case in a failure message. */
  readonly namespace: string;
  readonly inputs: Inputs;
  /** The earliest minute at which the alert may fire, or undefined if no alert may fire. */
  readonly afterMinutes: number | undefined;
}

function situationsOf(cases: Readonly<Record<string, AlertCase>>): Situation[] {
  return Object.entries(cases).flatMap(([alert, { fires, quiet, afterMinutes }]) => [
    ...fires.map((inputs, i) => ({ alert, namespace: `${alert}-fires-${i}`, inputs, afterMinutes })),
    ...quiet.map((inputs, i) => ({ alert, namespace: `${alert}-quiet-${i}`, inputs, afterMinutes: undefined })),
  ]);
}

/** @param expected the labels of the one alert that may fire among those that `scope` selects. */
function checksOf({ afterMinutes }: Situation, scope: Labels, expected: Labels) {
  const firing = `ALERTS{${text({ alertstate: "firing", ...scope })}}`;
  const count = (series: string) => `count by (alertname, source, pika_io_cluster, table, pod) (${series})`;
  const ever = count(`count_over_time(${firing}[2h])`);
  const check = (expr: string, minute: number, samples: object[]) => ({
    expr,
    eval_time: `${minute}m`,
    exp_samples: samples,
  });
  if (afterMinutes === undefined) return [check(ever, LAST_MINUTE, [])];
  const once = [{ labels: `{${text(expected)}}`, value: 1 }];
  return [
    ...(afterMinutes > 0 ? [check(ever, afterMinutes - 1, [])] : []),
    check(count(firing), afterMinutes + SLACK_MINUTES, once),
    check(ever, LAST_MINUTE, once),
  ];
}

function runTests(groups: readonly RuleGroup[], tests: readonly object[]): string {
  const suite = {
    rule_files: ["rules.yaml"],
    evaluation_interval: "1m",
    // Evaluate the groups in order, so that even the first evaluation sees the series that a cluster's own rule group records.
    group_eval_order: groups.map(({ name }) => name),
    tests: tests.map((one) => ({ interval: "1m", ...one })),
  };
  return promtool(["test", "rules", "tests.yaml"], { "rules.yaml": { groups }, "tests.yaml": suite });
}

/** Builds a cluster's own rule group. Adds the label `source`, so that tests can tell its alerts from the chart's. */
function ownGroup(namespace: string, isWanted: (rule: Rule) => boolean): RuleGroup {
  const group = ruleGroupOf({ namespace, name: POD.pika_io_cluster }, "");
  const mark = (rule: Rule) => (rule.alert ? { ...rule, labels: { ...rule.labels, source: namespace } } : rule);
  return { ...group, rules: group.rules.filter((rule) => rule.record !== undefined || isWanted(rule)).map(mark) };
}

describe.runIf(hasHelm() && hasPrometheus())("alert rules", () => {
  let operator: RuleGroup;
  let clusters: RuleGroup;
  beforeAll(() => {
    [operator, clusters] = chartGroups();
  });

  /** Builds one promtool test that covers all situations, each in its own namespace. */
  function clusterTest(scrapes: readonly Labels[], hasOwnRules: boolean) {
    const situations = situationsOf(CLUSTER_CASES);
    const inputs = situations.flatMap(({ namespace, inputs }) =>
      scrapes.flatMap((scrape) =>
        seriesOf({ ...HEALTHY_CLUSTER, ...inputs }, { namespace, instance: namespace, ...POD, ...scrape }),
      ),
    );
    const checks = situations.flatMap((situation) => {
      const { alert, namespace } = situation;
      const summary = clusters.rules.find((rule) => rule.alert === alert)?.annotations?.summary ?? "";
      return checksOf(
        situation,
        { namespace },
        {
          alertname: alert,
          pika_io_cluster: POD.pika_io_cluster,
          ...(summary.includes("$labels.pod") && { pod: POD.pod }),
          ...(summary.includes("$labels.table") && { table: "orders" }),
          ...(hasOwnRules && { source: namespace }),
        },
      );
    });
    return { input_series: inputs, promql_expr_test: checks };
  }

  test("the chart's rules and a cluster's own rules pass promtool check", () => {
    const groups = [operator, clusters, ruleGroupOf({ namespace: "shop", name: "demo" }, "https://example.com")];
    for (const group of groups) {
      expect(promtool(["check", "rules", "rules.yaml"], { "rules.yaml": { groups: [group] } })).toBe("");
    }
  });

  test("every alert has test cases", () => {
    expect(Object.keys(CLUSTER_CASES)).toEqual(clusters.rules.map(({ alert }) => alert));
    expect(Object.keys(OPERATOR_CASES)).toEqual(operator.rules.map(({ alert }) => alert));
  });

  test("each cluster alert of the chart fires only once, even if both a ServiceMonitor and a PodMonitor scrape the pods", () => {
    const monitors = [[SERVICE_MONITOR], [POD_MONITOR, SERVICE_MONITOR]];
    expect(
      runTests(
        [clusters],
        monitors.map((scrapes) => clusterTest(scrapes, false)),
      ),
    ).toBe("");
  });

  test("a cluster's own alerts replace the chart's alerts for that cluster, and ignore other clusters", () => {
    const own = situationsOf(CLUSTER_CASES).map(({ alert, namespace }) =>
      ownGroup(namespace, (rule) => rule.alert === alert),
    );
    const groups = [...own, ownGroup("bystander", () => true), clusters];
    expect(runTests(groups, [clusterTest([POD_MONITOR, SERVICE_MONITOR], true)])).toBe("");
  });

  test("each operator alert fires as its test cases expect", () => {
    const tests = situationsOf(OPERATOR_CASES).map((situation) => ({
      name: situation.namespace,
      input_series: seriesOf({ ...HEALTHY_OPERATOR, ...situation.inputs }, OPERATOR_LABELS),
      promql_expr_test: checksOf(situation, {}, { alertname: situation.alert }),
    }));
    expect(runTests([operator], tests)).toBe("");
  });

  test("alerts name the affected table or node, and node alerts keep the PodMonitor's labels", () => {
    const target = { namespace: "shop", instance: "10.0.0.1:9223", ...POD };
    const inputs = { ...HEALTHY_CLUSTER, ...CLUSTER_CASES.PikaTableSlow?.fires[0], pika_node_ready: "0+0x20" };
    const expected = (alertname: string, labels: Labels, summary: string) => {
      const { annotations } = clusters.rules.find(({ alert }) => alert === alertname) as Rule;
      const alert = { exp_labels: { severity: "warning", ...labels }, exp_annotations: { ...annotations, summary } };
      return { alertname, eval_time: "15m", exp_alerts: [alert] };
    };
    const one = {
      input_series: [POD_MONITOR, SERVICE_MONITOR].flatMap((scrape) => seriesOf(inputs, { ...target, ...scrape })),
      alert_rule_test: [
        expected(
          "PikaTableSlow",
          { namespace: "shop", pika_io_cluster: "demo", table: "orders" },
          "The 99th percentile of the latency of table orders of shop/demo is 625ms.",
        ),
        expected("PikaNodeNotReady", { ...target, ...POD_MONITOR }, "Node shop/demo-nodes-0 does not serve clients."),
      ],
    };
    expect(runTests([clusters], [one])).toBe("");
  });

  test("each alert links to its section of troubleshoot.md, and each such section has an alert", () => {
    const page = "docs/operations/troubleshoot.md";
    const manual = readFileSync(join(import.meta.dirname, "../..", page), "utf8");
    const sections = [...manual.matchAll(/^#### (Pika\w+)\n./gm)].map(([, name = ""]) => name);
    const links = [operator, clusters].flatMap(({ rules }) =>
      rules.map(({ alert, annotations }) => [alert, annotations?.runbook_url]),
    );
    expect(links.toSorted()).toEqual(sections.map((name) => [name, `${page}#${name.toLowerCase()}`]).toSorted());
  });

  test.each(["https://git.example.com/pika/blob/v1", "https://git.example.com/pika/blob/v1/"])(
    "all runbook links start with runbookBaseUrl: %s",
    (base) => {
      const groups = chartGroups({ "monitoring.runbookBaseUrl": base });
      const own = ruleGroupOf({ namespace: "shop", name: "demo" }, base);
      const alerts = [...groups, own].flatMap(({ rules }) => rules.filter(({ alert }) => alert));
      const pages = new Set(alerts.map(({ annotations }) => annotations?.runbook_url?.split("#")[0]));
      expect([...pages]).toEqual(["https://git.example.com/pika/blob/v1/docs/operations/troubleshoot.md"]);
    },
  );
});
