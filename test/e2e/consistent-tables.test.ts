/**
 * Tests consistent tables under `pika up`, next to a default table.
 * Covers elections without a manager, the loss of a majority, and changes among the three modes.
 */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { ListWriter } from "../support/clients/list-writers.ts";
import { PAUSED_DETECTION_SECONDS } from "../support/processes/detection.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";

const NODES = [0, 1, 2];
const PATIENT = { timeout: 60_000 };
const REFUSAL = /^(TRYAGAIN|CLUSTERDOWN)/;
let cluster: LocalClusterProcess;

function writeManifest(fieldsOfDefault: string): string {
  const head = "apiVersion: pika.io/v1alpha1, kind";
  const table = (name: string, fields: string) =>
    `{${head}: PikaTable, metadata: {name: ${name}}, spec: {clusterRef: {name: votes}, slots: 4, ${fields}}}`;
  const documents = [
    `{${head}: PikaCluster, metadata: {name: votes}, spec: {nodes: {replicas: 3}, failover: {detectionSeconds: ${PAUSED_DETECTION_SECONDS}}}}`,
    table("ledger", "consistency: Consistent, leaders: Together"),
    table("stock", "consistency: Consistent, leaders: Spread"),
    table("default", `leaders: Spread, ${fieldsOfDefault}`),
  ];
  return cluster.write("cluster.yaml", documents.join("\n---\n"));
}

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("votes", NODES.length);
  const { code, stdout, stderr } = await cluster.up(writeManifest(""));
  expect(code, stderr).toBe(0);
  expect(stdout).toContain("table ledger: 4 slots × 3, consistent");
});
afterAll(() => cluster.remove());

async function findLeader(table: string): Promise<number> {
  await cluster.ready();
  const [[leader] = []] = await cluster.holdersOf(table);
  expect(leader).toBeDefined();
  return leader as number;
}

function startWriter(node: number, table: string): ListWriter {
  const writer = new ListWriter({ name: "w", port: cluster.clientPort(node), table, pauseMs: 10 });
  onTestFinished(() => writer.close());
  writer.start();
  return writer;
}

async function expectNothingLost(writer: ListWriter, node: number): Promise<void> {
  await writer.advanced(50);
  await writer.stop();
  expect(await writer.faults(cluster.clientPort(node))).toEqual([]);
  expect([...writer.errorReplies].filter((text) => !REFUSAL.test(text))).toEqual([]);
  expect(writer.disconnectCount).toBe(0);
}

describe("consistent tables", { timeout: 180_000 }, () => {
  test("a table can switch from each mode to each other one during writes, and loses no write", async () => {
    const writer = startWriter(0, "default");
    const synchronous = ["", /^default .* 4\/4 +2 .* \d+ +synchronous$/m] as const;
    const asynchronous = ["replication: Asynchronous", /^default .* 4\/4 +2 .* \d+ +asynchronous$/m] as const;
    const consistent = ["consistency: Consistent", /^default .* 4\/4 +3 .* \d+ +consistent$/m] as const;
    for (const [mode, row] of [consistent, asynchronous, synchronous, asynchronous, consistent, synchronous]) {
      await writer.advanced(50);
      expect(await cluster.pika("apply", "-f", writeManifest(mode), "--wait")).toMatchObject({ code: 0, stderr: "" });
      await expect.poll(async () => (await cluster.status()).stdout, PATIENT).toMatch(row);
    }
    await expectNothingLost(writer, 0);
  });

  test("the replicas elect a new leader while the manager is down, and no write is lost or left in doubt", async () => {
    const leader = await findLeader("ledger");
    const resume = cluster.keepDown("manager-0");
    onTestFinished(resume);
    const other = (leader + 1) % NODES.length;
    const writers = [startWriter(other, "ledger"), startWriter(other, "stock")];
    await Promise.all(writers.map((writer) => writer.advanced(50)));
    cluster.keepDown(`node-${leader}`);
    for (const writer of writers) await expectNothingLost(writer, other);
    resume();
    await cluster.ready();
  });

  test("a leader without a majority acknowledges no write, and the table recovers when the other nodes return", async () => {
    const leader = await findLeader("ledger");
    const redis = cluster.client(leader);
    await redis.call("SELECT", "ledger");
    await redis.set("before", "kept");
    const resume = cluster.pause(...NODES.filter((node) => node !== leader).map((node) => `node-${node}`));
    onTestFinished(resume);
    await expect(redis.set("alone", "1")).rejects.toThrow(/^(ERR outcome unknown|TRYAGAIN|CLUSTERDOWN)/);
    await expect
      .poll(async () => (await cluster.status()).stdout, PATIENT)
      .toMatch(/^error: table ledger: 4 slots have no majority of voters/m);
    const readMetrics = async () => (await fetch(`http://127.0.0.1:${cluster.httpPort(leader)}/metrics`)).text();
    await expect.poll(readMetrics, PATIENT).toMatch(/^pika_node_consensus_groups_leaderless [1-9]/m);
    resume();
    await cluster.ready();
    expect(await redis.get("before")).toBe("kept");
    expect(await redis.set("after", "1")).toBe("OK");
    await expect.poll(() => redis.info("replication"), PATIENT).toMatch(/^consensus_groups:5\r$/m);
  });
});
