/**
 * Runs scaled-down versions of the large examples on a whole Kubernetes. Checks that nodes run in all zones, and
 * that NetworkPolicies admit only the listed clients. data.test.ts runs these tests on its own Kubernetes, to
 * avoid starting another one.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import type { Cluster } from "../kube/cluster/cluster.ts";
import type { Pod } from "../kube/cluster/network-policies.ts";
import { IMAGES, PROGRAM_LAYOUT } from "../kube/images/layout.ts";
import type { OwnStage } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { TestCa } from "../support/network/certificates.ts";

const EXAMPLES = join(import.meta.dirname, "../../examples");

/**
 * Overrides for the fields of the large examples that the test cluster cannot provide, or that cost time.
 * `undefined` removes a field.
 */
const SMALLER: Readonly<Record<string, unknown>> = {
  storageClassName: undefined,
  resources: undefined,
  backup: undefined,
  size: "1Gi",
  cacheBytes: "32Mi",
};

/**
 * A script that sends PING over TLS to a cluster's Service about once a second, until it gets a reply or `seconds` have passed.
 * It prints the last result.
 */
const PING = (host: string, seconds: number): string => `
const { connect } = require("node:tls");
const ping = () => new Promise((resolve) => {
  const socket = connect(6379, "${host}", { rejectUnauthorized: false }, () => socket.write("PING\\r\\n"));
  const end = (text) => { resolve(text); socket.destroy(); clearTimeout(timer); };
  let failure;
  const timer = setTimeout(() => end(failure ?? "no answer"), 1000);
  socket.once("data", (data) => end(data.toString().trim()));
  socket.once("error", (error) => { failure = error.message; });
});
(async () => {
  let said = "";
  for (let i = 0; i < ${seconds} && !/^[+-]/.test(said); i++) said = await ping();
  console.log(said);
})();`;

/** A script that runs in a node's pod, sends PING to that node over TLS, and prints the reply. */
const PING_BY_TLS = `
const ca = require("node:fs").readFileSync("/etc/pika/client-tls/ca.crt");
const socket = require("node:tls").connect({ host: "127.0.0.1", port: 6379, ca }, () => socket.write("PING\\r\\n"));
socket.once("data", (data) => { console.log(data.toString()); socket.destroy(); });`;

/**
 * A script that waits until the managers' metrics port accepts connections, and then tries their API port for three seconds.
 * It prints both results.
 */
const REACH = (host: string): string => `
const { connect } = require("node:net");
const reach = (port) => new Promise((resolve) => {
  const socket = connect(port, "${host}", () => end(port + " open"));
  const end = (text) => { resolve(text); socket.destroy(); clearTimeout(timer); };
  const timer = setTimeout(() => end(port + " barred"), 3000);
  socket.once("error", (error) => setTimeout(end, 1000, error.message));
});
(async () => {
  let metrics = "";
  for (let i = 0; i < 50 && !metrics.endsWith("open"); i++) metrics = await reach(9231);
  console.log(await reach(9230) + ", " + metrics);
})();`;

/**
 * Declares the tests of the large examples.
 * @param stageOf returns a test cluster with an installed operator. It is called in `beforeAll`.
 */
