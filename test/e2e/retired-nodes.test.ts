/**
 * Tests real node processes that were retired while they were down.
 * Such a node quarantines its data and joins as a new node, and a standalone node can still read the quarantined data.
 * test/node/engine/data-directory.test.ts covers kills in the middle of the quarantine.
 */

import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { afterEach, beforeEach, expect, test } from "vitest";
import type { ManagerClient } from "../../operator/manager/api/client.ts";
import { freePort } from "../support/free-port.ts";
import { Playground, putClusterRequest, putTableRequest, SECRET, waitForLeader } from "../support/managers/managers.ts";
import { notesOf } from "../support/managers/notes.ts";
import { PATIENT_DETECTION_SECONDS } from "../support/processes/detection.ts";
import { PikaProcess } from "../support/processes/pika-process.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { eventually, waitFor } from "../support/wait-for.ts";

const KEYS = Array.from({ length: 400 }, (_, i) => `key-${i}`);

let play: Playground;
let root: string;
let url: string;
let client: ManagerClient;
let processes: PikaProcess[];
let connections: Redis[];

beforeEach(async () => {
  play = new Playground();
  root = makeFolder();
  writeFileSync(join(root, "secret"), SECRET);
  processes = [];
  connections = [];
  const { manager } = await play.manager(await play.embedded());
  await waitForLeader([manager]);
  url = manager.url;
  client = play.client([manager]);
});
afterEach(async () => {
  for (const connection of connections) connection.disconnect();
  for (const process of processes) {
    process.signal("SIGKILL");
    await process.ended();
  }
  await play.stop();
});

const directoryOf = (name: string): string => join(root, name);

function launch(args: readonly string[]): PikaProcess {
  const process = new PikaProcess(["node", "--host", "127.0.0.1", ...args]);
  processes.push(process);
  return process;
}

/** Starts a cluster node on the given data directory, and returns its process and client port. */
async function startMember(name: string, directory = name): Promise<{ process: PikaProcess; port: number }> {
  const port = await freePort();
  const others = ["--peer-port", `${await freePort()}`, "--http-port", `${await freePort()}`];
  const where = ["--name", name, "--port", `${port}`, ...others, "--data-dir", directoryOf(directory)];
  const process = launch([...where, "--managers", url, "--secret-file", join(root, "secret")]);
  return { process, port };
}

function connect(port: number): Redis {
  const redis = new Redis({ host: "127.0.0.1", port, maxRetriesPerRequest: 0, retryStrategy: () => null });
  redis.on("error", () => undefined);
  connections.push(redis);
  return redis;
}

/** Starts the nodes "a" and "b" and writes the keys. Then kills "b", and starts a new node with that name on an empty disk. */
async function loseSecond(): Promise<void> {
  await client.putCluster(putClusterRequest(2));
  await client.putTable("default", putTableRequest({ slots: 8, replicas: 1 }));
  const first = await startMember("a");
  const second = await startMember("b");
  for (const { process } of [first, second]) await saysReady(process);
  await waitFor(async () => (await client.status()).isReady, { timeoutMs: 60_000 });
  const redis = connect(first.port);
  await Promise.all(KEYS.map((key) => redis.set(key, `value of ${key}`)));
  second.process.signal("SIGKILL");
  await second.process.ended();
  const twin = await startMember("b", "twin");
  await saysReady(twin.process);
}

/** Waits for the "node ready" log line. The timeout is long, because a process starts slowly on a busy machine. */
async function saysReady(process: PikaProcess): Promise<void> {
  await process.says("node ready", 60_000);
}

const idOf = (directory: string): string =>
  (JSON.parse(readFileSync(join(directory, "identity.json"), "utf8")) as { nodeId: string }).nodeId;

/** Returns the keys whose slots have a leader according to CLUSTER SLOTS. A read of any other key would wait for a leader. */
async function ledKeys(redis: Redis): Promise<string[]> {
  const ranges = (await redis.cluster("SLOTS")) as unknown as [number, number, ...unknown[]][];
  const isLed = (slot: number) => ranges.some(([first, last]) => first <= slot && slot <= last);
  const slots = await Promise.all(KEYS.map((key) => redis.cluster("KEYSLOT", key)));
  return KEYS.filter((_, i) => isLed(Number(slots[i])));
}

/** Returns the keys that the node serves, and checks the value of each. */
async function readAll(redis: Redis): Promise<string[]> {
  const keys = await ledKeys(redis);
  expect(await Promise.all(keys.map((key) => redis.get(key)))).toEqual(keys.map((key) => `value of ${key}`));
  return keys;
}

/** Starts a standalone node on a quarantined directory, and returns the keys that it serves. */
async function readAside(directory: string): Promise<string[]> {
  const port = await freePort();
  await saysReady(launch(["--port", `${port}`, "--http-port", "0", "--data-dir", directory]));
  const redis = connect(port);
  const keys = await readAll(redis);
  // KEYS must work although some slots are missing from this directory.
  expect((await redis.keys("*")).sort()).toEqual([...keys].sort());
  return keys;
}

/** Runs `pika accept-loss default` and waits until every slot is served; returns what it printed. */
async function acceptLoss(): Promise<string> {
  const process = new PikaProcess(["accept-loss", "default", "--manager", url, "--secret-file", join(root, "secret")]);
  expect(await process.ended(), process.output).toBe(0);
  await waitFor(async () => (await client.status()).isReady, { timeoutMs: 60_000, what: "all slots to be served" });
  return process.output;
}

