/**
 * Tests the options that nodes can change without a restart. They are applied, set by hand, kept across a restart, and reverted.
 */

import type { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const manifest = (config: string) => `
apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: {name: live}
spec: {nodes: {replicas: 2, config: {${config}}}}
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: {name: default}
spec: {clusterRef: {name: live}, slots: 4}
`;
const NODES = [0, 1];
const OPTIONS = ["maxclients", "appendfsync", "timeout"];

let cluster: LocalClusterProcess;

async function ask<T>(node: number, question: (redis: Redis) => Promise<T>): Promise<T> {
  const redis = cluster.client(node);
  try {
    return await question(redis);
  } finally {
    redis.disconnect();
  }
}

const shown = (node: number): Promise<string> =>
  ask(node, async (redis) => {
    const pairs = await Promise.all(OPTIONS.map((name) => redis.config("GET", name) as Promise<string[]>));
    return pairs.map(([, value]) => value).join(" ");
  });
const shownByAll = () => Promise.all(NODES.map(shown));
const apply = async (config: string) => {
  const applied = await cluster.apply(cluster.writeManifest(manifest(config)));
  expect(applied).toMatchObject({ code: 0 });
  return applied.stdout;
};
const pids = () => ["manager-0", "node-0", "node-1"].map((name) => cluster.pidOf(name));

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("live", 2);
  const file = cluster.writeManifest(manifest("cacheBytes: 32Mi, maxClients: 50"));
  expect(await cluster.up(file)).toMatchObject({ code: 0 });
});
afterAll(() => cluster.remove());

describe("options that can change without a restart", () => {
  test("the first client already sees the manifest's values", async () => {
    expect(await shownByAll()).toEqual(["50 everysec 0", "50 everysec 0"]);
    expect(await ask(0, (redis) => redis.info("clients"))).toContain("maxclients:50");
  });

  test("pika apply changes them on all nodes before it returns, and restarts no process", async () => {
    const before = pids();
    await apply("cacheBytes: 32Mi, maxClients: 60, fsync: always");
    expect(await shownByAll()).toEqual(["60 always 0", "60 always 0"]);
    expect(await ask(1, (redis) => redis.info("persistence"))).toContain("binlog_fsync:always");
    expect(pids()).toEqual(before);
  });

  test("a value from CONFIG SET lasts until the manifest changes that option", async () => {
    await ask(0, (redis) => redis.config("SET", "maxclients", "70"));
    await apply("cacheBytes: 32Mi, maxClients: 60, fsync: always, idleSeconds: 900");
    expect(await shownByAll()).toEqual(["70 always 900", "60 always 900"]);
    await apply("cacheBytes: 32Mi, maxClients: 61, fsync: always, idleSeconds: 900");
    expect(await shownByAll()).toEqual(["61 always 900", "61 always 900"]);
  });

  test("a node keeps their values if it restarts while no manager answers", async () => {
    const resume = cluster.pause("manager-0");
    try {
      await cluster.kill("node-1");
      const isBack = () => shown(1).catch(() => "");
      expect(await waitFor(async () => (await isBack()) || undefined, { timeoutMs: 60_000 })).toBe("61 always 900");
    } finally {
      resume();
    }
    await cluster.ready();
  });

  test("an option that is removed from the manifest returns to its default", async () => {
    await apply("cacheBytes: 32Mi");
    expect(await shownByAll()).toEqual(["10000 everysec 0", "10000 everysec 0"]);
  });

  test("pika apply says if an option needs a restart, and refuses an invalid value without changing anything", async () => {
    expect(await apply("cacheBytes: 48Mi")).toContain("--cache-bytes takes effect when the nodes restart");
    const refused = await cluster.apply(cluster.writeManifest(manifest("maxClients: 0")));
    expect(refused.code).toBe(1);
    expect(refused.stderr).toContain("spec.nodes.config.maxClients: is 0; allowed is a whole number from 1");
    expect(await shownByAll()).toEqual(["10000 everysec 0", "10000 everysec 0"]);
  });
});