export function testLargeExamples(stageOf: () => OwnStage): void {
  let stage: OwnStage;
  let cluster: Cluster;
  const applySmaller = async (namespace: string, example: string, more: object = {}): Promise<void> => {
    for (const document of parseAllDocuments(readFileSync(join(EXAMPLES, example), "utf8"))) {
      const object = document.toJS() as { readonly kind: string; readonly spec: Record<string, unknown> };
      const shrink = (key: string, value: unknown): unknown => (key in SMALLER ? SMALLER[key] : value);
      if (object.kind === "PikaCluster") (object.spec.nodes as { replicas: number }).replicas = 3;
      else object.spec.slots = 16;
      const { name } = (object.spec.passwordSecretRef ?? {}) as { readonly name?: string };
      if (name)
        await stage.kubectl(["-n", namespace, "create", "secret", "generic", name, "--from-literal=password=x"]);
      if (object.kind === "PikaCluster") Object.assign(object.spec, more);
      await stage.kubectl(["-n", namespace, "apply", "-f", "-"], JSON.stringify(object, shrink));
    }
  };
  const startClient = async (namespace: string, script: string, name = "client"): Promise<void> => {
    const security = { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } };
    const container = { name: "client", image: IMAGES.program, command: [PROGRAM_LAYOUT.node, "-e", script] };
    await cluster.api.post(`/api/v1/namespaces/${namespace}/pods`, {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name },
      spec: {
        restartPolicy: "Never",
        securityContext: { runAsNonRoot: true, seccompProfile: { type: "RuntimeDefault" } },
        // A new pod's own NetworkPolicies apply within half a second of its start.
        // Those of the pods that it connects to apply at once.
        containers: [{ ...container, securityContext: security }],
      },
    });
  };

  beforeAll(() => {
    stage = stageOf();
    cluster = stage.cluster;
  });

  test("the three-zone example, scaled down and with client TLS, runs a node in each zone", async () => {
    await stage.createNamespace("zoned");
    const place = new StageNamespace(stage, "zoned");
    const { ca, cert, key } = await (await TestCa.create("authority")).identity("zoned");
    const stringData = { "ca.crt": ca, "tls.crt": cert, "tls.key": key };
    await place.apply({ apiVersion: "v1", kind: "Secret", metadata: { name: "certificate" }, stringData });
    await applySmaller("zoned", "three-zones.yaml", { tls: { mode: "Required", secretRef: { name: "certificate" } } });
    await place.ready("zoned", ["default"]);
    const pods = await cluster.api.list<Pod>("/api/v1/namespaces/zoned/pods");
    const nodes = pods.filter(({ metadata }) => metadata.labels?.["app.kubernetes.io/component"] === "node");
    expect(nodes.map(({ spec }) => spec.nodeName).toSorted()).toEqual(["n1", "n2", "n3"]);
    const said = await place.kubectl([
      "exec",
      nodes[0]?.metadata.name ?? "",
      "--",
      PROGRAM_LAYOUT.node,
      "-e",
      PING_BY_TLS,
    ]);
    expect(said.trim()).toMatch(/^-NOAUTH /);
    await cluster.kubectl("-n", "zoned", "delete", "pikacluster/zoned", "--wait=false");
  });

  test("the production example, scaled down, admits only the clients that it lists", async () => {
    for (const name of ["production", "search", "elsewhere"]) await stage.createNamespace(name);
    const { ca, cert, key } = await (await TestCa.create("authority")).identity("main");
    const secret = {
      metadata: { name: "main-certificate" },
      stringData: { "ca.crt": ca, "tls.crt": cert, "tls.key": key },
    };
    await new StageNamespace(stage, "production").apply({ apiVersion: "v1", kind: "Secret", ...secret });
    await applySmaller("production", "production.yaml");
    await new StageNamespace(stage, "production").ready("main", ["default", "orders"]);
    // A NetworkPolicy admits a pod only after the kubelet has reported the pod's IP address, which may take a long time.
    await startClient("search", PING("main.production.svc.cluster.local", 150));
    await startClient("elsewhere", PING("main.production.svc.cluster.local", 10));
    await startClient("elsewhere", REACH("main-manager.production.svc.cluster.local"), "scraper");
    const said = async (name: string, pod = "client") => {
      const isDone = "--for=jsonpath={.status.phase}=Succeeded";
      await cluster.kubectl("-n", name, "wait", isDone, "--timeout=200s", `pod/${pod}`);
      return (await cluster.kubectl("-n", name, "logs", pod)).trim();
    };
    const all = await Promise.all([said("search"), said("elsewhere"), said("elsewhere", "scraper")]);
    expect(all).toEqual([expect.stringMatching(/^-NOAUTH /), "no answer", "9230 barred, 9231 open"]);
    await cluster.kubectl("-n", "production", "delete", "pikacluster/main", "--wait=false");
  });
}
