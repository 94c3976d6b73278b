/** `kubectl pika restore` under examples/production.yaml, with a scripted kubectl and virtual time. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { nextTurn } from "../../../node/base/clock.ts";
import { codeOf, messageOf } from "../../../node/base/errors.ts";
import type { Stdio } from "../../../operator/cli/cluster-finder.ts";
import { Output } from "../../../operator/cli/output.ts";
import { createProgram, type ProgramDeps } from "../../../operator/cli/program.ts";
import { ClusterLink } from "../../../operator/plugin/cluster-link.ts";
import { type CallOptions, Kubectl, type RunningKubectl } from "../../../operator/plugin/kubectl.ts";
import { KubernetesCluster } from "../../../operator/plugin/kubernetes-cluster.ts";
import { KubernetesFinder } from "../../../operator/plugin/kubernetes-finder.ts";
import { createPluginProgram, type PluginDeps } from "../../../operator/plugin/plugin-program.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { ROOT } from "../../support/processes/program.ts";

const EXAMPLE = parseAllDocuments(readFileSync(join(ROOT, "examples/production.yaml"), "utf8")).map((one) =>
  one.toJS(),
);
const SERVED = await (await TestCa.create("ca")).identity("main", { names: ["redis.example.com"] });
const NOW = "2026-12-27T09:40:00.000Z";

interface PodSpec {
  readonly containers: readonly [{ readonly args: readonly string[] }];
  readonly volumes: readonly { readonly secret?: { readonly secretName: string } }[];
}

interface Answer {
  readonly stdout?: unknown;
  readonly error?: string;
}

const podIn = (state: object, more: object = {}) => ({
  metadata: { name: "pod" },
  status: { containerStatuses: [{ name: "restore", state }], ...more },
});
const ownPod = (role: string, securityContext: object = { runAsUser: 65_532 }) => ({
  metadata: { name: role, labels: { "app.kubernetes.io/component": role } },
  spec: { securityContext, containers: [] },
  status: { phase: "Running", containerStatuses: [{ name: role, state: { running: {} } }] },
});

/** The objects of production.yaml, and a Job whose pod and log the test sets. */
class World {
  readonly clock = new VirtualClock(Date.parse(NOW));
  readonly stop = new AbortController();
  readonly cluster = structuredClone(EXAMPLE.find(({ kind }) => kind === "PikaCluster"));
  readonly table = structuredClone(EXAMPLE.find(({ metadata }) => metadata.name === "orders"));
  readonly calls: string[] = [];
  limits: object[] = [];
  ownPods = [ownPod("node"), ownPod("archiver")];
  pod: object | undefined = podIn({ terminated: { exitCode: 0 } });
  log = "";
  job: { readonly spec: { readonly template: { readonly spec: PodSpec } } } | undefined;
  isDeleted = false;
  /** Overrides the answer to a call, or changes the world before it. */
  script: (call: string) => Answer | undefined = () => undefined;

  constructor() {
    this.cluster.metadata.namespace = "production";
    this.cluster.status = {
      clusterID: "a".repeat(32),
      images: { pika: "pika:1" },
      tls: { clients: { mode: "Required" } },
    };
  }

  get podSpec(): PodSpec {
    return this.job?.spec.template.spec as PodSpec;
  }

  /** Parses the pod's arguments as `pika` does, after Kubernetes has unescaped them. */
  async request(): Promise<unknown> {
    let found: unknown;
    const runRestore = async (request: unknown) => {
      found = request;
    };
    const args = this.podSpec.containers[0].args.map((word) => word.replaceAll("$$", "$"));
    const deps = { version: "0", processes: [], environment: {}, runRestore } as unknown as ProgramDeps;
    await createProgram(deps).parseAsync(args, { from: "user" });
    return found;
  }

