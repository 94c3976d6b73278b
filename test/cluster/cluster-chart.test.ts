/**
 * Tests the Helm chart for a Pika cluster under the Pod Security level `restricted`: `--wait`, the install notes and `helm test`.
 */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { present } from "../../node/base/assert.ts";
import { CLUSTER_CHART, valueFlags } from "../chart/helm.ts";
import { hasCluster } from "../kube/cluster/needs.ts";
import { Stage } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { TestCa } from "../support/network/certificates.ts";
import { KubectlPlugin } from "../support/operator/kubectl-plugin.ts";

const SECURED = {
  "cluster.spec.tls": {
    mode: "Required",
    secretRef: { name: "server" },
    clientCertificates: { caSecretRef: { name: "server", key: "ca.crt" } },
  },
  "cluster.spec.networkPolicy.clients": [{ podSelector: { matchLabels: { app: "shop" } } }],
  "tables.default.spec.passwordSecretRef": { name: "passwords", key: "default.txt" },
  "tables.orders.spec": { slots: 4, passwordSecretRef: { name: "passwords", key: "orders" } },
  "tables.open.spec": { slots: 4, access: "Open", readOnly: true, clientRouting: "Redirect" },
  "test.clientCertificateSecret": "client",
};

describe.runIf(hasCluster("the chart for a cluster"))("the chart for a cluster on Kubernetes", () => {
  let stage: Stage;
  let place: StageNamespace;
  let shell: KubectlPlugin;
  const helm = (...args: readonly string[]): Promise<string> => stage.helm([...args, "-n", place.name]);
  const upgrade = (values: Readonly<Record<string, unknown>>): Promise<string> =>
    helm("upgrade", "demo", CLUSTER_CHART, "--reset-then-reuse-values", "--wait", ...valueFlags(values));
  const listReadiness = (): Promise<string> =>
    place.kubectl([
      "get",
      "pikaclusters,pikatables",
      '-o=jsonpath={.items[*].status.conditions[?(@.type=="Ready")].status}',
    ]);
  const listPolicies = (): Promise<string> => place.kubectl(["get", "networkpolicies", "-o=name"]);

  function install(values: Readonly<Record<string, unknown>> = {}): Promise<string> {
    const [repository, tag] = stage.images.program.split(":");
    const flags = valueFlags({ "test.image": { repository, tag }, ...values });
    return helm("install", "demo", CLUSTER_CHART, "--wait", "--timeout=8m", ...flags);
  }

  /**
   * Runs the commands of the chart's install notes with a free local port, and returns the output of
   * redis-cli and `kubectl pika`.
   */
  async function followNotes(): Promise<readonly string[]> {
    const lines = (await helm("get", "notes", "demo")).split("\n");
    const lineWith = (text: string): string =>
      present(
        lines.find((line) => line.includes(text)),
        text,
      ).trim();
    expect(await shell.paste(lineWith("pikaclusters,pikatables"))).toContain("demo-default");
    const forward = shell.start(lineWith("port-forward").replace("16379", "").split(" ").slice(1));
    const port = await place.wait("the port-forward", async () => /127\.0\.0\.1:(\d+) /.exec(forward.stdout())?.[1]);
    const printed = await shell.paste(lineWith("redis-cli").replace("16379", port));
    await forward.interrupt();
    return [printed, await shell.paste(lineWith("kubectl pika"))];
  }

  async function createSecrets(): Promise<void> {
    const authority = await TestCa.create("ca");
    const server = await authority.issue("nodes", { names: [`demo.${place.name}.svc.cluster.local`] });
    const client = await authority.issue("client");
    const secrets = {
      server: { "tls.crt": server.cert, "tls.key": server.key, "ca.crt": authority.ca },
      client: { "tls.crt": client.cert, "tls.key": client.key },
      passwords: { "default.txt": "first-pa$$word", orders: "second-password" },
    };
    for (const [name, stringData] of Object.entries(secrets))
      await place.apply({ apiVersion: "v1", kind: "Secret", metadata: { name }, stringData });
    const files = { "ca.crt": authority.ca, "client.crt": client.cert, "client.key": client.key };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(shell.directory, name), text);
  }

  beforeAll(async () => {
    stage = await Stage.openInstalled();
    place = await new StageNamespace(stage, "shop").create();
    shell = new KubectlPlugin(stage.kubeconfig);
  });
  afterAll(async () => {
    await shell?.close();
    await stage?.stop();
  });

  test("after `helm install --wait` the cluster is ready, and `helm test` and the commands in the install notes work", async () => {
    expect(await install()).toContain("The Secret demo-default-connection has the whole URL");
    expect(await listReadiness()).toBe("True True");
    await place.reachable("demo");
    expect(await place.redis("demo", "set", "hello", "world")).toContain("NOAUTH");
    expect(await shell.paste(`kubectl pika cli default -n ${place.name} -- set hello world`)).toBe("OK\n");
    expect(await helm("test", "demo", "--logs")).toContain("table default: ok");
    expect(await followNotes()).toEqual(["1\n", "1\n"]);
  });

  test("helm upgrade refuses a misspelt field, and adds a table without a restart", async () => {
    const listNodes = async () => (await place.pods("node")).map(({ metadata }) => metadata.uid);
    const before = await listNodes();
    await expect(upgrade({ "cluster.spec.nodes.replica": 4 })).rejects.toThrow("spec.nodes.replica");
    await upgrade({ "tables.orders.spec.slots": 4 });
    expect(await listReadiness()).toBe("True True True");
    expect(await listNodes()).toEqual(before);
  });

  test("reinstalling with passwords, TLS and a NetworkPolicy keeps the data of the uninstalled release", async () => {
    await helm("uninstall", "demo", "--wait");
    await place.podsGone("pika.io/cluster=demo");
    await createSecrets();
    await install(SECURED);
    expect(await listReadiness()).toBe("True True True True");
    expect(await followNotes()).toEqual(["1\n", "1\n"]);
  });

  test("`helm test` logs in to every table of the release, and then removes the test's NetworkPolicy", async () => {
    expect(await helm("test", "demo", "--logs")).toContain("table default: ok\ntable open: ok\ntable orders: ok");
    expect(await listPolicies()).not.toContain("pika-test");
  });

  test("a failed helm test says why, and removes its NetworkPolicy too", async () => {
    await upgrade({ "test.clientCertificateSecret": "" });
    await expect(helm("test", "demo")).rejects.toThrow("demo-pika-test");
    expect(await place.kubectl(["logs", "demo-pika-test"])).toContain("test.clientCertificateSecret");
    expect(await listPolicies()).not.toContain("pika-test");
  });
});
