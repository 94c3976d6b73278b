/**
 * Clusters whose data and metadata released commits left (test/releases/) go on under today's program: all is there, in its
 * order and behind its passwords, changes are taken, and the next start has them.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { afterEach, describe, expect, test } from "vitest";
import { change, comparable, OpenedRelease } from "../releases/opened-release.ts";
import { connectTable, NODES, readCluster } from "../releases/release-set.ts";
import { releasesWith } from "../releases/releases.ts";
import { USER_PASSWORD } from "../releases/sample-level-three.ts";
import { importKeys } from "../releases/stored-keys.ts";
import { type Etcd, hasEtcd, startEtcd } from "../support/managers/etcd.ts";

/** A cluster is started twice, and all its tables are read. */
const TIMEOUT_MS = 300_000;

let opened: OpenedRelease | undefined;
let etcd: Etcd | undefined;
afterEach(async () => {
  await opened?.remove();
  await etcd?.stop();
  etcd = undefined;
});

/** @param store where the manager finds the metadata; undefined: beside the nodes' directories */
async function check({ cluster, contents, level }: OpenedRelease, store?: readonly string[]): Promise<void> {
  const start = async () => {
    await cluster.startManager({ store });
    for (const name of NODES) await cluster.startNode({ name });
    await cluster.whenReady(NODES.length);
  };
  await start();
  const found = await readCluster(cluster, level);
  expect(comparable(found)).toEqual(comparable(contents));
  expect(found.facts).toMatchObject(contents.facts as object);
  const stranger = new Redis({ host: "127.0.0.1", port: cluster.portOf("node-0") });
  await expect(stranger.call("AUTH", "orders", "wrong")).rejects.toThrow("WRONGPASS");
  for (const user of level >= 3 ? ["ledger_reader", "ledger_writer"] : []) {
    await stranger.call("AUTH", user, USER_PASSWORD);
    expect(await stranger.hlen("small-hash")).toBe(5);
    await expect(stranger.get("plain")).rejects.toThrow("NOPERM");
  }
  stranger.disconnect();
  const changedTables = level >= 3 ? ["ledger", "ranges"] : ["orders"];
  for (const table of changedTables) {
    const redis = await connectTable(cluster, table);
    await change(redis, contents.tables[table] ?? [], level).finally(() => redis.disconnect());
  }
  const changed = await readCluster(cluster, level, changedTables);
  await cluster.end("SIGTERM");
  await start();
  expect(await readCluster(cluster, level, changedTables)).toEqual(changed);
}

test.each(releasesWith("cluster-stopped.tar.br"))(
  "%s: a cluster with metadata of its own",
  async (release) => {
    opened = new OpenedRelease(release, "cluster-stopped");
    await check(opened);
  },
  TIMEOUT_MS,
);

describe.runIf(hasEtcd())("metadata in etcd", () => {
  test.each(releasesWith("cluster-killed.tar.br"))(
    "%s: a cluster that was killed",
    async (release) => {
      opened = new OpenedRelease(release, "cluster-killed");
      etcd = await startEtcd();
      await importKeys(etcd.url, JSON.parse(readFileSync(join(opened.directory, "etcd.json"), "utf8")));
      await check(opened, ["--etcd", etcd.url]);
    },
    TIMEOUT_MS,
  );
});
