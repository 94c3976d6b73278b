/** The secret between processes is exchanged in three steps while clients write and read at any node. */

import { readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { secretIdOf } from "../../node/base/auth/cluster-secret.ts";
import { readOnlyTokenOf } from "../../node/base/auth/read-only-token.ts";
import { SystemClock } from "../../node/base/clock.ts";
import { connectManagers } from "../../operator/connect-managers.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const MANIFEST = `
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: rotated}
spec: {nodes: {replicas: 2}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: rotated}, slots: 8}
`;

let cluster: LocalClusterProcess;
let old: string;
beforeAll(async () => {
  cluster = await LocalClusterProcess.create("rotated", 2);
  expect(await cluster.up(cluster.write("rotated.yaml", MANIFEST))).toMatchObject({ code: 0 });
  old = readFileSync(cluster.secretFile, "utf8").trim();
}, 120_000);
afterAll(() => cluster.remove(), 60_000);

/** Asks with the secrets that are in a file. */
async function ask<T>(file: string, question: (client: ReturnType<typeof connectManagers>) => Promise<T>): Promise<T> {
  const client = connectManagers({ urls: cluster.record.managers, secretFile: file }, new SystemClock());
  try {
    return await question(client);
  } finally {
    client.close();
  }
}

async function exchange(...secrets: readonly string[]): Promise<void> {
  writeFileSync(cluster.secretFile, secrets.map((secret) => `${secret}\n`).join(""));
  const wanted = secrets.map(secretIdOf).join();
  const all = async () => {
    const [status, nodes] = await ask(cluster.secretFile, (client) => Promise.all([client.status(), client.nodes()]));
    return [status, ...nodes].every(({ secretIds }) => secretIds?.join() === wanted);
  };
  await waitFor(() => all().catch(() => false), { timeoutMs: 30_000, what: `all to have ${secrets.join(", ")}` });
}

describe("the cluster's secret", () => {
  test("is rotated without an error for clients, and links are made anew by the new one", async () => {
    const pids = ["manager-0", "node-0", "node-1"].map((name) => cluster.pidOf(name));
    const redis = new Redis({ host: "127.0.0.1", port: cluster.clientPort(0), retryStrategy: () => null });
    const stop = new AbortController();
    let written = 0;
    const load = (async () => {
      for (; !stop.signal.aborted; written++) {
        await redis.set(`key:${written % 100}`, written);
        expect(await redis.get(`key:${written % 100}`)).toBe(String(written));
      }
    })();
    await exchange(old, "the next secret");
    await exchange("the next secret", old);
    await exchange("the next secret");
    const until = written + 100;
    await Promise.race([load, waitFor(() => written > until)]);
    stop.abort();
    await load;
    redis.disconnect();
    expect(["manager-0", "node-0", "node-1"].map((name) => cluster.pidOf(name))).toEqual(pids);
    // A process that is started again has nothing but the file.
    await cluster.kill("node-1");
    await cluster.ready();
    await cluster.kill("manager-0");
    await cluster.ready();
  }, 120_000);

  test("of before opens nothing any more", async () => {
    const file = cluster.write("old-secret", `${old}\n`);
    await expect(ask(file, (client) => client.status())).rejects.toMatchObject({ code: "ManagerUnproven" });
  }, 30_000);

  test("has a read-only token, which has followed it, shows no key and changes nothing", async () => {
    const file = `${dirname(cluster.secretFile)}/read-only-token`;
    expect(readFileSync(file, "utf8")).toBe(`${readOnlyTokenOf("the next secret")}\n`);
    const pika = (...words: string[]) => cluster.pika(...words, "--secret-file", file);
    const [table, ranges, drain] = await Promise.all([
      pika("status", "--table", "default"),
      pika("ranges", "default"),
      pika("drain", "rotated-nodes-0"),
    ]);
    expect(table).toMatchObject({ code: 0, stdout: expect.stringContaining("shows no hot or large keys") });
    expect(ranges).toMatchObject({ code: 0, stdout: expect.stringContaining("shows no proposed split keys") });
    expect(table.stdout + ranges.stdout).not.toMatch(/key:\d/);
    expect(drain).toMatchObject({ code: 1, stderr: expect.stringContaining("this needs the cluster secret") });
  }, 30_000);
});