  /** Runs the plugin. The result is its exit code, or its error. */
  async run(...words: string[]): Promise<{ result: number | string; stdout: string; stderr: string }> {
    const said = { result: 0 as number | string, stdout: "", stderr: "" };
    const sink = (name: "stdout" | "stderr") => ({
      write: (text: string) => {
        said[name] += text;
        return true;
      },
    });
    const stdio = { stdout: sink("stdout"), stderr: sink("stderr") } as unknown as Stdio;
    const deps = {
      ...{ version: "0", clock: this.clock, signal: this.stop.signal, stdio, environment: {}, random: () => 0 },
      output: new Output({ isTty: false, columns: 80, write: stdio.stdout.write }),
      setExitCode: (code: number) => Object.assign(said, { result: code }),
    };
    const kubectl = new Kubectl({ namespace: "production" }, deps);
    Object.assign(kubectl, { start: this.#start.bind(this), withoutSignal: () => kubectl });
    const find = async () => new KubernetesCluster(new ClusterLink(this.cluster, kubectl, this.clock));
    const program = createPluginProgram(
      Object.assign(new KubernetesFinder(deps), { find }),
      deps as unknown as PluginDeps,
    );
    let isDone = false;
    void program
      .parseAsync(words, { from: "user" })
      .catch((error: unknown) => Object.assign(said, { result: `${codeOf(error)}: ${messageOf(error)}` }))
      .finally(() => {
        isDone = true;
      });
    // The fake answers without timers, so time passes only while the plugin sleeps between its polls.
    while (!isDone) {
      await nextTurn();
      if (this.job) this.clock.advance(250);
    }
    return said;
  }

  #start(args: readonly string[], { input, signal }: CallOptions = {}): RunningKubectl {
    signal?.throwIfAborted();
    const call = args.join(" ");
    this.calls.push(call);
    const { stdout = "", error } = this.script(call) ?? this.#answer(call, input);
    const text = typeof stdout === "string" ? stdout : JSON.stringify(stdout);
    const ended = Promise.resolve({ exitCode: error === undefined ? 0 : 1, stderr: error ?? "" });
    return { stdout: new PassThrough().end(text), ended, kill: () => {} };
  }

  #answer(call: string, input = ""): Answer {
    if (call.startsWith("create")) this.job = JSON.parse(input);
    if (call.startsWith("delete")) this.isDeleted = true;
    if (/^(logs|exec)/.test(call)) return { stdout: this.log };
    if (!call.startsWith("get")) return {};
    if (call.includes("pikatables")) return { stdout: { items: [this.table] } };
    if (call.endsWith("secrets main-tls-clients"))
      return { stdout: { data: { "ca.crt": btoa(SERVED.ca), "tls.crt": btoa(SERVED.cert) } } };
    if (call.includes("jobs.batch"))
      return this.isDeleted ? { error: "Error from server (NotFound): no" } : { stdout: {} };
    if (call.includes("limitranges")) return { stdout: { items: [{ spec: { limits: this.limits } }] } };
    if (call.includes("job-name")) return { stdout: { items: this.pod ? [this.pod] : [] } };
    if (call.includes("events")) return { stdout: { items: [{ message: "exceeded quota" }] } };
    return {
      stdout: { items: this.ownPods.filter(({ metadata }) => !call.includes(" in (") || call.includes(metadata.name)) },
    };
  }
}

const secretsOf = ({ podSpec }: World) => podSpec.volumes.flatMap(({ secret }) => secret?.secretName ?? []);

test("the Job's default requests are fitted to the namespace's LimitRanges", async () => {
  const world = new World();
  world.limits = [{ type: "Container", default: { memory: "4Gi" }, maxLimitRequestRatio: { memory: "4" } }];
  world.pod = podIn({ terminated: { exitCode: 0 } });
  await world.run("restore", "orders");
  expect(world.podSpec.containers).toMatchObject([{ resources: { requests: { memory: String(2 ** 30) } } }]);
});

test("the Job gets the archive, the login and TLS from the cluster, a fixed moment, and the patterns as they are", async () => {
  const world = new World();
  world.log = 'restored 1 key: "`pika status`\x1b"\npika: 1 key could not be restored\n';
  world.pod = podIn({ terminated: { exitCode: 3 } });
  const match = ["$(AWS_SECRET_ACCESS_KEY) $$ *", "--replace", ""];
  const said = await world.run("restore", "orders", "--time", "10m ago", ...match.map((one) => `--match=${one}`));
  expect(said).toMatchObject({ result: 3, stderr: "pika: 1 key could not be restored\n" });
  expect(said.stdout).toContain('restored 1 key: "`pika status`\\u001b"\n');
  expect(await world.request()).toMatchObject({
    ...{
      url: "s3://example-backups/production",
      region: "eu-central-1",
      table: "orders",
      ownClusterId: "a".repeat(32),
    },
    ...{ time: "2026-12-27T09:30:00.000Z", match, replace: undefined, once: false, dryRun: false },
    targetUrl: "rediss://orders@main.production.svc:6379",
    targetTlsServerName: "redis.example.com",
    targetCaFile: "/etc/pika/target-ca/ca.crt",
    targetPasswordFile: "/etc/pika/target-password/password",
  });
  expect(world.podSpec.containers[0].args).toContain("--match=$$(AWS_SECRET_ACCESS_KEY) $$$$ *");
  expect(secretsOf(world)).toEqual(["orders-password", "main-tls-clients"]);
  expect(world.podSpec).toMatchObject({ serviceAccountName: "main-archiver", restartPolicy: "Never" });
  expect(JSON.stringify(world.job)).not.toContain("pika.io/table");
  expect(world.calls.filter((call) => call.includes("secrets"))).toEqual([expect.stringContaining("main-tls-clients")]);
  expect(world.isDeleted).toBe(true);
});

