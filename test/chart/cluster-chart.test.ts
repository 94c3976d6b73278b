/** Tests the output of the cluster chart (charts/pika), and runs its `helm test` script against a real node. */

import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { present } from "../../node/base/assert.ts";
import { clusterSpec } from "../../operator/api/v1alpha1/pika-cluster.ts";
import { generatedPasswordRef } from "../../operator/api/v1alpha1/table/password-ref.ts";
import { PORTS, secretNames, selectorOf } from "../../operator/resources/child-names.ts";
import { ROOT, readVersion } from "../../packaging/checkout.ts";
import { TestCa } from "../support/network/certificates.ts";
import { createWholeNode } from "../support/nodes/whole-node.ts";
import { startCommand } from "../support/operator/kubectl-plugin.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { CLUSTER_CHART, hasHelm, helm, type Rendered, readObjects, valueFlags } from "./helm.ts";

type Values = Readonly<Record<string, unknown>>;

const readChartFile = (name: string): string => readFileSync(join(CLUSTER_CHART, name), "utf8");
const render = (values: Values, release = "demo") =>
  readObjects(helm(["template", release, CLUSTER_CHART, "-n", "shop", ...valueFlags(values)]));
const ofKind = (objects: readonly Rendered[], wanted: string) => objects.filter(({ kind }) => kind === wanted);
const specOf = (kind: string, values: Values) => ofKind(render(values), kind)[0]?.spec;

