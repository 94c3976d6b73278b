/**
 * Tests ordered keys and a Range table on a local cluster.
 * Covers building the index, and a SCAN that continues across a kill, a failover and a move.
 */

import { Cluster, type Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { eventually, waitFor } from "../support/wait-for.ts";

const PATIENCE_MS = 90_000;
const numbered = (prefix: string, count: number) => Array.from({ length: count }, (_, i) => prefix + i).sort();
const USERS = numbered("user:", 400);
const OTHERS = [...numbered("order:", 1000), ...numbered("visit:", 1000)];

let cluster: LocalClusterProcess;

function manifest(ofDefault: string): string {
  const object = (kind: string, name: string, spec: string) =>
    `{apiVersion: pika.io/v1alpha1, kind: ${kind}, metadata: {name: ${name}}, spec: {${spec}}}`;
  const table = (name: string, spec: string) =>
    object("PikaTable", name, `clusterRef: {name: c}, replicas: 2, ${spec}`);
  const objects = [
    object("PikaCluster", "c", "nodes: {replicas: 3}"),
    table("default", `slots: 4, ${ofDefault}`),
    table("ranges", "distribution: Range, splitKeys: [g, n]"),
  ];
  return cluster.writeManifest(objects.join("\n---\n"));
}

/** Repeats a `pika` command until it succeeds, because the managers refuse some commands while a replica is catching up. */
async function pika(...args: string[]): Promise<void> {
  await eventually(
    () => cluster.pika(...args),
    ({ code }) => code === 0,
    PATIENCE_MS,
  );
}

/** Runs `work` on a new connection to the node, and retries after an error as an application would. */
async function at<T>(node: number, work: (redis: Redis) => Promise<T>, username = "default"): Promise<T> {
  const attempt = async () => {
    const redis = cluster.client(node, { username, password: "any" });
    return { result: await work(redis).finally(() => redis.disconnect()) };
  };
  return (await waitFor(attempt, { timeoutMs: PATIENCE_MS, what: `${work}` })).result;
}

async function indexStatus() {
  return (await cluster.askManagers((client) => client.table("default"))).orderedKeys;
}

/** The numbers of the nodes that hold the first slot of `default`, its leader first. */
async function holders(): Promise<number[]> {
  return (await cluster.holdersOf("default"))[0] ?? [];
}

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("c", 3);
  expect(await cluster.up(manifest(""))).toMatchObject({ code: 0 });
}, 180_000);
afterAll(() => cluster.remove());

describe("a local cluster", { timeout: 300_000 }, () => {
  test("runs multi-key commands within one range without hash tags, and serves a Range table to a cluster client", async () => {
    const inRanges = <T>(work: (redis: Redis) => Promise<T>) => at(0, work, "ranges");
    const multi = await inRanges((redis) => redis.multi().set("apple", 1).rename("apple", "fig").keys("fi*").exec());
    expect(multi?.map(([, reply]) => reply)).toEqual(["OK", "OK", ["fig"]]);
    const refusal = await inRanges(async (redis) => {
      await redis.ping();
      return await redis.rename("fig", "g").catch(String);
    });
    expect(refusal).toContain("CROSSSLOT");

    const client = new Cluster([{ host: "127.0.0.1", port: cluster.clientPort(1) }], {
      redisOptions: { username: "ranges", password: "any" },
      slotsRefreshTimeout: PATIENCE_MS,
    });
    try {
      for (const key of ["zebra", "n", "melon", "g"]) await waitFor(() => client.set(key, key));
      expect(await waitFor(() => client.get("melon"))).toBe("melon");
    } finally {
      client.disconnect();
    }
    const page = await inRanges((redis) => redis.call("PKRSCANRANGE", "string", "", "", "LIMIT", 4));
    expect(page).toEqual(["fig", ["zebra", "n", "melon", "g"]]);
  });

  test("builds the ordered index of a table that already has data, and reports the progress", async () => {
    await at(0, (redis) => redis.mset([...USERS, ...OTHERS].flatMap((key) => [key, "v"])));
    await cluster.ready(PATIENCE_MS);
    expect(await indexStatus()).toBeUndefined();
    // Pause a follower, so that the index build cannot finish before the test has seen its progress.
    const resume = cluster.pause(`node-${(await holders())[1]}`);
    const applied = pika("apply", "-f", manifest("orderedKeys: true"));
    try {
      const status = await eventually(indexStatus, (index) => (index?.readyReplicas ?? 0) > 0, PATIENCE_MS);
      expect(status?.isReady).toBe(false);
      expect(status?.percent).toBeLessThan(100);
    } finally {
      resume();
      await applied;
    }
    const status = await eventually(indexStatus, (index) => index?.isReady === true, PATIENCE_MS);
    expect(status).toMatchObject({ percent: 100, readyReplicas: status?.replicas });
    expect(await at(2, (redis) => redis.keys("user:*"))).toEqual(USERS);
    const [cursor, page] = await at(2, (redis) => redis.scan(0, "MATCH", "user:*", "COUNT", 20));
    expect(page.length).toBeGreaterThan(0);
    expect(page).toEqual(USERS.slice(0, page.length));
    expect(cursor).not.toBe("0");
  });

  test("returns every key to a SCAN whose cursor stays open across a node's kill, a failover and a move", async () => {
    await cluster.ready(PATIENCE_MS);
    await eventually(indexStatus, (index) => index?.isReady === true, PATIENCE_MS);
    const returned = new Set<string>();
    let cursor = "0";
    const advance = async (node: number) => {
      const [next, page] = await at(node, (redis) => redis.scan(cursor, "MATCH", "user:*", "COUNT", 20));
      expect(Number(next)).toBeLessThan(2 ** 53);
      for (const key of page) returned.add(key);
      cursor = next;
    };
    const advanceOpen = async (node: number) => {
      await advance(node);
      expect(cursor).not.toBe("0");
    };

    // Kill the node that issued the cursor. That node also leads a slot.
    const [killed = 0] = await holders();
    await advanceOpen(killed);
    expect(Number(cursor), "a cursor of the index").toBeGreaterThan(2 ** 46);
    await cluster.kill(`node-${killed}`);
    await advanceOpen((killed + 1) % 3);
    await advanceOpen(killed);
    await cluster.ready(PATIENCE_MS);
    await pika("failover", "default/0");
    await advanceOpen((killed + 2) % 3);
    await cluster.ready(PATIENCE_MS);
    const before = await holders();
    const target = [0, 1, 2].find((node) => !before.includes(node)) as number;
    await pika("move", "default/0", "--to", cluster.record.nodes[target]?.name ?? "");
    await advanceOpen(killed);
    await eventually(holders, (nodes) => nodes.length === 2 && nodes.includes(target), PATIENCE_MS);
    while (cursor !== "0") await advance(target);
    expect([...returned].sort()).toEqual(USERS);
    await eventually(indexStatus, (index) => index?.isReady === true, PATIENCE_MS);
    expect(await at(target, (redis) => redis.keys("user:*"))).toEqual(USERS);
  });
});