test("the other options reach `pika restore` and its pod", async () => {
  const world = new World();
  world.ownPods = [ownPod("node", { runAsUser: 1_000_680_000 })];
  const choice = "--table old --backup b --database 2 --replace --expiries drop --dry-run --patience 5";
  await world.run(..."restore orders --memory 2Gi --scratch-size 1Gi".split(" "), ...choice.split(" "));
  expect(await world.request()).toMatchObject({
    ...{ table: "old", backup: "b", database: 2, replace: true, expiries: "drop", dryRun: true, patience: 5 },
    ownClusterId: undefined,
  });
  expect(world.podSpec.containers).toMatchObject([{ resources: { limits: { memory: `${2 ** 31}` } } }]);
  expect(JSON.stringify(world.podSpec)).toContain(`"storage":"${2 ** 30}"`);
  expect(JSON.stringify(world.podSpec)).not.toContain("runAsUser");
});

test.each([
  ["a generated password", { generatedSecret: { inUse: true } }, [], "orders", "main.orders.password"],
  ["a password in no Secret", { conditions: [{ type: "PasswordUnknown", status: "True" }] }, [], "admin", "main-admin"],
  ["a declared user", {}, ["--user", "ops"], "orders_ops", "ops-password"],
])("the login suits %s", async (_, status, words, user, secret) => {
  const world = new World();
  const users = [{ name: "ops", passwordSecretRef: { name: "ops-password", key: "password" } }];
  Object.assign(world.table, { status, spec: { ...world.table.spec, passwordSecretRef: undefined, users } });
  await world.run("restore", "orders", "--match", "*", ...words);
  const targetTable = user === "admin" ? "orders" : undefined;
  expect(await world.request()).toMatchObject({ targetUrl: expect.stringContaining(`//${user}@`), targetTable });
  expect(secretsOf(world)).toContain(secret);
});

test("an unfinished spec.restore supplies the archive and the moment, and a completed one does not", async () => {
  const world = new World();
  world.table.spec.restore = { url: "s3://other", table: "old", backup: "b" };
  await world.run("restore", "orders", "--accept-missing");
  expect(await world.request()).toMatchObject({ url: "s3://other", table: "old", backup: "b", acceptMissing: true });
  world.table.status = { restore: { completionTime: NOW } };
  await world.run("restore", "orders", "--match", "*");
  expect(await world.request()).toMatchObject({ url: world.cluster.spec.backup.url, table: "orders", backup: "" });
});

test("a cluster that requires client certificates needs --cert-secret", async () => {
  const world = new World();
  world.cluster.status.tls.clients.requiresCertificate = true;
  expect((await world.run("restore", "orders")).result).toMatch(/^MissingOption: .*pass --cert-secret/);
  await world.run("restore", "orders", "--cert-secret", "mine");
  expect(secretsOf(world)).toContain("mine");
  expect(await world.request()).toMatchObject({ targetKeyFile: "/etc/pika/target-certificate/tls.key" });
});

test.each<[RegExp, (world: World) => unknown]>([
  [/^NotSupported: main has no spec.backup/, (world) => delete world.cluster.spec.backup],
  [/^NotSupported: main is suspended/, (world) => Object.assign(world.cluster.spec, { suspend: true })],
  [/^NoPod: no node of main is running/, (world) => world.ownPods.shift()],
  [/^NoSuchTable: .*the tables are other/, (world) => Object.assign(world.table.spec, { tableName: "other" })],
  [
    /^Forbidden: missing right: delete jobs \(API group batch\), get pods\/log in namespace production;/,
    (world) => {
      world.script = (call) => (/can-i (delete|.*=log)/.test(call) ? { stdout: "no\n", error: "" } : undefined);
    },
  ],
])("no Job is created after the refusal %s", async (error, change) => {
  const world = new World();
  change(world);
  expect((await world.run("restore", "orders", "--match", "*")).result).toMatch(error);
  expect(world.job).toBeUndefined();
});

