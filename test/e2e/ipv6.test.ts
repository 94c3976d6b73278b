/** A local cluster on the IPv6 loopback address, with TLS for clients. */

import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { Cluster, Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { canRun } from "../support/not-run.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { run } from "../support/processes/program.ts";

const MANIFEST = `
{apiVersion: pika.io/v1alpha1, kind: PikaCluster, metadata: {name: six}, spec: {nodes: {replicas: 2}, tls: {mode: Preferred, secretRef: {name: none}}}}
---
{apiVersion: pika.io/v1alpha1, kind: PikaTable, metadata: {name: default}, spec: {clusterRef: {name: six}, slots: 4, clientRouting: Redirect, connectionSecret: app}}
`;
const KEYS = [..."abcdefgh"];
const addresses = Object.values(networkInterfaces()).flat();
const lacks = addresses.some((one) => one?.address === "::1") ? "" : "the loopback interface has no address ::1";

describe.runIf(canRun("a cluster on IPv6", lacks))("pika up --host ::1", () => {
  let cluster: LocalClusterProcess;
  let redis: Redis;
  let ports: number[];
  let output: string;
  const read = (...path: string[]) => readFileSync(join(cluster.dataDir, "six", ...path), "utf8");

  beforeAll(async () => {
    cluster = await LocalClusterProcess.create("six", 2);
    const up = await cluster.up(cluster.writeManifest(MANIFEST), ["--host", "[::1]"]);
    expect(up.code, up.stderr).toBe(0);
    output = up.stdout;
    ports = [cluster.clientPort(0), cluster.clientPort(1)];
    redis = new Redis({ host: "::1", port: cluster.clientPort(0) });
  });
  afterAll(async () => {
    redis?.disconnect();
    await cluster?.remove();
  });

  test("the command line prints addresses that clients can use", async () => {
    expect(output).toContain(`at [::1]:${ports[0]}, [::1]:${ports[1]}`);
    expect(output).toContain(`redis-cli -h ::1 -p ${ports[0]}`);
    expect((await cluster.status()).stdout).toContain(` [::1]:${ports[1]} `);
    expect((await cluster.apply(join(cluster.dataDir, "cluster.yaml"))).stdout).toContain(`at [::1]:${ports[0]}`);
    expect(new URL(read("bindings", "app", "uri")).host).toBe(`[::1]:${ports[0]}`);
  });

  test("IPv6 addresses have brackets in CLIENT INFO, but not in MOVED or CLUSTER NODES, as in Redis", async () => {
    const replies = await Promise.all(KEYS.map((key) => redis.get(key).catch((error: Error) => error.message)));
    expect(replies).toContainEqual(expect.stringMatching(new RegExp(`^MOVED \\d+ ::1:${ports[1]}$`)));
    expect(await redis.cluster("NODES")).toContain(` ::1:${ports[1]}@`);
    expect(await redis.client("INFO")).toMatch(new RegExp(` addr=\\[::1\\]:\\d+ laddr=\\[::1\\]:${ports[0]} `));
  });

  test("cluster clients reach every node, and writes replicate", async () => {
    const smart = new Cluster([{ host: "::1", port: cluster.clientPort(0) }]);
    try {
      await Promise.all(KEYS.map((key) => smart.set(key, key)));
      const masters = smart.nodes("master");
      expect(await Promise.all(masters.map((node) => node.wait(1, 60_000)))).toEqual([1, 1]);
    } finally {
      smart.disconnect();
    }
    for (const key of KEYS) {
      const { stdout } = await run("redis-cli", ["-c", "-h", "::1", "-p", `${ports[0]}`, "get", key]);
      expect(stdout.trim()).toBe(key);
    }
  });

  test("a TLS client can verify the generated certificate against the IPv6 address", async () => {
    const secure = new Redis({ host: "::1", port: cluster.clientPort(1), tls: { ca: read("tls", "ca.crt") } });
    await expect(secure.ping().finally(() => secure.disconnect())).resolves.toBe("PONG");
  });
});
