/**
 * Runs three nodes on gp3 with a 2 ms round trip, each holding three times as much data as it has memory.
 * The environment variable `MEGABYTES` sets the data size.
 * Both tables have three replicas, so that WAIT still finds a follower while a node is down.
 */

import { expect, onTestFinished, test } from "vitest";
import type { StatusReply } from "../../node/meta/api/manager-api.ts";
import { parsePositive } from "../bench/harness/flags.ts";
import { MirroredTables } from "../shapes/mirrored-tables.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { DEFAULT_FAILOVER, printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { RedisServer } from "../support/redis/redis-server.ts";
import { eventually, waitFor } from "../support/wait-for.ts";

const MEGABYTES = parsePositive("megabytes", process.env.MEGABYTES || "800");
const MEMORY_MIB = 256;
const TABLES = ["default", "orders"];
const TIMEOUT_MS = 3_600_000;

test("data beyond memory equal Redis's after a kill, a catch-up and a scale-out", { timeout: TIMEOUT_MS }, async () => {
  const redis = await RedisServer.start();
  onTestFinished(() => redis.stop());
  const { cluster, cloud } = await startInCloud({ volume: "gp3", link: { delayMs: 1 }, memoryMib: MEMORY_MIB });
  await cluster.create({ slots: 16, replicas: 3, leaders: "Together" }, DEFAULT_FAILOVER);
  await cluster.putTable("orders", { slots: 16, replicas: 3 });
  await cluster.whenReady();

  let connectionCount = 0;
  const connect = async (table: string) => {
    const { host, port } = cluster.member(`node-${connectionCount++ % cluster.nodes.length}`);
    const client = await RespClient.connect(port, { host });
    if (table !== "default") await client.ask("AUTH", table, "any");
    return client;
  };
  const mirror = new MirroredTables({ tables: TABLES, megabytes: MEGABYTES, connect, redis });
  const { timeoutMs } = mirror;
  const readStatus = () => cluster.ask((client) => client.status());
  const isReady = ({ isReady, isSettling, nodes }: StatusReply) =>
    isReady && !isSettling && nodes.ready === cluster.nodes.length;
  let victim = "";

  const kill = async () => {
    [victim = ""] = await cluster.byLeads();
    await cluster.end("SIGKILL", [victim]);
    await waitFor(async () => (await cluster.leadsOf(victim)) === 0, { timeoutMs, what: "a failover" });
    mirror.report(`${victim} was killed, and its slots have new leaders`);
  };
  const catchUp = async () => {
    await Promise.all(cluster.nodes.map(({ name }) => cloud.volume(name).dropPageCache()));
    const { process } = await cluster.startNode({ name: victim });
    await process.says("node ready", timeoutMs);
    await eventually(readStatus, isReady, timeoutMs);
    mirror.report(`${victim} has caught up`);
  };
  const scaleOut = async () => {
    const { name } = await cluster.startNode();
    await cluster.putCluster(DEFAULT_FAILOVER);
    const isSpread = async () => {
      const status = await readStatus();
      const { running, pending } = status.moves ?? {};
      // Request the rebalance explicitly, because after a node restart the manager would postpone it for a minute.
      if (isReady(status) && running === 0 && pending !== 0) await cluster.ask((client) => client.rebalance());
      return isReady(status) && running === 0 && pending === 0 && (await cluster.leadsOf(name)) > 0;
    };
    await waitFor(isSpread, { timeoutMs, what: `the moves to ${name}` });
    mirror.report(`${name} has its share of the replicas`);
  };

  await mirror.fill();
  await mirror.writeDuring([kill, catchUp, scaleOut]);
  await eventually(readStatus, isReady, timeoutMs);
  for (const table of TABLES) {
    const verify = cluster.start([["verify", table], cluster.managerFlags]);
    expect(await verify.ended(), verify.output).toBe(0);
    mirror.report(`${table} passes pika verify`);
  }
  await mirror.compare();

  for (const { name, process } of cluster.nodes) {
    printFigures({ name, ...cloud.volume(name).counts, ...cloud.link(name).counts });
    expect([name, process.hasEnded, cloud.memory(name).oomKillCount]).toEqual([name, false, 0]);
  }
});