test("a long restore keeps extending its deadline, and a broken log is resumed without a doubled or cut line", async () => {
  const world = new World();
  let deadlineSeconds = 120;
  world.script = (call) => {
    const seconds = world.clock.monotonicMs() / 1000;
    expect(seconds).toBeLessThan(deadlineSeconds);
    deadlineSeconds = Number(/"activeDeadlineSeconds":(\d+)/.exec(call)?.[1] ?? deadlineSeconds);
    world.pod = podIn(seconds < 200 ? { running: {} } : { terminated: { exitCode: 0 } });
    return call.startsWith("logs") && seconds < 150 ? { stdout: "one\ntw", error: "error: unexpected EOF" } : undefined;
  };
  world.log = "one\ntwo\n";
  const { result, stdout } = await world.run("restore", "orders");
  expect([result, stdout.split("\n").filter((line) => /^(one|tw)/.test(line))]).toEqual([0, ["one", "two"]]);
});

test("Ctrl-C deletes the Job, prints the restore's last words, and waits until the pod is gone", async () => {
  const world = new World();
  world.pod = podIn({ running: {} });
  let pollCount = 0;
  world.script = (call) => {
    if (world.stop.signal.aborted) world.log = "not finished\n";
    if (call.startsWith("logs")) world.stop.abort(Object.assign(new Error("by SIGINT"), { code: "Stopped" }));
    return call.startsWith("get") && world.isDeleted && ++pollCount < 3 ? { stdout: {} } : undefined;
  };
  const said = await world.run("restore", "orders");
  expect(said).toMatchObject({ result: "Stopped: by SIGINT", stdout: expect.stringContaining("not finished\n") });
  expect([pollCount, world.calls.find((call) => call.startsWith("delete"))]).toEqual([
    3,
    expect.stringContaining("--cascade=foreground"),
  ]);
});

test("after a lost connection, the command fails and says what becomes of the Job", async () => {
  const world = new World();
  world.script = () => (world.job ? { error: "connection refused" } : undefined);
  const { result, stderr } = await world.run("restore", "orders");
  expect(result).toMatch(/^ConnectionLost: cannot follow Job orders-restore-0: .*connection refused/);
  expect(stderr).toMatch(/stops it within 120 s; check with `kubectl get job orders-restore-0 -n production`/);
  expect(world.job).toMatchObject({ spec: { activeDeadlineSeconds: 120, backoffLimit: 0 } });
});

test.each([
  [/was killed: OOMKilled; pass a larger --memory$/, podIn({ terminated: { exitCode: 137, reason: "OOMKilled" } })],
  [/was killed: Evicted \(full\); .*--scratch-size$/, podIn({}, { reason: "Evicted", message: "full" })],
  [/lost its pod/, { ...podIn({ terminated: { exitCode: 143 } }), metadata: { name: "pod", deletionTimestamp: NOW } }],
  [/has not started within 10 minutes: exceeded quota$/, undefined],
])("a pod that does not end by itself fails the command: %s", async (error, pod) => {
  const world = new World();
  world.pod = pod;
  expect((await world.run("restore", "orders")).result).toMatch(error);
  expect(world.isDeleted).toBe(true);
});

test("`backup history` prints the command that undoes the last restorable flush or deletion", async () => {
  const world = new World();
  world.log = `TIME                      STATE BEFORE (--time)     EFFECT  COMMAND   DB   KEYS
2026-12-27T09:12:40.018Z  2026-12-27T09:12:40.017Z  delete  DEL       0    "it's"
2026-12-27T09:30:00.104Z  2026-12-27T09:30:00.103Z  flush   FLUSHALL  all
2026-12-27T09:31:00.000Z  2026-12-27T09:30:59.999Z  write   SET       0    "it's"
2026-12-27T09:32:00.000Z  not restorable            delete  DEL       0    "it's"
`;
  const { stdout, stderr } = await world.run("backup", "history", "--table", "orders", "--match", "it's*");
  expect(stdout).toBe(world.log);
  expect(stderr).toContain(
    "  kubectl pika restore orders --time 2026-12-27T09:30:00.103Z --match 'it'\\''s*' -n production --cluster main\n",
  );
});

test("a backup, as before a restore in place, prints the command that releases it", async () => {
  const world = new World();
  const status = { time: NOW, conditions: [{ type: "Ready", status: "True" }] };
  world.script = (call) =>
    call.includes("pikabackups") || call.startsWith("create") ? { stdout: { status } } : undefined;
  const { stdout } = await world.run("backup", "create", "before-restore", "--table", "orders", "--wait");
  expect(stdout).toMatch(/until you run `kubectl pika backup delete before-restore \S+[ =]production --cluster main`/);
});
