/**
 * Runs a real Prometheus with the chart's alerts against a local cluster under load and faults.
 * Each pod is scraped twice, as the chart's PodMonitors and the cluster's ServiceMonitor would do.
 * The alerts' durations are shortened from minutes to seconds. The tests share one cluster, and must run in order.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { ARCHIVER_PORT_OFFSET } from "../../operator/cli/backup/backup-plan.ts";
import { dashboardOf } from "../../operator/resources/monitoring/dashboard.ts";
import type { RuleGroup } from "../../operator/resources/monitoring/rule-group.ts";
import { hasHelm } from "../chart/helm.ts";
import { hasControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import { pikaCluster, pikaResource } from "../kube/ground/manifests.ts";
import { OperatorGround } from "../kube/ground/operator-ground.ts";
import { DASHBOARD_FILE } from "../monitoring/chart-files.ts";
import { chartGroups, type Dashboard, interpolate, OPERATOR_LABELS, queriesOf } from "../monitoring/installed.ts";
import { hasPrometheus, type Labels, Prometheus, type Series, type Target } from "../support/operator/prometheus.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { ROOT } from "../support/processes/program.ts";
import { eventually } from "../support/wait-for.ts";

const clock = new SystemClock();
const DASHBOARD = JSON.parse(readFileSync(join(ROOT, DASHBOARD_FILE), "utf8")) as Dashboard;
const PASSWORD = "for-this-test";
const VALUE = "v".repeat(8000);
const WAIT_MS = 60_000;
/** Alerts that depend on timing. The tests tolerate them, because a busy machine can trigger them at any time. */
const ABOUT_TIMING = /^Pika(TableSlow|EventLoopDelayed|CommitsSlow|EngineStalls|WritesSlowed|StandbyFailing)\b/;

const TABLES = {
  orders: { slots: 8, replicas: 2 },
  single: { slots: 8, replicas: 1 },
  ledger: { slots: 4, replicas: 3, consistency: "Consistent" },
  small: { slots: 4, replicas: 2, quota: { maxBytes: "1Mi" } },
  cache: { slots: 4, replicas: 2, quota: { maxBytes: "1Mi", evictionPolicy: "allkeys-lru", maxOpsPerSecond: 20 } },
};
type Table = keyof typeof TABLES;
const STANDBY = "mirror";

function manifestOf(archiveUrl: string): string {
  const common = { clusterRef: { name: "demo" }, passwordSecretRef: { name: "tables", key: "password" } };
  const documents = [
    pikaCluster("demo", { nodes: { replicas: 3 }, backup: { url: archiveUrl } }),
    ...Object.entries(TABLES).map(([name, spec]) => pikaResource("PikaTable", name, { ...common, ...spec })),
    pikaResource("PikaTable", STANDBY, { ...common, replicas: 2, replicaOf: { url: archiveUrl, table: "orders" } }),
    { apiVersion: "v1", kind: "Secret", metadata: { name: "tables" }, stringData: { password: PASSWORD } },
  ];
  return documents.map((document) => JSON.stringify(document)).join("\n---\n");
}

function targetsOf(cluster: LocalClusterProcess): Target[] {
  const pods: [pod: string, service: string, port: number][] = [
    ["demo-manager-0", "demo-manager", cluster.portBase],
    ["demo-archiver-0", "demo-archiver", cluster.portBase + ARCHIVER_PORT_OFFSET],
    ...[0, 1, 2].map((i): [string, string, number] => [`demo-nodes-${i}`, "demo-nodes", cluster.httpPort(i)]),
  ];
  return pods.flatMap(([pod, service, port]) =>
    [{ job: "pika-system/pika-operator" }, { job: service, service }].map((scrape) => ({
      port,
      labels: { namespace: "shop", pika_io_cluster: "demo", pod, ...scrape },
    })),
  );
}

/** Speeds up a rule group: rate windows become 10 s, and `for` durations become 3 s. The thresholds are unchanged. */
function hasten(group: RuleGroup): RuleGroup {
  const rules = group.rules.map((rule) => ({
    ...rule,
    expr: rule.expr.replaceAll(/\[[25]m\]/g, "[10s]"),
    // PikaOperatorAbsent keeps its `for` duration, because it is pending until the first scrape.
    ...(rule.for && rule.alert !== "PikaOperatorAbsent" && { for: "3s" }),
  }));
  return { ...group, rules };
}

/** Sends batches of commands to a node until the returned function is called. Ignores errors, since the tests inject faults. */
function startLoad(port: number, table: Table, batch: (redis: Redis, round: number) => Promise<unknown>[]) {
  const redis = new Redis({ host: "127.0.0.1", port, username: table, password: PASSWORD, enableReadyCheck: false });
  redis.on("error", () => {});
  let isStopped = false;
  const running = (async () => {
    for (let round = 0; !isStopped; round++) {
      await Promise.allSettled(batch(redis, round));
      await delay(clock, 50);
    }
  })();
  return async () => {
    isStopped = true;
    redis.disconnect();
    await running;
  };
}

