/** Takes a local cluster from plaintext to required TLS by the steps that a user would follow, while clients write. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { afterAll, expect, test } from "vitest";
import { TestCa } from "../support/network/certificates.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PIKA, run } from "../support/processes/program.ts";

const manifest = (mode: string) => `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: demo}
spec: {nodes: {replicas: 2}, tls: {mode: ${mode}}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: orders}
spec: {clusterRef: {name: demo}, slots: 4, leaders: Together, connectionSecret: orders}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: demo}, slots: 1}
`;

const cluster = await LocalClusterProcess.create("demo", 2);
const open: Redis[] = [];
afterAll(async () => {
  for (const redis of open) redis.disconnect();
  await cluster.remove();
});

const bound = (key: string) => join(cluster.dataDir, "demo/bindings/orders", key);

/**
 * Connects with the table's binding files, as an application would. Reconnects are off, so a broken connection fails the test.
 */
function connect(): Redis {
  const uri = readFileSync(bound("uri"), "utf8");
  const tls = uri.startsWith("rediss://") ? { tls: { ca: readFileSync(bound("ca.crt")) } } : {};
  const redis = new Redis(uri, { ...tls, retryStrategy: null });
  open.push(redis);
  return redis;
}

async function applyWhileWriting(mode: string, redis: Redis): Promise<string> {
  let isApplied = false;
  const applied = cluster.apply(cluster.writeManifest(manifest(mode))).finally(() => (isApplied = true));
  for (let count = 1; !isApplied; count++) expect(await redis.incr(mode)).toBe(count);
  expect(await applied).toMatchObject({ code: 0, stderr: "" });
  return (await applied).stdout;
}

test("changing the TLS mode from Disabled through Preferred to Required fails no write, and the pika commands keep working", async () => {
  expect(await cluster.up(cluster.writeManifest(manifest("Disabled")))).toMatchObject({ code: 0 });
  await applyWhileWriting("Preferred", connect());
  const printed = await applyWhileWriting("Required", connect());
  const [, flags = ""] = /table default: .* redis-cli (.*)/.exec(printed) ?? [];
  expect((await run("redis-cli", [...flags.split(" "), "ping"])).stdout).toBe("PONG\n");
  expect((await run("redis-cli", ["-p", `${cluster.clientPort(1)}`, "ping"])).stdout).toContain("requires TLS");
  await expect
    .poll(async () => JSON.parse((await cluster.status("-o", "json")).stdout).nodes[0])
    .toMatchObject({ isReady: true, load: { thread: { busyPercent: expect.any(Number) } } });
  const [source, target] = [readFileSync(bound("uri"), "utf8"), `rediss://localhost:${cluster.clientPort(1)}`];
  const authorities = ["source", "target"].flatMap((side) => [`--${side}-ca-file`, bound("ca.crt")]);
  expect(await run(PIKA, ["import", source, target, ...authorities], cluster.dataDir)).toMatchObject({ code: 0 });
  expect((await run("redis-cli", [...flags.split(" "), "dbsize"])).stdout).toBe("2\n");
});

test("pika apply makes every node require a client certificate, which pika export presents", async () => {
  const { ca, cert, key } = await (await TestCa.create("clients")).identity("client");
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "clients" }, stringData: { ca } };
  const text = manifest("Required, clientCertificates: {caSecretRef: {name: clients, key: ca}}");
  const refused = await cluster.apply(cluster.writeManifest(text));
  expect(refused.stderr).toContain("spec.tls.clientCertificates.caSecretRef: there is no Secret clients");
  expect(await cluster.apply(cluster.writeManifest(`${text}---\n${JSON.stringify(secret)}`))).toMatchObject({
    code: 0,
  });
  const exportFrom = (node: number, ...flags: string[]) => {
    const args = ["export", `rediss://localhost:${cluster.clientPort(node)}`, "out.rdb", ...flags];
    return run(PIKA, [...args, "--source-ca-file", bound("ca.crt")], cluster.dataDir);
  };
  for (const node of [0, 1]) expect((await exportFrom(node)).stderr).toContain("requires a client certificate");
  const identity = [
    "--source-cert-file",
    cluster.write("c.crt", cert),
    "--source-key-file",
    cluster.write("c.key", key),
  ];
  expect(await exportFrom(0, ...identity)).toMatchObject({ code: 0 });
});
