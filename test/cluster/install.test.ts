/**
 * Follows a user's first steps on Kubernetes: install.yaml, the quickstart example, redis-cli through the Service, and a switch
 * from install.yaml to the chart. Everything runs under the Pod Security level `restricted`.
 * Most tests also run on the Kubernetes in KUBECONFIG.
 * There they install the chart, because install.yaml would watch all namespaces.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { installManifest } from "../../packaging/chart.ts";
import { CHART, helm as localHelm } from "../chart/helm.ts";
import type { Cluster } from "../kube/cluster/cluster.ts";
import { hasCluster, hasKubernetes } from "../kube/cluster/needs.ts";
import type { Pod } from "../kube/cluster/network-policies.ts";
import type { KubeObject } from "../kube/control-plane/kube-api.ts";
import { IMAGES, PROGRAM_LAYOUT } from "../kube/images/layout.ts";
import { Stage, SYSTEM } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { definePluginCases } from "./plugin-cases.ts";

const EXAMPLES = join(import.meta.dirname, "../../examples");
const NAMESPACE = "shop";
const [REPOSITORY, TAG] = IMAGES.program.split(":");

interface Lease extends KubeObject {
  readonly spec: { readonly holderIdentity?: string };
}

const hasAny = hasKubernetes();
const hasOwn = hasAny && hasCluster("upgrades, several releases");

/** Parses an object's row in the output of `kubectl get`, and returns its cells by column name. */
function rowOf(printed: string, object: string): Readonly<Record<string, string>> {
  const tables = printed.trim().split("\n\n");
  const lines = tables.find((table) => table.includes(object))?.split("\n") ?? [];
  const [header = "", line = ""] = [lines[0], lines.find((text) => text.startsWith(object))];
  const columns = [...header.matchAll(/\S+/g)].map(({ 0: name, index }) => ({ name, index }));
  const cells = columns.map(({ name, index }, i) => [name, line.slice(index, columns[i + 1]?.index).trim()]);
  return Object.fromEntries(cells) as Record<string, string>;
}

