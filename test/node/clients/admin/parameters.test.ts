import { Redis } from "ioredis";
import { expect, onTestFinished, test } from "vitest";
import type { LogSettings } from "../../../../node/base/log.ts";
import { readOptions } from "../../../../node/base/options.ts";
import { Config } from "../../../../node/clients/admin/config.ts";
import { listPlaneParameters } from "../../../../node/clients/admin/parameters.ts";
import { nodeOptions } from "../../../../node/options/node-options.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import { startHarness } from "../../../support/nodes/server-harness.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";

async function setUp() {
  const disk = new TestDisk();
  const { plane, run, endTurn } = await new TestDataPlane(disk, { fsync: "no" }).lead(1).then((node) => ({
    plane: node.plane,
    run: node.run.bind(node),
    endTurn: node.endTurn.bind(node),
  }));
  const options = readOptions(nodeOptions, [{ describe: (name) => name, values: { fsync: "no" } }]);
  const log: LogSettings = { level: "info" };
  const check = { periodMs: 1 };
  const config = new Config(listPlaneParameters(plane, options, { log, check, series: { limit: 0 } }));
  const set = (name: string, value: string) => config.set([[name, value]]);
  const get = (name: string) => config.get([name]).get(name);
  return { plane, run, endTurn, log, check, set, get };
}

test("CONFIG SET data-check-seconds takes effect at once", async () => {
  const { set, check } = await setUp();
  expect([set("data-check-seconds", "60"), check.periodMs]).toEqual([undefined, 60_000]);
});

test("CONFIG GET returns the options that the node was started with", async () => {
  const { get } = await setUp();
  const names = ["appendfsync", "loglevel", "follower-log-bytes", "segment-bytes", "disk-watermark-bytes"];
  expect(names.map(get)).toEqual(["no", "notice", `${2 * 2 ** 30}`, `${64 * 2 ** 20}`, "0"]);
});

test("switching appendfsync to `always` also syncs earlier writes", async () => {
  const { plane, run, endTurn, set } = await setUp();
  await run(0, "SET", "a", 1);
  await endTurn();
  const { syncer } = plane.log;
  expect(syncer.durable).not.toEqual(syncer.written);
  expect(set("appendfsync", "always")).toBeUndefined();
  await syncer.sync();
  expect(syncer.durable).toEqual(syncer.written);
  await run(0, "SET", "a", 2);
  await endTurn();
  expect(syncer.durable).toEqual(syncer.written);
});

test("CONFIG SET changes the binlog limits, the disk watermark and the log level at once", async () => {
  const { plane, log, set } = await setUp();
  expect(set("follower-log-bytes", "3mb")).toBeUndefined();
  expect(set("copy-log-bytes", "4mb")).toBeUndefined();
  expect(plane.logTrimmer.limits).toMatchObject({ followerBytes: 3 * 2 ** 20, copyBytes: 4 * 2 ** 20 });
  expect(set("segment-bytes", "2mb")).toBeUndefined();
  expect(plane.log.writer.segmentBytes).toBe(2 * 2 ** 20);
  set("disk-watermark-bytes", "5");
  expect(plane.room.watermarkBytes).toBe(5);
  set("disk-watermark-bytes", "0");
  expect(plane.room.watermarkBytes).toBeUndefined();
  for (const [name, level] of [
    ["warning", "warn"],
    ["nothing", "silent"],
    ["verbose", "debug"],
  ]) {
    set("loglevel", name as string);
    expect(log.level).toBe(level);
  }
});

test.each([
  ["appendfsync", "sometimes", "must be one of the following: everysec, always, no"],
  ["loglevel", "loud", "must be one of the following: debug, verbose"],
  ["segment-bytes", "1", "must be between 1048576 and"],
])(
  "an invalid value is refused with an error that names the allowed values: CONFIG SET %s %s",
  async (name, value, text) => {
    const { set, get } = await setUp();
    const before = get(name);
    expect(set(name, value)).toContain(text);
    expect(get(name)).toBe(before);
  },
);

test("CONFIG GET returns an option exactly as it was given, without rounding from a unit conversion", async () => {
  const harness = await openHarness({ server: { slowLogMicros: 1001 } });
  const client = await harness.client();
  await client.send(command("CONFIG", "GET", "slowlog-log-*")).expect(command("slowlog-log-slower-than", 1001));
});

test("maxclients is capped by the open-file limit, both at startup and in CONFIG SET", async () => {
  const harness = await openHarness({ server: { maxClients: 100, openFiles: { limit: 64, clients: 20 } } });
  const client = await harness.client();
  const get = command("CONFIG", "GET", "maxclients");
  await client.send(get).expect(command("maxclients", 20));
  await client.send(command("CONFIG", "SET", "maxclients", 5) + get).expect(`+OK\r\n${command("maxclients", 5)}`);
  await client.send(command("CONFIG", "SET", "maxclients", 21) + get).expect(`+OK\r\n${command("maxclients", 20)}`);
});

test("only CLIENT NO-EVICT, and not NO-TOUCH, exempts a connection from maxmemory-clients", async () => {
  const harness = await startHarness();
  const redis = new Redis({ port: harness.port, host: "127.0.0.1", retryStrategy: () => null });
  onTestFinished(async () => {
    redis.disconnect();
    await harness.stop();
  });
  await redis.call("CLIENT", "NO-TOUCH", "on");
  expect(await redis.call("CLIENT", "INFO")).toContain(" flags=N ");
  await redis.call("CLIENT", "NO-EVICT", "on");
  await redis.call("CLIENT", "NO-TOUCH", "off");
  expect(await redis.call("CLIENT", "INFO")).toContain(" flags=e ");
});
