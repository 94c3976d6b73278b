/** Consistent tables under `pika up`, beside an asynchronous one: elections without a manager, a minority, and changes of mode. */

import { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { messageOf } from "../../node/base/errors.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const NODES = [0, 1, 2];
const PATIENT = { timeout: 60_000 };
const REFUSAL = /^(ERR outcome unknown|TRYAGAIN|CLUSTERDOWN)/;
let cluster: LocalClusterProcess;

function writeManifest(modeOfDefault: string): string {
  const head = "apiVersion: pika.io/v1alpha1, kind";
  const table = (name: string, fields: string) =>
    `{${head}: PikaTable, metadata: {name: ${name}}, spec: {clusterRef: {name: votes}, slots: 4, ${fields}}}`;
  const documents = [
    `{${head}: PikaCluster, metadata: {name: votes}, spec: {nodes: {replicas: 3}}}`,
    table("ledger", "consistency: Consistent, leaders: Together"),
    table("stock", "consistency: Consistent"),
    table("default", `consistency: ${modeOfDefault}`),
  ];
  return cluster.write("cluster.yaml", documents.join("\n---\n"));
}

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("votes", NODES.length);
  const { code, stdout, stderr } = await cluster.up(writeManifest("Asynchronous"));
  expect(code, stderr).toBe(0);
  expect(stdout).toContain("table ledger: 4 slots × 3, consistent");
}, 120_000);
afterAll(() => cluster.remove());

async function connect(node: number, table: string): Promise<Redis> {
  const redis = new Redis({ host: "127.0.0.1", port: cluster.clientPort(node), retryStrategy: null });
  onTestFinished(() => redis.disconnect());
  await redis.call("SELECT", table);
  return redis;
}

/** Stops processes with SIGSTOP. @returns what lets them go on; the end of the test does that too. */
function freeze(...pids: readonly (number | undefined)[]): () => void {
  const signal = (name: string) => {
    for (const pid of pids) process.kill(pid as number, name);
  };
  signal("SIGSTOP");
  onTestFinished(() => signal("SIGCONT"));
  return () => signal("SIGCONT");
}

async function findLeader(table: string): Promise<number> {
  const [range] = await (await connect(0, table)).cluster("SLOTS");
  const leader = NODES.find((node) => cluster.clientPort(node) === range?.[2]?.[1]);
  expect(leader).toBeDefined();
  return leader as number;
}

/** Sets one new key after another, and remembers which were acknowledged. */
class Writer {
  readonly errors: string[] = [];
  readonly #redis: Redis;
  readonly #acknowledged: string[] = [];
  readonly #done: Promise<void>;
  #isStopped = false;

  constructor(redis: Redis) {
    this.#redis = redis;
    this.#done = this.#run();
  }

  async #run(): Promise<void> {
    for (let n = 0; !this.#isStopped && this.#redis.status !== "end"; n++) {
      await this.#redis.set(`key ${n}`, `key ${n}`).then(
        () => this.#acknowledged.push(`key ${n}`),
        (error: unknown) => this.errors.push(messageOf(error)),
      );
    }
  }

  /** Resolves after enough further writes to reach every slot. */
  async progress(): Promise<void> {
    const wanted = this.#acknowledged.length + 50;
    await waitFor(() => this.#acknowledged.length >= wanted, { timeoutMs: PATIENT.timeout, what: "more writes" });
  }

  /** Stops. @returns the acknowledged keys that the table lacks. */
  async findLost(): Promise<string[]> {
    this.#isStopped = true;
    await this.#done;
    const values = await this.#redis.mget(this.#acknowledged);
    return this.#acknowledged.filter((key, index) => values[index] !== key);
  }
}

describe("consistent tables", { timeout: 180_000 }, () => {
  test("change their mode both ways under a writer, and lose nothing", async () => {
    const writer = new Writer(await connect(0, "default"));
    for (const [mode, row] of [
      ["Consistent", /^default .* 4\/4 +3 .* \d+ +consistent$/m],
      ["Asynchronous", /^default .* 4\/4 +2 .* \d+ +asynchronous$/m],
    ] as const) {
      await writer.progress();
      expect(await cluster.pika("apply", "-f", writeManifest(mode), "--wait")).toMatchObject({ code: 0, stderr: "" });
      expect((await cluster.status()).stdout).toMatch(row);
    }
    await writer.progress();
    expect(await writer.findLost()).toEqual([]);
    expect(writer.errors.filter((text) => !REFUSAL.test(text))).toEqual([]);
  });

  test("elect a leader while the manager is dead, and lose nothing", async () => {
    await cluster.ready();
    // The supervisor would restart what is killed.
    const thaw = freeze(cluster.record.supervisor.pid);
    process.kill(cluster.pidOf("manager-0") as number, "SIGKILL");
    const leader = await findLeader("ledger");
    const other = (leader + 1) % NODES.length;
    const writers = [new Writer(await connect(other, "ledger")), new Writer(await connect(other, "stock"))];
    await Promise.all(writers.map((writer) => writer.progress()));
    process.kill(cluster.pidOf(`node-${leader}`) as number, "SIGKILL");
    await Promise.all(writers.map((writer) => writer.progress()));
    for (const writer of writers) {
      expect(await writer.findLost()).toEqual([]);
      expect(writer.errors.filter((text) => !REFUSAL.test(text))).toEqual([]);
    }
    thaw();
    await cluster.ready();
  });

  test("acknowledge nothing in a minority, report it, and recover when the nodes return", async () => {
    await cluster.ready();
    const leader = await findLeader("ledger");
    const redis = await connect(leader, "ledger");
    await redis.set("before", "kept");
    const thaw = freeze(...NODES.filter((node) => node !== leader).map((node) => cluster.pidOf(`node-${node}`)));
    await expect(redis.set("alone", "1")).rejects.toThrow(REFUSAL);
    await expect
      .poll(async () => (await cluster.status()).stdout, PATIENT)
      .toMatch(/^error: table ledger: 4 slots have no majority of voters/m);
    const readMetrics = async () => (await fetch(`http://127.0.0.1:${cluster.httpPort(leader)}/metrics`)).text();
    await expect.poll(readMetrics, PATIENT).toMatch(/^pika_node_consensus_groups_leaderless [1-9]/m);
    thaw();
    await cluster.ready();
    expect(await redis.get("before")).toBe("kept");
    expect(await redis.set("after", "1")).toBe("OK");
    expect(await redis.info("replication")).toMatch(/^consensus_groups:5\r$/m);
  });
});
