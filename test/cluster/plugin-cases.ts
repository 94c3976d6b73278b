/**
 * Tests the `kubectl pika` commands on the quickstart's cluster. install.test.ts runs these cases, to
 * avoid starting another Kubernetes.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Overview, SessionReply } from "../../console/api/views.ts";
import { render } from "../chart/helm.ts";
import type { Stage } from "../kube/stage/stage.ts";
import type { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { findLeaks, KubectlPlugin, unpackReport } from "../support/operator/kubectl-plugin.ts";

interface PluginGround {
  readonly stage: Stage;
  readonly place: StageNamespace;
}

interface Runner {
  readonly plugin: KubectlPlugin;
  readonly place: StageNamespace;
  /** Runs a `kubectl pika` command, asserts that it succeeds, and returns its stdout. */
  readonly pika: (line: string, input?: string) => Promise<string>;
}

const KEY = "planted-key";
const VALUE = "planted-value";
/** The entries of a connection Secret that hold no secret. */
const PUBLIC_KEYS = new Set(["type", "provider", "host", "port", "username", "ssl"]);

export function definePluginCases(groundOf: () => PluginGround): void {
  let runner: Runner;
  beforeAll(async () => {
    const { stage, place } = groundOf();
    const plugin = new KubectlPlugin(stage.kubeconfig);
    const pika = async (line: string, input?: string): Promise<string> => {
      const result = await plugin.run(["-n", place.name, ...line.split(" ")], input);
      expect(result, `${line}: ${result.stderr}`).toMatchObject({ code: 0 });
      return result.stdout;
    };
    runner = { plugin, place, pika };
    // Enable the backup now, so that the archiver starts while the earlier cases run.
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    await place.apply({ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "archive" }, spec });
    await place.edit("demo", { backup: { url: "file:///pika", volumeClaimName: "archive", tables: ["orders"] } });
  });
  afterAll(() => runner?.plugin.close());
  test("cli, export and import log in with the cluster's passwords", () => checkData(runner));
  test("status, handover, failover, move, drain and rebalance reach the managers", () => checkSteps(runner));
  test("the viewer's role reads the status, and changes nothing", () => checkViewer(runner));
  test("the backup and lost-writes commands run inside the cluster's pods", () => checkPods(runner));
  test("the report command collects each pod's log and metrics, and leaks none of the planted secrets", () =>
    checkReport(runner));
  test("the logs and console commands survive a pod restart", () => checkRestart(runner));
}

async function checkData({ plugin, place, pika }: Runner): Promise<void> {
  const script = `set ${KEY} ${VALUE}\neval "redis.log(redis.LOG_WARNING, redis.call('get', KEYS[1]))" 1 ${KEY}\n`;
  expect(await pika("cli orders --no-raw", script)).toBe("OK\n(nil)\n");
  await pika("export orders orders.rdb");
  expect(await pika("import orders.rdb default/1")).toContain("table default of demo");
  expect(await pika("cli default", `select 1\nget ${KEY}\n`)).toBe(`OK\n${VALUE}\n`);
  const [asAdmin, wrong] = await Promise.all([
    pika("cli orders --admin", `acl whoami\nget ${KEY}\n`),
    plugin.run(["-n", place.name, "cli", "--", "incr", "hello"]),
  ]);
  expect(asAdmin).toBe(`admin\n${VALUE}\n`);
  expect(wrong).toMatchObject({ code: 1, stdout: expect.stringContaining("not an integer") });
}

async function checkSteps({ place, pika }: Runner): Promise<void> {
  const [status, table] = await Promise.all([pika("status --check"), pika("status --table orders")]);
  expect(status).toMatch(/^cluster +\w+ +ready/m);
  expect(table).toContain("orders");
  const undo = `\`kubectl pika handover demo-nodes-1 --undo -n ${place.name}\``;
  expect(await pika("handover demo-nodes-1")).toContain(undo);
  await pika("handover demo-nodes-1 --undo");
  expect(await pika("failover orders/0")).toContain("slot orders/0 got a new leader");
  const holders = await pika("verify orders --slot 1 -o json");
  const free = [0, 1, 2].map((index) => `demo-nodes-${index}`).find((node) => !holders.includes(node));
  expect(await pika(`move orders/1 --to ${free} --wait`)).toContain(free);
  expect(await pika("drain demo-nodes-2")).toContain("demo-nodes-2 is draining");
  expect(await pika("drain demo-nodes-2 --cancel")).toContain("demo-nodes-2 is active");
  await pika("rebalance --wait");
}