const readAndWrite = (redis: Redis, round: number) => [
  redis.set(`key:${round % 50}`, "value"),
  redis.get(`key:${round % 100}`),
];
/** Writes a batch of 40 keys, which is twice the `maxOpsPerSecond` of the table `cache`. */
const fill = (redis: Redis, round: number) =>
  Array.from({ length: 40 }, (_, i) => redis.set(`fill:${round}:${i}`, VALUE));

describe.runIf(hasPrometheus() && hasHelm() && hasControlPlane())("Prometheus on a cluster", () => {
  let cluster: LocalClusterProcess;
  let prometheus: Prometheus;
  const cleanups: (() => unknown)[] = [];

  function load(table: Table, batch: Parameters<typeof startLoad>[2]): () => Promise<void> {
    const stop = startLoad(cluster.clientPort(0), table, batch);
    cleanups.push(stop);
    return stop;
  }

  /** Lists the firing alerts, each as its name followed by its table or pod. */
  async function firing(): Promise<string[]> {
    const alerts = await prometheus.now('ALERTS{alertstate="firing"}');
    return alerts.map(({ labels }) => [labels.alertname, labels.table ?? labels.pod].filter(Boolean).join(" ")).sort();
  }

  /** Waits until exactly the `expected` alerts fire. Ignores the `optional` ones and those in `ABOUT_TIMING`. */
  async function untilFiring(expected: readonly string[], optional: readonly string[] = []): Promise<void> {
    const counts = (alert: string) => !ABOUT_TIMING.test(alert) && !optional.some((name) => alert.startsWith(name));
    const ask = async () => (await firing()).filter(counts);
    await expect.poll(ask, { timeout: WAIT_MS, interval: 500 }).toEqual(expected.toSorted());
  }

  /** Returns the first query of the panel `title` whose legend ends with `legend`, with its variables substituted. */
  function queryOf(title: string, legend = "", chosen: Labels = {}): string {
    const query = queriesOf(DASHBOARD).find((one) => one.title === title && one.legend.endsWith(legend));
    if (!query) throw new Error(`the dashboard has no query ${title} ${legend}`);
    return interpolate(DASHBOARD, query.expr, chosen);
  }

  const peakOf = (series: readonly Series[]) => Math.max(0, ...series.flatMap(({ values }) => values));
  const shown = async (query: string) => (await prometheus.now(query)).flatMap(({ values }) => values);
  const untilSeen = (query: string) =>
    eventually(
      () => prometheus.history(query).then(peakOf),
      (peak) => peak > 0,
      WAIT_MS,
    );

  /** Starts an operator with one PikaCluster on a control plane without nodes. Its metrics feed the dashboard's last row. */
  async function startOperator(): Promise<Target> {
    const ground = await OperatorGround.open();
    cleanups.push(() => ground.end().then(() => ground.close()));
    const place = await ground.place();
    const { operator } = await place.operator();
    const spec = { nodes: { replicas: 1 }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
    await place.apply([{ apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", metadata: { name: "other" }, spec }]);
    return {
      port: operator.runtime.port,
      labels: { job: "pika-operator", pod: "pika-operator-0", ...OPERATOR_LABELS },
    };
  }

  beforeAll(async () => {
    cluster = await LocalClusterProcess.create("demo", 3);
    cleanups.push(() => cluster.remove());
    const [up, operator] = await Promise.all([
      cluster.up(cluster.write("cluster.yaml", manifestOf(cluster.archiveUrl))),
      startOperator(),
    ]);
    expect(up, up.stderr).toMatchObject({ code: 0 });
    // Wait for the standby's initial sync, which would show as under-replicated slots. `cluster.ready` does not wait for it.
    const managers = cluster.connect();
    cleanups.push(() => managers.close());
    await eventually(
      () => managers.table(STANDBY),
      ({ standby }) => standby?.state === "Following",
      WAIT_MS,
    );
    await cluster.ready();
    prometheus = await Prometheus.start([...targetsOf(cluster), operator], chartGroups().map(hasten));
    cleanups.push(() => prometheus.stop());
    for (const table of ["orders", "single", "ledger"] as const) load(table, readAndWrite);
  });

  afterAll(async () => {
    for (const cleanup of cleanups.toReversed()) await cleanup();
  });

  test("a healthy cluster with a backup raises no alert, and each pod counts once", async () => {
    await cluster.restorable(Date.now());
    const keys = queryOf("Keys", "", { table: "orders" });
    await expect.poll(() => shown(keys), { timeout: WAIT_MS, interval: 500 }).toEqual([50]);
    expect(await shown(queryOf("Nodes and managers", "leading managers"))).toEqual([1]);
    for (const title of ["Slots not served", "Nodes down", "No manager", "Under-replicated", "Failed commands"]) {
      expect(await shown(queryOf(title)), title).toEqual([0]);
    }
    await untilSeen(queryOf("Backup is healthy"));
    const raised = await prometheus.history('ALERTS{alertstate="firing"}');
    expect(raised.map(({ labels }) => labels.alertname ?? "").filter((name) => !ABOUT_TIMING.test(name))).toEqual([]);
  });

  test("a full table and a throttled one are named, and a cache at its limit is not", async () => {
    const stops = [load("small", fill), load("cache", fill)];
    await untilFiring(["PikaTableFull small", "PikaTableThrottled cache"]);
    const failing = (await prometheus.now(`(${queryOf("Tables", "Failed")}) > 0`)).map(({ labels }) => labels.table);
    expect(failing).toContain("small");
    expect(failing).not.toContain("orders");
    await untilSeen(queryOf("Evicted and expired keys", "evicted", { table: "cache" }));
    await Promise.all(stops.map((stop) => stop()));
    const admin = new Redis({ host: "127.0.0.1", port: cluster.clientPort(0), username: "small", password: PASSWORD });
    await admin.flushall().finally(() => admin.disconnect());
  });

  test("a move shows", async () => {
    // The slot has one replica, so at least one of these two nodes does not hold it and can be the target.
    const move = (node: string) => cluster.pika("move", "single/0", "--to", node, "--wait");
    const first = await move("demo-nodes-0");
    if (first.code !== 0) expect(await move("demo-nodes-1")).toMatchObject({ code: 0 });
    await untilSeen(queryOf("Moves", "finished"));
    await untilSeen(queryOf("Copy traffic"));
  });

  test("a node that keeps stalling is named, with a table that it slows down", async () => {
    const pid = cluster.pidOf("node-1") as number;
    const stallAndAsk = async () => {
      process.kill(pid, "SIGSTOP");
      await delay(clock, 400);
      process.kill(pid, "SIGCONT");
      return await firing();
    };
    const expected = expect.arrayContaining(["PikaEventLoopDelayed demo-nodes-1", "PikaTableSlow orders"]);
    await expect.poll(stallAndAsk, { timeout: WAIT_MS, interval: 400 }).toEqual(expected);
  });

  test("a killed node shows, with the table that has no other replica, and the alerts end when it returns", async () => {
    // Suspend the supervisor of `pika up`, which would otherwise restart the node immediately.
    const supervisor = cluster.record.supervisor.pid;
    process.kill(supervisor, "SIGSTOP");
    try {
      process.kill(cluster.pidOf("node-2") as number, "SIGKILL");
      const ofCluster = [
        "PikaNodesMissing",
        "PikaSlotsOnOneCopy",
        "PikaSlotsUnderReplicated",
        "PikaSlotsWithoutLeader",
      ];
      // PikaBackupFailing may fire too, because the archiver cannot read the leaderless slots.
      await untilFiring([...ofCluster, "PikaFailoverBlocked", "PikaTableErrors single"], ["PikaBackupFailing"]);
      expect(await shown(queryOf("Nodes down"))).toEqual([1]);
      await untilSeen(queryOf("Changes of leader", "failovers"));
    } finally {
      process.kill(supervisor, "SIGCONT");
    }
    // PikaWritesLost may fire, because the killed node may have had writes that it never replicated.
    await untilFiring([], ["PikaWritesLost"]);
  });

  test.each([
    ["the chart's", DASHBOARD],
    ["the cluster's", dashboardOf({ namespace: "shop", name: "demo" }) as unknown as Dashboard],
  ])("every query of %s dashboard returns data, with the labels of its legend", async (_, dashboard) => {
    const wrong: string[] = [];
    for (const { title, legend, expr } of queriesOf(dashboard)) {
      const series = await prometheus.history(interpolate(dashboard, expr));
      const names = [...legend.matchAll(/\{\{(\w+)\}\}/g)].map(([, name = ""]) => name);
      const legends = series.map(({ labels }) => names.map((name) => labels[name]));
      if (series.length === 0) wrong.push(`${title} ${legend}: no data`);
      else if (legends.flat().includes(undefined)) wrong.push(`${title} ${legend}: a label is missing`);
      else if (names.length > 0 && new Set(legends.map(String)).size < series.length)
        wrong.push(`${title} ${legend}: two lines have one name`);
    }
    expect(wrong).toEqual([]);
  });

  test("the variables offer the cluster, its tables and its nodes", async () => {
    const offered: Record<string, unknown> = {};
    for (const { name, query } of DASHBOARD.templating.list) {
      if (typeof query === "string") continue;
      const [, selector = "", label = ""] = /^label_values\((.*), (\w+)\)$/.exec(query.query) ?? [];
      const series = await prometheus.now(interpolate(DASHBOARD, selector));
      offered[name] = [...new Set(series.map(({ labels }) => labels[label]))].sort();
    }
    expect(offered).toEqual({
      namespace: ["shop"],
      cluster: ["demo"],
      table: [...Object.keys(TABLES), STANDBY].sort(),
      node: ["demo-nodes-0", "demo-nodes-1", "demo-nodes-2"],
      operator: ["pika-operator"],
    });
  });

  test("every rule was evaluated without an error", async () => {
    expect(await prometheus.ruleErrors()).toEqual([]);
  });
});