describe.runIf(hasHelm())("the chart for a cluster", () => {
  test("passes helm lint, and has the same version as Pika itself", () => {
    helm(["lint", "--strict", CLUSTER_CHART]);
    expect(parse(readChartFile("Chart.yaml"))).toMatchObject({ version: readVersion(), appVersion: readVersion() });
  });

  test("has safe defaults: no pinned version, no Secret, and retained volumes of at least 8Gi", () => {
    const objects = render({});
    const names = objects.map(({ kind, metadata }) => `${kind} ${metadata.name}`);
    expect(names).toEqual(["PikaCluster demo", "PikaTable demo-default", "Pod demo-pika-test"]);
    expect(clusterSpec.parse(objects[0]?.spec)).toMatchObject({
      version: "",
      deletionPolicy: "Retain",
      nodes: { storage: { size: "10Gi" } },
      etcd: { managed: { storage: { size: "8Gi" } } },
    });
  });

  test("passes specs through, including false, large numbers and fields that it does not know", () => {
    const example = readObjects(readFileSync(join(ROOT, "examples/production.yaml"), "utf8"));
    const spec = { ...(ofKind(example, "PikaCluster")[0]?.spec as object), future: { isOn: false, bytes: 2 ** 33 } };
    const orders = { readOnly: false, minInSyncReplicas: 0, splitKeys: ["1e3", "no"], quota: { maxOpsPerSecond: 2e6 } };
    const metadata = { name: "own", labels: { team: "a" }, annotations: { note: "1" } };
    const tables = { default: null, gone: null, bare: {}, orders: { ...metadata, spec: orders } };
    const objects = render({ cluster: { name: "main", spec }, tables });
    expect(objects[0]?.spec).toEqual(spec);
    const rendered = ofKind(objects, "PikaTable");
    expect(rendered.map((table) => table.metadata)).toMatchObject([{ name: "main-bare" }, metadata]);
    expect(rendered[1]?.spec).toEqual({ ...orders, clusterRef: { name: "main" }, tableName: "orders" });
  });

  test("omits a table that a parent chart disables", () => {
    const parent = makeFolder();
    cpSync(CLUSTER_CHART, join(parent, "charts/pika"), { recursive: true });
    writeFileSync(join(parent, "Chart.yaml"), "{apiVersion: v2, name: shop, version: 1.0.0}");
    writeFileSync(join(parent, "values.yaml"), "pika: {tables: {default: {enabled: false}, orders: {enabled: true}}}");
    const tables = ofKind(readObjects(helm(["template", "demo", parent])), "PikaTable");
    expect(tables.map(({ metadata }) => metadata.name)).toEqual(["demo-orders"]);
  });

  test.each([{ external: { endpoints: ["https://etcd.example:2379"] } }, { managed: { storage: { size: "1Gi" } } }])(
    "passes `cluster.spec.etcd` through without adding defaults: %j",
    (etcd) => expect(specOf("PikaCluster", { "cluster.spec.etcd": etcd })).toHaveProperty("etcd", etcd),
  );

  test.each([
    [{ "cluster.nodes": {} }, "demo", /'\/cluster'.*nodes/],
    [{ "tables.orders.slots": 4 }, "demo", /'\/tables\/orders'.*slots/],
    [{ "tables.Orders": {} }, "demo", /Orders/],
    [{ "tables.orders.spec.tableName": "other" }, "demo", /sets tables.orders.spec.tableName to "orders"/],
    [{ "tables.orders.spec.clusterRef.name": "other" }, "demo", /sets tables.orders.spec.clusterRef/],
    [{ "tables.orders.name": "demo-default" }, "demo", /default and orders would both be/],
    [{}, "a".repeat(40), /set tables.default.name/],
    [{}, "my.shop", /set cluster.name/],
  ])("refuses invalid values or names: values %j, release %s", (values, release, message) => {
    expect(() => render(values, release)).toThrow(message);
  });

  test.each([
    [{}, "rediss://default:PASSWORD@demo.shop.svc:6379", "Secret demo-default-connection has the whole URL and the CA"],
    [{}, "secret -n shop demo.default.password", `base64decode}}')" redis-cli -p 16379 dbsize\n`],
    [{ "tables.default.spec.connectionSecret": "" }, "under the key password.\n\nTo connect", "demo.default.password"],
    [{ "cluster.spec.service.type": "LoadBalancer" }, "--tls --cacert ca.crt", `"ca.crt" | base64decode}}' > ca.crt`],
    [
      { "tables.default.spec.access": "Open" },
      "rediss://demo.shop.svc:6379\n    The table is open",
      "\n  redis-cli -p",
    ],
    [
      { "cluster.spec.tls.mode": "Disabled", tables: { default: null, a: { spec: { access: "Open" } } } },
      "redis://a:any@demo",
      "REDISCLI_AUTH=any redis-cli -p 16379 --user a dbsize",
    ],
    [
      {
        "cluster.spec.tls": { mode: "Required", certManager: { issuerRef: { name: "ca" } } },
        "tables.default.spec.passwordSecretRef": { name: "s", key: "a.b" },
      },
      "rediss://default:PASSWORD@demo",
      `'{{index .data "a.b" | base64decode}}')" redis-cli -p 16379 --tls --cacert ca.crt dbsize`,
    ],
    [{ "tables.default": null }, "demo.shop.svc:6379", "has no tables"],
  ])("prints install notes that explain how to connect: values %j", (values, address, advice) => {
    const printed = helm(["install", "demo", CLUSTER_CHART, "-n", "shop", "--dry-run=client", ...valueFlags(values)]);
    expect(printed).toContain(address);
    expect(printed).toContain(advice);
  });

  test("adds a NetworkPolicy for its test pod only if the cluster's NetworkPolicy would block that pod", () => {
    const policyFor = (policy: object) => specOf("NetworkPolicy", { "cluster.spec.networkPolicy": policy });
    expect(policyFor({ enabled: false, clients: [] })).toBeUndefined();
    expect(policyFor({ clients: [] })).toMatchObject({
      podSelector: { matchLabels: selectorOf("demo", "node") },
      ingress: [{ ports: [{ port: PORTS.client }, { port: PORTS.external }, { port: 15008 }] }],
    });
  });

  test("gives its test pod the table passwords and the nodes' TLS certificate, but not the private key", () => {
    const [, example = ""] = /```yaml\n(.*?)```/s.exec(readChartFile("README.md")) ?? [];
    expect(specOf("Pod", parse(example))).toHaveProperty("volumes.0.projected.sources", [
      { secret: { name: "orders-password", items: [{ key: "password", path: "orders.password" }] } },
      { secret: { name: secretNames.clients("demo"), items: [{ key: "tls.crt", path: "server.crt" }] } },
    ]);
  });

  test("gives its test pod the generated password and certificate, which a release from before 0.8.0 lacks", () => {
    const { name, key } = generatedPasswordRef({
      metadata: { name: "default" },
      spec: { clusterRef: { name: "demo" } },
    });
    expect(specOf("Pod", { "tables.open.spec.access": "Open" })).toHaveProperty("volumes.0.projected.sources", [
      { secret: { name, items: [{ key, path: "default.password" }], optional: true } },
      {
        secret: { name: secretNames.clients("demo"), items: [{ key: "tls.crt", path: "server.crt" }], optional: true },
      },
    ]);
  });

  test("renders an upgrade without a cluster to look up, as GitOps tools do", () => {
    expect(readObjects(helm(["template", "demo", CLUSTER_CHART, "-n", "shop", "--is-upgrade"]))).toEqual(render({}));
  });

  test("has a `helm test` hook that passes only with the right password and certificates", async () => {
    const directory = makeFolder();
    const write = (files: Readonly<Record<string, string>>): void => {
      for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
    };
    const authority = await TestCa.create("ca");
    const [server, client] = [await authority.issue("nodes", { names: ["a.example"] }), await authority.issue("app")];
    const password = 'pä$$ "word"';
    write({ "tls.crt": server.cert, "tls.key": server.key, "ca.crt": authority.ca, password });
    const node = createWholeNode({
      dataDir: join(directory, "data"),
      passwordFile: join(directory, "password"),
      tlsMode: "required",
      tlsDir: directory,
      tlsClientCaFile: join(directory, "ca.crt"),
    });
    onTestFinished(() => node.stop());
    await node.start();
    const pod = specOf("Pod", { "cluster.spec.tls.clientCertificates.caSecretRef": { name: "ca", key: "ca.crt" } });
    const [{ args }] = (pod as { containers: [{ args: string[] }] }).containers;
    // The arguments must not contain `$$` or `$(`, which Kubernetes would expand.
    expect(args.join()).not.toMatch(/\$[$(]/);
    const run = async (changes: object = {}): Promise<string> => {
      const local = { host: "127.0.0.1", port: node.clientPort, directory, timeoutSeconds: 0 };
      const settings = JSON.stringify({ ...JSON.parse(present(args.at(-1), "the settings")), ...local, ...changes });
      const { code, stdout, stderr } = await startCommand([process.execPath, ...args.with(-1, settings)]).ended;
      return `${code} ${stdout}${stderr}`;
    };

    expect(await run()).toMatch(/^1 .*set the value test.clientCertificateSecret/);
    write({ "server.crt": server.cert, "client.crt": client.cert, "client.key": client.key });
    expect(await run()).toMatch(/^1 table default at .*WRONGPASS/);
    expect(await run({ tables: [] })).toBe("0 the Service: ok\n");
    write({ "default.password": password });
    expect(await run()).toBe("0 table default: ok\n");
    write({ "server.crt": `${client.cert}\n${authority.ca}` });
    expect(await run()).toMatch(/^1 table default at .*certificate/);
  });
});