async function checkViewer({ plugin, place, pika }: Runner): Promise<void> {
  const flags = ["--show-only", "templates/viewer-roles.yaml"];
  const role = render({ "rbac.viewerRoles": [`${place.name}/demo`] }, { flags });
  expect(await plugin.start(["apply", "-f", "-"], role).ended).toMatchObject({ code: 0 });
  await place.kubectl(["create", "rolebinding", "viewers", "--role=demo-viewer", "--group=viewers"]);
  const viewer = "--as ada --as-group viewers";
  const run = (line: string) => plugin.run(["-n", place.name, ...`${viewer} ${line}`.split(" ")]);
  await place.wait("the role to hold", async () => (await run("status")).code === 0);
  const [table, drain, prompt] = await Promise.all([
    pika(`status --table orders ${viewer}`),
    run("drain demo-nodes-2"),
    run("cli -- set a b"),
  ]);
  expect(table).toContain("the read-only token shows no hot or large keys");
  expect(table).not.toContain(KEY);
  expect(drain).toMatchObject({ code: 1, stderr: expect.stringContaining('missing right: get secrets "demo-secret"') });
  expect(prompt).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('missing right: get secrets "demo.default.password"'),
  });
}

async function checkPods({ plugin, place, pika }: Runner): Promise<void> {
  expect(await pika("backup create before-lunch --wait --timeout 3m")).toMatch(
    /before-lunch is ready: it restores 2\d{3}-/,
  );
  const [list, verified, lost] = await Promise.all([
    pika("backup list"),
    pika("backup verify -o json"),
    plugin.run(["-n", place.name, "lost-writes"]),
  ]);
  expect(list).toContain("before-lunch");
  expect(JSON.parse(verified)).toMatchObject({ isIntact: true });
  const stderr = [0, 1, 2].map((index) => `demo-nodes-${index}: no lost writes\n`).join("");
  expect(lost).toEqual({ code: 0, stdout: "", stderr });
}

async function checkReport({ plugin, place, pika }: Runner): Promise<void> {
  await pika("report --file report.tar.gz");
  const files = await unpackReport(readFileSync(join(plugin.directory, "report.tar.gz")));
  expect(files.get("README.txt")).toContain("Every part was read.");
  expect(files.get("metrics/demo-nodes-2.txt")).toContain("pika_node_");
  expect(files.get("metrics/demo-etcd-0.txt")).toContain("etcd_server_");
  expect(files.get("logs/demo-manager-0.log")).toContain('"level":"info"');
  expect([...files.values()].join()).toContain("message from a script");
  const { items } = JSON.parse(await place.kubectl(["get", "secrets", "-o", "json"]));
  const entries = (items as { data: Record<string, string> }[]).flatMap(({ data }) => Object.entries(data));
  const stored = entries.filter(([key]) => !PUBLIC_KEYS.has(key)).map(([, value]) => value);
  const secrets = stored.map((value) => atob(value).trim()).filter((text) => text !== "");
  expect(secrets).toContain("quick-start-only");
  expect(findLeaks(files, [KEY, VALUE, ...secrets])).toEqual([]);
  expect(await pika("backup delete before-lunch")).toMatch(
    /PikaBackup before-lunch is deleted.*of cluster \w+ is deleted/s,
  );
  await place.edit("demo", { backup: null });
}

async function checkRestart({ plugin, place, pika }: Runner): Promise<void> {
  const logs = plugin.start(["pika", "logs", "-n", place.name, "--role", "manager", "-f", "-o", "json"]);
  const page = plugin.start(["pika", "console", "-n", place.name]);
  const [, origin, token] = await place.wait("the console's link", async () =>
    /(http:\S+)\/#token=(\S+)/.exec(page.stdout()),
  );
  const ask = await openConsole(origin ?? "", token ?? "");
  await place.wait("the console to show a healthy cluster", ask);
  const startedOf = () => {
    const lines = logs
      .stdout()
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line));
    return lines.filter(({ msg }) => msg === "manager listens");
  };
  // Wait for the old pods' logs before the restart, because a pod's log is deleted with the pod.
  await place.wait("the old pods' logs", async () => startedOf().length >= 3);
  const sinceMs = Date.now();
  const said = await pika("restart --role manager");
  expect(said).toMatch(/has restarted \(3 of 3\)\n(.*\n)*demo has restarted and is ready\n$/);
  await place.wait(
    "the new pods' logs",
    async () => startedOf().filter(({ time }) => Date.parse(time) > sinceMs).length === 3,
  );
  expect(startedOf()).toHaveLength(6);
  await place.wait("the console to show it again", ask);
  expect((await logs.interrupt()).code).toBe(130);
  await page.interrupt();
}

/** Logs in to the console, and returns a function that checks whether the console shows a healthy cluster. */
async function openConsole(origin: string, token: string): Promise<() => Promise<boolean>> {
  const login = {
    method: "POST",
    headers: { origin, "content-type": "application/json" },
    body: JSON.stringify({ token }),
  };
  const { session } = (await (await fetch(`${origin}/api/session`, login)).json()) as SessionReply;
  return async () => {
    const reply = await fetch(`${origin}/api/overview`, { headers: { authorization: `Bearer ${session}` } });
    const { health, managers } = (await reply.json()) as Overview;
    return ["ok", "warning"].includes(health.level) && managers.length === 3;
  };
}
