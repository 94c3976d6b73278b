/**
 * Tests three managers on a real etcd. Clients must notice nothing when the leading manager dies or hangs, or all managers stop.
 */

import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { ListWriter } from "../support/clients/list-writers.ts";
import { type Etcd, hasEtcd, startEtcd } from "../support/managers/etcd.ts";
import { startCountingProxy } from "../support/network/counting-proxy.ts";
import { startCommand } from "../support/operator/kubectl-plugin.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { spreadQuickstart } from "../support/processes/spread-quickstart.ts";
import { eventually, waitFor } from "../support/wait-for.ts";

const MANAGERS = ["manager-0", "manager-1", "manager-2"];
const PROXY_VARIABLES = ["http_proxy", "https_proxy", "all_proxy", "grpc_proxy"].flatMap((name) => [
  name,
  name.toUpperCase(),
]);

describe.skipIf(!hasEtcd())("three managers on etcd", () => {
  let etcd: Etcd;
  let proxy: Awaited<ReturnType<typeof startCountingProxy>>;
  let cluster: LocalClusterProcess;
  const writers: ListWriter[] = [];

  beforeAll(async () => {
    etcd = await startEtcd();
    proxy = await startCountingProxy(Number(new URL(etcd.url).port));
    for (const name of PROXY_VARIABLES) vi.stubEnv(name, proxy.url);
    for (const name of ["no_proxy", "NO_PROXY"]) vi.stubEnv(name, "");
    vi.stubEnv("NODE_USE_ENV_PROXY", "1");
    cluster = await LocalClusterProcess.create("demo", 3);
  });

  afterAll(async () => {
    for (const writer of writers) writer.close();
    await cluster?.remove();
    vi.unstubAllEnvs();
    proxy?.close();
    await etcd?.stop();
  });

  test("pika up -d reports that it is waiting for etcd, and the cluster starts once etcd answers", async () => {
    await etcd.pause();
    const file = cluster.writeManifest(spreadQuickstart());
    const place = ["--port-base", `${cluster.portBase}`, "--data-dir", cluster.dataDir];
    const up = startCommand([cluster.program, "up", "-f", file, "-d", "--etcd", etcd.url, ...place], { input: "" });
    const reason = `etcd at ${etcd.url} does not answer`;
    try {
      await waitFor(() => cluster.record.message.includes(reason), { timeoutMs: 60_000, what: "the reason" });
      expect(cluster.record.phase).toBe("starting");
      // Keep etcd paused until `up -d` prints the reason.
      // It polls the cluster record, which has the reason only during the pause.
      await waitFor(() => up.stdout().includes(reason), { what: "`up -d` to print the reason" });
      // `pika up` may have got the reason from another manager. Each manager detects the outage by itself, so wait for this one.
      const manager = `http://127.0.0.1:${cluster.portBase}`;
      await waitFor(async () => (await (await fetch(`${manager}/readyz`)).text()).includes(reason), { what: "readyz" });
      expect((await fetch(`${manager}/healthz`)).status).toBe(200);
    } finally {
      etcd.resume();
    }
    const { code, stdout, stderr } = await up.ended;
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(stdout).toMatch(new RegExp(`^waiting, for at most 10 minutes: .*${reason}`, "m"));
    expect(stdout).toContain("ready: cluster demo");
    expect(cluster.record).toMatchObject({ phase: "ready", message: "" });
    for (const node of [0, 1, 2]) {
      writers.push(new ListWriter({ name: `w${node}`, port: cluster.clientPort(node), pauseMs: 50 }));
    }
  }, 180_000);

  /**
   * Waits for a leading manager, and returns its id, its index and the number of managers that it knows.
   * Compare leaders by `id`, which changes at each start, because a killed manager may restart in time to win the election again.
   */
  async function leading(): Promise<{ id: string; index: number; count: number }> {
    return await waitFor(
      async () => {
        const { leader, managers } = await cluster.ask();
        const index = Number(new URL(leader.url).port) - cluster.portBase;
        return { id: leader.id, index, count: managers.length };
      },
      { timeoutMs: 60_000, what: "a leading manager" },
    );
  }

  function tableManifest(name: string): string {
    return cluster.writeManifest(
      `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: demo}
spec: {nodes: {replicas: 3}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: demo}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: ${name}}
spec: {clusterRef: {name: demo}, slots: 4, replicas: 2}
`,
    );
  }

  async function applyTable(name: string): Promise<void> {
    expect(await cluster.apply(tableManifest(name))).toMatchObject({ code: 0, stderr: "" });
    const redis = cluster.client(1, { username: name, password: "" });
    expect(await redis.set("k", name)).toBe("OK");
    redis.disconnect();
  }

  async function expectNothingNoticed(): Promise<void> {
    for (const writer of writers) {
      await writer.advanced(50);
      await writer.stop();
      expect({ refused: [...writer.refusals], unknown: writer.unknownCount }).toEqual({ refused: [], unknown: 0 });
      expect(await writer.faults(cluster.clientPort(0))).toEqual([]);
    }
  }

  const pauses = () => writers.map(({ longestPauseMs }) => `${Math.round(longestPauseMs)} ms`).join(", ");

  test("when the leading manager is killed, another takes over and can create tables, and clients are unaffected", async ({
    annotate,
  }) => {
    const before = await eventually(leading, ({ count }) => count === 3);
    for (const writer of writers) writer.start();
    const startMs = performance.now();
    process.kill(cluster.pidOf(`manager-${before.index}`) as number, "SIGKILL");
    await waitFor(
      async () => {
        const now = await leading();
        return now.id === before.id ? undefined : now;
      },
      { timeoutMs: 60_000, what: "another leading manager" },
    );
    await annotate(`another manager leads after ${Math.round(performance.now() - startMs)} ms`);
    await eventually(leading, ({ count }) => count >= 2);
    await applyTable("second");
    await expectNothingNoticed();
    await annotate(`longest pauses of the writers: ${pauses()}`);
  });

  test("a leading manager that is paused until its lease expires steps down when it resumes", async () => {
    const before = await leading();
    for (const writer of writers) writer.start();
    const resume = cluster.pause(`manager-${before.index}`);
    let after: { index: number };
    try {
      after = await waitFor(
        async () => {
          const now = await leading();
          return now.index === before.index ? undefined : now;
        },
        { timeoutMs: 60_000, what: "another leading manager" },
      );
      await applyTable("third");
    } finally {
      resume();
    }
    await waitFor(() => cluster.log(`manager-${before.index}`).includes("no longer the leading manager"), {
      what: "the old leader to step down",
    });
    expect((await leading()).index).toBe(after.index);
    await applyTable("fourth");
    const { stdout } = await cluster.status();
    for (const table of ["second", "third", "fourth"]) expect(stdout).toContain(table);
    await expectNothingNoticed();
  });

  test("clients are unaffected while all managers are killed and etcd hangs, and a manager leads again afterwards", async () => {
    for (const writer of writers) writer.start();
    await etcd.pause();
    try {
      await Promise.all(MANAGERS.map((name) => cluster.kill(name)));
      for (const writer of writers) await writer.advanced(200);
    } finally {
      etcd.resume();
    }
    await leading();
    await expectNothingNoticed();
  });

  test("a node that restarts while no manager is available leads its slots again with the help of its peers", async () => {
    const [own = ""] = await cluster.keysLedBy(1, 1);
    const [foreign = ""] = await cluster.keysLedBy(0, 1);
    const writer = writers[0] as ListWriter;
    const redis = cluster.client(0);
    await redis.mset(own, "own", foreign, "foreign");
    writer.start();
    const restarted = cluster.client(1, { lazyConnect: true, retryStrategy: () => 100 });
    await etcd.pause();
    try {
      await Promise.all(MANAGERS.map((name) => cluster.kill(name)));
      await cluster.kill("node-1");
      for (const asked of [restarted, redis]) {
        expect(await waitFor(() => asked.get(foreign), { timeoutMs: 60_000 })).toBe("foreign");
        expect(await waitFor(() => asked.get(own), { timeoutMs: 60_000 })).toBe("own");
        expect(await waitFor(() => asked.set(own, "own"), { timeoutMs: 60_000 })).toBe("OK");
      }
      await writer.advanced(50);
    } finally {
      etcd.resume();
    }
    restarted.disconnect();
    redis.disconnect();
    await cluster.ready();
    await writer.advanced(50);
    await writer.stop();
    expect(await writer.faults(cluster.clientPort(2))).toEqual([]);
  });

  test("no process of the cluster has used the HTTP proxy from the environment variables", async () => {
    await expect.poll(async () => (await cluster.status()).stdout).toContain("3 in all");
    expect(proxy.asked).toEqual([]);
  });
});