// A synchronous leader may have acknowledged a write since its last report, so even a slot that seemed empty needs a person.
test.each([
  { replication: "Synchronous", served: 8, lost: 8 },
  { replication: "Asynchronous", served: 4, lost: 1 },
] as const)(
  "if a leader loses its disk before its follower ever synced, $lost of 8 slots need pika accept-loss ($replication)",
  async ({ replication, served, lost }) => {
    await client.putCluster(putClusterRequest(2));
    const [leader, follower] = [await startMember("a"), await startMember("b")];
    for (const { process } of [leader, follower]) await saysReady(process);
    follower.process.signal("SIGKILL");
    await follower.process.ended();
    await client.putTable("default", putTableRequest({ slots: 8, replicas: 2, replication }));
    const table = () => client.table("default");
    // All replicas of a new synchronous table are set members, so the first node also takes over the second one's slots.
    await waitFor(async () => (await table()).slots.withLeader === served, { timeoutMs: 60_000 });
    // The key "b" is in the first half of the slots, which the first node leads.
    await connect(leader.port).set("b", "only here");
    await waitFor(async () => (await table()).keys === 1, { timeoutMs: 60_000 });
    leader.process.signal("SIGKILL");
    await leader.process.ended();
    rmSync(directoryOf("a"), { recursive: true });
    const { port } = await startMember("a");
    await startMember("b");
    await expect
      .poll(async () => (await table()).slots, { timeout: 60_000 })
      .toMatchObject({ withLeader: 8 - lost, lost });
    await expect.poll(async () => notesOf(await table()).join()).toContain("pika accept-loss default");
    expect(await acceptLoss()).toContain(
      `${lost} of 8 slots of default ${lost === 1 ? "was" : "were"} recreated empty`,
    );
    expect(await connect(port).set("b", "again", "GET")).toBeNull();
  },
  300_000,
);

test("a retired node that returns quarantines its data and joins as a new node, and the quarantined data stay readable", async () => {
  await loseSecond();
  await expect.poll(async () => (await client.table("default")).slots.lost).toBe(4);
  // A standalone node refuses the data directory of a cluster member.
  const alone = launch(["--port", "0", "--http-port", "0", "--data-dir", directoryOf("b")]);
  expect(await alone.ended()).toBe(1);
  expect(alone.output).toContain("belongs to a member of cluster");
  const old = idOf(directoryOf("b"));
  const back = await startMember("c", "b");
  await saysReady(back.process);
  expect(back.process.output).toContain("were quarantined");
  const renewed = idOf(directoryOf("b"));
  expect(renewed).not.toBe(old);
  expect((await client.node("c")).id).toBe(renewed);
  const aside = join(directoryOf("b"), `retired-${old}`);
  expect(existsSync(join(aside, "set-aside"))).toBe(true);
  // A node with managers refuses the quarantined directory, because its node id is no longer a member.
  const refused = launch([
    "--port",
    "0",
    "--data-dir",
    aside,
    "--managers",
    url,
    "--secret-file",
    join(root, "secret"),
  ]);
  expect(await refused.ended()).toBe(1);
  expect(refused.output).toContain("start on it without --managers");
  const [kept, served] = [await readAside(aside), await readAll(connections[0] as Redis)];
  expect(kept.length).toBeGreaterThan(0);
  expect([...kept, ...served].sort()).toEqual([...KEYS].sort());
  expect(await acceptLoss()).toContain("4 of 8 slots of default were recreated empty");
  expect((await connect(back.port).keys("*")).sort()).toEqual([...served].sort());
}, 300_000);

test("a node whose disk was wiped joins as a new node, is refilled from the others, and leads its share of slots again", async () => {
  const request = putClusterRequest(3);
  const failover = { mode: "Automatic", detectionSeconds: PATIENT_DETECTION_SECONDS } as const;
  await client.putCluster({ ...request, spec: { ...request.spec, failover } });
  await client.putTable("default", putTableRequest({ slots: 8, replicas: 2 }));
  const members = await Promise.all(["a", "b", "c"].map((name) => startMember(name)));
  for (const { process } of members) await saysReady(process);
  const isReady = async () => (await client.status()).isReady;
  await waitFor(isReady, { timeoutMs: 60_000, what: "the cluster to be ready" });
  const redis = connect(members[0]?.port ?? 0);
  await Promise.all(KEYS.map((key) => redis.set(key, `value of ${key}`)));
  expect(await redis.wait(1, 60_000)).toBe(1);
  await waitFor(isReady, { timeoutMs: 60_000 });
  const before = await eventually(
    () => client.node("b"),
    ({ leads }) => leads > 0,
  );
  members[1]?.process.signal("SIGKILL");
  await members[1]?.process.ended();
  rmSync(directoryOf("b"), { recursive: true });
  const back = await startMember("b");
  await saysReady(back.process);
  await waitFor(isReady, { timeoutMs: 60_000, what: "the cluster to be ready again" });
  const after = await client.node("b");
  expect(after.state).toBe("active");
  expect(after.id).not.toBe(before.id);
  const shares = async () => (await client.nodes()).flatMap(({ leads }) => leads || []).sort();
  await expect.poll(shares, { timeout: 90_000 }).toEqual([2, 3, 3]);
  await waitFor(isReady, { timeoutMs: 60_000 });
  expect((await readAll(redis)).length).toBe(KEYS.length);
}, 300_000);
