/** Rotates the cluster secret in three steps while clients write and read on any node. */

import { readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { secretIdOf } from "../../node/base/auth/cluster-secret.ts";
import { readOnlyTokenOf } from "../../node/base/auth/read-only-token.ts";
import { SystemClock } from "../../node/base/clock.ts";
import { connectManagers } from "../../operator/connect-managers.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { askManagers } from "../support/processes/ask-managers.ts";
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
  expect(await cluster.up(cluster.writeManifest(MANIFEST))).toMatchObject({ code: 0 });
  old = readFileSync(cluster.secretFile, "utf8").trim();
});
afterAll(() => cluster.remove());

/** Calls the managers, authenticating with the secrets in `file`. */
function ask<T>(file: string, question: (client: ReturnType<typeof connectManagers>) => Promise<T>): Promise<T> {
  return askManagers(connectManagers({ urls: cluster.record.managers, secretFile: file }, new SystemClock()), question);
}

async function exchange(...secrets: readonly string[]): Promise<void> {
  writeFileSync(cluster.secretFile, secrets.map((secret) => `${secret}\n`).join(""));
  const wanted = secrets.map(secretIdOf).join();
  const all = async () => {
    const [status, nodes] = await ask(cluster.secretFile, (client) => Promise.all([client.status(), client.nodes()]));
    return [status, ...nodes].every(({ secretIds }) => secretIds?.join() === wanted);
  };
  await waitFor(() => all().catch(() => false), { timeoutMs: 60_000, what: `all to have ${secrets.join(", ")}` });
}

describe("rotating the cluster secret", () => {
  test("causes no client error or restart, and a restarted node connects with the new secret", async () => {
    const pids = ["manager-0", "node-0", "node-1"].map((name) => cluster.pidOf(name));
    const writer = new ListWriter({ name: "key", port: cluster.clientPort(0), pauseMs: 20 });
    onTestFinished(() => writer.close());
    writer.start();
    await writer.advanced(50);
    await exchange(old, "the next secret");
    await exchange("the next secret", old);
    await exchange("the next secret");
    await writer.advanced(100);
    await writer.stop();
    expect([[...writer.errorReplies], writer.disconnectCount]).toEqual([[], 0]);
    expect(await writer.faults(cluster.clientPort(0))).toEqual([]);
    expect(["manager-0", "node-0", "node-1"].map((name) => cluster.pidOf(name))).toEqual(pids);
    // A restarted process knows only the new secret, which it reads from the file.
    await cluster.kill("node-1");
    await cluster.ready();
    await cluster.kill("manager-0");
    await cluster.ready();
  });

  test("makes the old secret invalid", async () => {
    const file = cluster.write("old-secret", `${old}\n`);
    await expect(ask(file, (client) => client.status())).rejects.toMatchObject({ code: "ManagerUnproven" });
  });

  test("also rotates the read-only token, which can neither see key names nor change the cluster", async () => {
    const file = `${dirname(cluster.secretFile)}/read-only-token`;
    await expect.poll(() => readFileSync(file, "utf8")).toBe(`${readOnlyTokenOf("the next secret")}\n`);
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
  });
});
