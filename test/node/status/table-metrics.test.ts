/** Tests the per-table metrics of three linked nodes, combined as a dashboard would combine them. */

import { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { Metrics } from "../../../node/base/metrics.ts";
import { NO_STATISTICS } from "../../../node/engine/store/statistics.ts";
import type { Topology, TopologyTable } from "../../../node/meta/topology/topology.ts";
import { NodeFigures } from "../../../node/status/node-figures.ts";
import { observeTables } from "../../../node/status/table-metrics.ts";
import { TableSeries } from "../../../node/status/table-series.ts";
import { parseSamples } from "../../support/metric-samples.ts";
import type { LiveNode } from "../../support/nodes/live-node.ts";
import { openNodes } from "../../support/nodes/open-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

async function start(isConsistent = false, table: Partial<TopologyTable> = {}) {
  const nodes = await openNodes({ slots: 4, cacheBytes: 8 * 1024 * 1024, isConsistent, table });
  const view = { topology: () => nodes.topology.value };
  const all = [0, 1, 2].map((index) => {
    const { server, plane, peering } = nodes.node(index);
    const series = new TableSeries(10);
    const store = { statistics: async () => NO_STATISTICS };
    const deps = { clock: new SystemClock(), server, plane, store, series, replication: peering.replication };
    const figures = new NodeFigures({ ...deps, topology: () => view.topology() });
    const metrics = new Metrics();
    metrics.beforeReading(() => figures.refresh());
    observeTables(metrics, series);
    return metrics;
  });
  /** Returns the value of a table metric on each node. */
  const read = async (name: string, labels = "", table = "default") => {
    const texts = await Promise.all(all.map((metrics) => metrics.text()));
    return texts.map((text) => parseSamples(text).get(`pika_table_${name}{table="${table}"${labels && `,${labels}`}}`));
  };
  const connect = ({ server }: LiveNode) => {
    const options = {
      enableReadyCheck: false,
      disableClientInfo: true,
      retryStrategy: () => null,
      protocol: 2 as const,
    };
    const redis = new Redis({ host: "127.0.0.1", port: server.port, ...options });
    onTestFinished(() => redis.disconnect());
    return redis;
  };
  return { nodes, read, connect, view };
}

test("commands are counted on the client's node, and hits and keys on the leader", async () => {
  const { nodes, read, connect } = await start();
  const [atLeader, atOther] = [connect(nodes.node(0)), connect(nodes.node(2))];
  await atOther.mset({ a: "1", b: "2", c: "3" });
  await atOther.mget("a", "b", "absent");
  await atOther.ping();
  await atLeader.get("a");
  await nodes.caughtUp();
  await atLeader.config("RESETSTAT");
  expect(await read("commands_total", 'kind="write"')).toEqual([0, 0, 1]);
  expect(await read("commands_total", 'kind="read"')).toEqual([1, 0, 1]);
  expect(await read("commands_total", 'kind="other"')).toEqual([1, 0, 1]);
  expect(await read("command_duration_seconds_count")).toEqual([2, 0, 3]);
  expect(await read("command_duration_seconds_bucket", 'le="+Inf"')).toEqual([2, 0, 3]);
  expect(await read("keyspace_hits_total")).toEqual([3, 0, 0]);
  expect(await read("keyspace_misses_total")).toEqual([1, 0, 0]);
  expect(await read("keys")).toEqual([3, 0, 0]);
  expect((await read("bytes")).map((bytes = 0) => bytes > 0)).toEqual([true, false, false]);
  expect(await read("slots_led")).toEqual([4, 0, 0]);
  expect(await read("clients")).toEqual([1, 0, 1]);
  expect(await read("commit_duration_seconds_count")).toEqual([undefined, undefined, undefined]);
});

test("thread_seconds_total is the thread time that was charged to the table", async () => {
  const { nodes, read, connect } = await start();
  await connect(nodes.node(0)).eval("for i = 1, 20000 do redis.call('GET', KEYS[1]) end", 1, "a");
  const { plane, server } = nodes.node(0);
  const chargedSeconds = () => plane.engine.account.tableMsOf(server.tables.default.id) / 1000;
  const before = chargedSeconds();
  const [seconds] = await read("thread_seconds_total");
  expect(before).toBeGreaterThan(0);
  expect(seconds).toBeGreaterThanOrEqual(before);
  expect(seconds).toBeLessThanOrEqual(chargedSeconds());
});

test("queued and blocked commands are counted without a latency sample, and a script counts as one command", async () => {
  const { nodes, read, connect } = await start();
  const redis = connect(nodes.node(0));
  await redis.multi().set("a", "1").get("a").exec();
  await redis.blpop("none", 0.01);
  await redis.eval("return redis.call('get', KEYS[1])", 1, "a");
  await redis.eval_ro("return redis.call('get', KEYS[1])", 1, "a");
  expect((await read("commands_total", 'kind="write"'))[0]).toBe(3);
  expect((await read("commands_total", 'kind="read"'))[0]).toBe(2);
  expect((await read("commands_total", 'kind="other"'))[0]).toBe(2);
  expect((await read("command_duration_seconds_count"))[0]).toBe(4);
  expect((await read("keyspace_hits_total"))[0]).toBe(3);
});

test("a follower counts the hits of its own reads, and only the leader counts an expiry", async () => {
  const { nodes, read, connect } = await start();
  const [writer, reader] = [connect(nodes.node(0)), connect(nodes.node(1))];
  await writer.set("kept", "1");
  await writer.set("brief", "1", "PX", 1);
  await nodes.caughtUp();
  await reader.readonly();
  await reader.get("kept");
  expect(await read("keyspace_hits_total")).toEqual([0, 1, 0]);
  await waitFor(async () => {
    await writer.set("brief{brief}", "moves the slot's time");
    return [0, 1].every((index) => nodes.node(index).plane.engine.expirer.expiredCount === 1);
  });
  expect(await read("expired_keys_total")).toEqual([1, 0, 0]);
});

test("the expiry lag shows on the leader and on its follower, until the expired key is removed", async () => {
  const { nodes, read, connect } = await start();
  const redis = connect(nodes.node(0));
  const planes = [0, 1].map((index) => nodes.node(index).plane);
  for (const plane of planes) plane.setActiveExpiry(false);
  await redis.set("brief", "1", "PX", 1);
  await nodes.caughtUp();
  await nodes.flush();
  const listLagging = async () => `${(await read("expiry_lag_seconds")).map((seconds = -1) => Math.sign(seconds))}`;
  await waitFor(async () => {
    await redis.set("other{brief}", "moves the slot's time");
    return (await listLagging()) === "1,1,0";
  });
  for (const plane of planes) plane.setActiveExpiry(true);
  await waitFor(async () => (await listLagging()) === "0,0,0");
});

test("expired fields that a sweep has left to an HDEL, as on a standby, are no expiry lag", async () => {
  const { nodes, read, connect } = await start(false, { keyCount: "Approximate", redisVersion: "7.4" });
  const redis = connect(nodes.node(0));
  const { engine, executors } = nodes.node(0).plane;
  engine.expirer.fields = undefined;
  await redis.multi().hset("hash", "brief", "1", "kept", "1").call("HPEXPIRE", "hash", 1, "FIELDS", 1, "brief").exec();
  await nodes.flush();
  const spaces = [...executors.all()].flatMap(({ table, slot }) => engine.slot(table, slot) ?? []);
  const hasDue = () => spaces.some((space) => engine.sweeper.lag.measureMs(space) > 0);
  await waitFor(async () => hasDue() && (await read("expiry_lag_seconds"))[0] === 0 && hasDue());
});

test("errors are counted by reason, including the errors from a failed log write", async () => {
  const { nodes, read, connect } = await start();
  const [atLeader, atOther] = [connect(nodes.node(0)), connect(nodes.node(2))];
  await atOther.set("a", "1");
  await expect(atOther.lpush("a", "x")).rejects.toThrow("WRONGTYPE");
  await expect(atOther.auth("nobody", "wrong")).rejects.toThrow("WRONGPASS");
  nodes.publish({ clientRouting: "Redirect" });
  await expect(atOther.get("a")).rejects.toThrow("MOVED");
  await atLeader.ping();
  const { executors } = nodes.node(0).plane;
  const endTurn = executors.endTurn.bind(executors);
  executors.endTurn = () => endTurn() ?? "MISCONF the disk is full";
  await atLeader.pipeline().set("a", "2").set("a", "3").exec();
  executors.endTurn = endTurn;
  for (const reason of ["command", "denied", "redirect"]) {
    expect(await read("errors_total", `reason="${reason}"`)).toEqual([0, 0, 1]);
  }
  expect(await read("errors_total", 'reason="unavailable"')).toEqual([2, 0, 0]);
  expect(await atLeader.info("errorstats")).toContain("errorstat_MISCONF:count=2");
});

test("the lag metrics include a follower that is down, but not a learner", async () => {
  const { nodes, read, connect, view } = await start();
  const redis = connect(nodes.node(0));
  const atLeader = async (name: string) => (await read(name))[0] ?? Number.NaN;
  await waitFor(
    async () => (await atLeader("followers_out_of_sync")) + (await atLeader("replication_lag_entries")) === 0,
  );
  await nodes.stopNode(nodes.node(1));
  for (const key of ["a", "b", "c"]) await redis.set(key, "1");
  await waitFor(async () => (await atLeader("followers_out_of_sync")) === 4);
  expect(await atLeader("replication_lag_entries")).toBe(3);
  await waitFor(async () => (await atLeader("replication_lag_seconds")) > 0.05);
  const topology = nodes.topology.value;
  const assignments = topology.assignments.entries().map(([table, slots]) => {
    const moving = slots.map((slot) => ({
      ...slot,
      replicas: slot.replicas.map((one) => ({ ...one, isLearner: true })),
    }));
    return [table, moving] as const;
  });
  const withLearners = { ...topology, assignments: new Map(assignments) } as Topology;
  view.topology = () => withLearners;
  for (const name of ["followers_out_of_sync", "replication_lag_entries", "replication_lag_seconds"]) {
    expect(await atLeader(name)).toBe(0);
  }
});

test("a consistent table's metrics show completed commits and writes that wait for a majority", {
  timeout: 30_000,
}, async () => {
  const { nodes, read, connect } = await start(true);
  const leader = await nodes.elected();
  const at = [0, 1, 2].findIndex((index) => nodes.node(index) === leader);
  const atLeader = async (name: string, labels = "") => (await read(name, labels))[at] ?? Number.NaN;
  const redis = connect(leader);
  await redis.set("a", "0");
  const before = await atLeader("commit_duration_seconds_count");
  await redis.set("a", "1");
  expect(await atLeader("commit_duration_seconds_count")).toBe(before + 1);
  expect([await atLeader("commit_lag_seconds"), await atLeader("uncommitted_entries")]).toEqual([0, 0]);
  const others = [0, 1, 2].filter((index) => index !== at).map((index) => nodes.node(index));
  for (const { files } of others) files.holdsSyncs = true;
  const refused = expect(redis.set("a", "2")).rejects.toThrow("outcome unknown");
  await waitFor(async () => (await atLeader("commit_lag_seconds")) > 0);
  expect(await atLeader("uncommitted_entries")).toBe(1);
  await refused;
  for (const { files } of others) files.releaseSyncs();
  expect(await atLeader("errors_total", 'reason="unavailable"')).toBe(1);
  expect(await read("commands_total", 'kind="write"', "other")).toEqual([0, 0, 0]);
});