describe.runIf(hasAny)("installation on a full Kubernetes cluster", () => {
  let stage: Stage;
  let place: StageNamespace;
  /** The test cluster. It stays unset if the tests run on the Kubernetes in KUBECONFIG. */
  let cluster: Cluster;
  const helm = (...args: readonly string[]): Promise<string> => stage.helm(args);
  const kubectl = (...args: readonly string[]): Promise<string> => place.kubectl(args);
  /** The generated password of the table `default`. */
  let password: string;
  const redis = (...args: readonly string[]): Promise<string> =>
    place.redis("demo", "--no-auth-warning", "--pass", password, ...args);
  const holder = async (): Promise<string | undefined> => {
    const path = `/apis/coordination.k8s.io/v1/namespaces/${stage.namespaceOf(SYSTEM)}/leases`;
    const { items } = await stage.get<{ readonly items: readonly Lease[] }>(path);
    return items.find(({ metadata }) => metadata.name === "pika-operator")?.spec.holderIdentity;
  };
  /** Sums a metric over all operator pods, counting only the series whose line contains `having`. */
  const counted = async (name: string, having: string): Promise<number> => {
    const pods = await cluster.api.list<Pod>(`/api/v1/namespaces/${SYSTEM}/pods`);
    const addresses = pods.map(({ status }) => status.podIP);
    const script = `for (const ip of ${JSON.stringify(addresses)})
      fetch("http://" + ip + ":9240/metrics").then((answer) => answer.text()).then(console.log)`;
    const text = await cluster.tree.run([process.execPath, "-e", script]);
    const lines = text.split("\n").filter((line) => line.startsWith(`${name}{`) && line.includes(having));
    return lines.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" ") + 1)), 0);
  };

  const podsIn = async (...namespaces: readonly string[]): Promise<readonly string[]> => {
    const lists = namespaces.map((name) => cluster.api.list<Pod>(`/api/v1/namespaces/${name}/pods`));
    return (await Promise.all(lists)).flat().map(({ metadata }) => `${metadata.name} ${metadata.uid}`);
  };

  beforeAll(async () => {
    stage = await Stage.openFor([NAMESPACE]);
    place = await new StageNamespace(stage, NAMESPACE).create();
    if (stage.cluster) cluster = stage.cluster;
  });
  afterAll(async () => {
    await stage?.stop();
  });

  test("the operator starts after it is installed (from install.yaml, or with Helm if the Kubernetes cluster is shared)", async () => {
    if (!hasOwn) return await stage.installFor(["replicas=2"]);
    // Use the test cluster's local images. `installManifest` sets only the operator's image, so etcd's is replaced in the text.
    const manifest = installManifest(localHelm, IMAGES.program).replace(/(--etcd-image=)\S+/, `$1${IMAGES.etcd}`);
    await stage.kubectl(["apply", "--server-side", "-f", "-"], manifest);
    await stage.kubectl(["-n", SYSTEM, "rollout", "status", "deployment/pika-operator", "--timeout=200s"]);
  });

  test("kubectl apply makes a cluster that answers through its Service", async () => {
    await kubectl("apply", "-f", join(EXAMPLES, "quickstart.yaml"));
    await place.ready("demo", ["default", "orders"]);
    await place.reachable("demo");
    expect(await place.redis("demo", "set", "hello", "world")).toMatch(/^NOAUTH/);
    password = atob(await kubectl("get", "secret", "default-connection", "-o=jsonpath={.data.password}"));
    expect(await redis("set", "hello", "world")).toBe("OK");
    expect(await redis("get", "hello")).toBe("world");
    expect(await redis("--user", "orders", "--pass", "quick-start-only", "dbsize")).toBe("0");
  });

  test.runIf(hasOwn)("the chart takes over from install.yaml without replacing pods or losing data", async () => {
    const before = await podsIn(SYSTEM, NAMESPACE);
    await stage.install(SYSTEM, ["networkPolicy.restrictEgress=true"], ["--take-ownership", "--force-conflicts"]);
    expect(await podsIn(SYSTEM, NAMESPACE)).toEqual(before);
    expect(await redis("get", "hello")).toBe("world");
  });

  test("helm test finds the operator ready, and its Lease held", async () => {
    const tested = await helm("test", "pika-operator", "-n", stage.namespaceOf(SYSTEM), "--timeout", "200s");
    expect(tested).toContain("Phase:          Succeeded");
    expect(await holder()).toBeDefined();
  });

  const checkColumns = async (): Promise<boolean> => {
    const printed = await kubectl("get", "pkc,pkt", "-o", "wide");
    const count = expect.stringMatching(/^\d+$/);
    const size = expect.stringMatching(/^[\d.]+([KMG]i)?B$/);
    const age = expect.stringMatching(/^\d+m?(\d+)?s?$/);
    expect(rowOf(printed, "pikacluster.pika.io/demo")).toEqual({
      NAME: "pikacluster.pika.io/demo",
      READY: "True",
      STATUS: "Ready",
      NODES: "3/3",
      TABLES: "2",
      SLOTS: "80/80",
      VERSION: expect.stringMatching(/^\d+\.\d+\.\d+/),
      AGE: age,
      MIGRATING: "0",
      EPOCH: count,
      BYTES: size,
      LEADER: expect.stringMatching(/^demo-manager-\d$/),
      MESSAGE: expect.stringMatching(/slots are ready$/),
      BACKUP: "",
      REPLACED: "",
      RESTORABLE: "",
    });
    expect(rowOf(printed, "pikatable.pika.io/orders")).toMatchObject({
      READY: "True",
      CLUSTER: "demo",
      SLOTS: "16/16",
      REPLICAS: "2",
      MODE: "Synchronous",
      LEADERS: "Spread",
      AGE: age,
      KEYS: count,
      SIZE: size,
      STATUS: "Ready",
      MESSAGE: expect.stringMatching(/in sync$/),
    });
    return true;
  };

  test("`kubectl get` accepts the resources' short names, and their printer columns have values", async () => {
    // Retry, because storage usage appears only once all nodes have reported it, and each object's status is written separately.
    await place.wait("the columns to have values", checkColumns);
  });

  test("the commands of troubleshoot.md print the cluster status and list a node's files", async () => {
    const runbook = readFileSync(join(EXAMPLES, "../docs/operations/troubleshoot.md"), "utf8");
    const [, flags = ""] = /-- pika "\$@"([^}]*)\}/.exec(runbook) ?? [];
    const status = ["pika", "status", ...flags.replaceAll("\\", "").trim().split(/\s+/)];
    expect(await kubectl("exec", "demo-manager-0", "--", ...status)).toMatch(/^cluster +\w+ +ready/m);
    if (!hasOwn) return;
    const [, debug = ""] = /^kubectl (debug .*) --image=busybox -- sleep/m.exec(runbook) ?? [];
    const idle = [PROGRAM_LAYOUT.node, "-e", "setTimeout(() => {}, 300_000)"];
    await kubectl(...debug.split(" "), `--image=${IMAGES.program}`, "--", ...idle);
    const list = [PROGRAM_LAYOUT.node, "-p", 'fs.readdirSync("/proc/1/root/data").join()'];
    const files = await place.wait("the container tools", () =>
      kubectl("exec", "demo-nodes-0", "-c", "tools", "--", ...list),
    );
    expect(files.split(",")).toEqual(expect.arrayContaining(["binlog", "database"]));
  });

  describe("kubectl pika", () => definePluginCases(() => ({ stage, place })));

  test("kubectl scale adds a node, and kubectl delete removes a table with deletionPolicy Delete", async () => {
    await kubectl("scale", "pikacluster/demo", "--replicas=4");
    await kubectl("wait", "--for=jsonpath={.status.nodes.summary}=4/4", "--timeout=200s", "pikacluster/demo");
    await place.ready("demo");
    await kubectl("patch", "pikatable/orders", "--type=merge", "-p", '{"spec":{"deletionPolicy":"Delete"}}');
    await kubectl("delete", "pikatable/orders", "--timeout=200s");
    expect(await redis("get", "hello")).toBe("world");
  });

  test.runIf(hasOwn)("none of the operator's API requests has failed with 403 Forbidden", async () => {
    expect(await counted("pika_operator_api_requests_total", `code="200"`)).toBeGreaterThan(0);
    expect(await counted("pika_operator_api_requests_total", `code="403"`)).toBe(0);
  });

  test.runIf(hasOwn)("upgrading and uninstalling the operator does not disturb a running cluster", async () => {
    const before = await podsIn(NAMESPACE);
    // kubectl and Helm both own the fields that install.yaml created, so the upgrade needs --force-conflicts.
    const flags = ["-n", SYSTEM, "--wait", "--timeout", "200s", "--reset-then-reuse-values", "--force-conflicts"];
    await helm("upgrade", "pika-operator", CHART, ...flags, "--set", "logLevel=debug,replicas=1");
    await helm("rollback", "pika-operator", "1", "-n", SYSTEM, "--wait", "--timeout", "200s");
    await helm("uninstall", "pika-operator", "-n", SYSTEM, "--wait", "--timeout", "200s");
    await place.wait("the operator to go", async () => (await podsIn(SYSTEM)).length === 0);
    expect(await podsIn(NAMESPACE)).toEqual(before);
    expect(await redis("get", "hello")).toBe("world");
  });

  test.runIf(hasOwn)("two releases each manage one namespace, with permissions only in that namespace", async () => {
    await stage.createNamespace("second");
    const values = [`image.repository=${REPOSITORY}`, `image.tag=${TAG}`, `etcdImage=${IMAGES.etcd}`];
    const install = (release: string, ...more: readonly string[]) => {
      const flags = ["-n", SYSTEM, "--wait", "--timeout", "200s", "--take-ownership"];
      return helm("install", release, CHART, ...flags, "--set", [...values, ...more].join(","));
    };
    await install("first", `watchNamespaces={${NAMESPACE}}`, "rbac.aggregateRoles=false");
    await install("second", "watchNamespaces={second}", "rbac.aggregateRoles=false", "crds.install=false");
    await kubectl("scale", "pikacluster/demo", "--replicas=5");
    await kubectl("wait", "--for=jsonpath={.status.nodes.summary}=5/5", "--timeout=200s", "pikacluster/demo");
    const small = {
      apiVersion: "pika.io/v1alpha1",
      kind: "PikaCluster",
      metadata: { name: "small" },
      spec: { nodes: { replicas: 1 }, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } },
    };
    await cluster.api.post("/apis/pika.io/v1alpha1/namespaces/second/pikaclusters", small);
    await new StageNamespace(stage, "second").ready("small");
    expect(await counted("pika_operator_api_requests_total", `code="200"`)).toBeGreaterThan(0);
    expect(await counted("pika_operator_api_requests_total", `code="403"`)).toBe(0);
  });
});
