/**
 * Usage: `node test/swarm/ordered-keys.ts [--minutes 5]`. Compares tables with ordered keys against a model, on four real nodes
 * with RocksDB. Meanwhile the test kills and drains nodes, forces failovers, and switches ordered indexes on and off.
 * TEST_SEED repeats the tables and the faults of an earlier run, but not their timing.
 */

import { randomInt } from "node:crypto";
import { parseArgs } from "node:util";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { Prng } from "../../node/base/prng.ts";
import type { Decoded } from "../support/clients/reply-decoder.ts";
import { RespClient, WrongReply } from "../support/clients/resp-client.ts";
import { chooseSplitKeys } from "../support/ordered-model/keys.ts";
import { ModelClient } from "../support/ordered-model/model-client.ts";
import type { Commands, Testbed, World } from "../support/ordered-model/testbed.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { seedOr } from "../support/random-budget.ts";
import { waitFor } from "../support/wait-for.ts";

const NODES = [0, 1, 2, 3];
const CALM_REQUESTS = 150;
const PATIENCE_MS = 120_000;
const clock = new SystemClock({ keepsAlive: true });
const epochMs = clock.wallMs();
const counts = new Map<string, number>();
const say = (line: string) => process.stdout.write(`${line}\n`);

function createWorld(seed: number): World {
  const random = new Prng(seed);
  return {
    random,
    get nowMs() {
      return clock.wallMs() - epochMs;
    },
    pick: <T>(list: readonly T[]) => list[random.nextBelow(list.length)] as T,
    count: (what) => void counts.set(what, (counts.get(what) ?? 0) + 1),
    note() {},
  };
}

/** Sends a pipeline on a new connection. Returns the last reply, or undefined if the connection breaks. */
async function exchange(port: number, commands: Commands): Promise<Decoded | undefined> {
  const client = new RespClient(port, { protocol: 2 });
  const replies = await client.pipeline(...commands).catch((error: unknown) => {
    if (error instanceof WrongReply) throw error;
  });
  // Close with a TCP reset, which leaves no socket in TIME_WAIT, so that the local ports do not run out.
  if (client.isOpen) client.socket.resetAndDestroy();
  return replies?.at(-1);
}

class Table implements Testbed {
  readonly epochMs = epochMs;
  readonly name: string;
  readonly world: World;
  readonly shape: Testbed["shape"];
  readonly client: ModelClient;
  isOrdered: boolean;
  readonly #isConsistent: boolean;

  /**
   * @param number 0 to 3. Bit 0 chooses Hash or Range, and bit 1 chooses Spread or Together. Each distribution gets one
   * consistent and one asynchronous table.
   */
  constructor(number: number, seed: number) {
    this.name = `t${number}`;
    this.world = createWorld(seed + number);
    const splitKeys = number & 1 ? chooseSplitKeys(this.world) : undefined;
    this.shape = {
      slots: splitKeys ? splitKeys.length + 1 : 8,
      leaders: number & 2 ? "Together" : "Spread",
      splitKeys,
    };
    this.#isConsistent = (number + (number >> 1) + seed) % 2 === 0;
    this.isOrdered = number > 0;
    this.client = new ModelClient(this);
  }

  get spec(): object {
    const { slots, leaders, splitKeys } = this.shape;
    return {
      clusterRef: { name: "c" },
      replicas: 3,
      leaders,
      ...(this.#isConsistent ? { consistency: "Consistent" } : { minInSyncReplicas: 1 }),
      ...(splitKeys ? { distribution: "Range", splitKeys } : { slots, orderedKeys: this.isOrdered }),
    };
  }

  async settle(): Promise<void> {
    await fault;
    const isSettled = async () => {
      const { isReady } = await cluster.ask();
      const manager = cluster.connect();
      const index = (await manager.table(this.name).finally(() => manager.close()))?.orderedKeys;
      const sizes = await Promise.all(NODES.map((node) => this.#send(node, [["DBSIZE"]])));
      return isReady && (index?.isReady ?? false) === this.isOrdered && sizes.every(Number.isInteger);
    };
    await waitFor(isSettled, { timeoutMs: PATIENCE_MS, what: `the table ${this.name} to settle` });
  }

  async request(commands: Commands): ReturnType<Testbed["request"]> {
    for (;;) {
      const node = this.world.pick(NODES);
      // Skip the node that is down, because a failed write to it would only end the episode early.
      if (node === downNode) continue;
      return { node: `node ${node}, table ${this.name}`, reply: await this.#send(node, commands) };
    }
  }

  async readTerms(): Promise<string> {
    const { reply } = await this.request([["PIKA", "LOGS"]]);
    if (!Array.isArray(reply)) throw new Error(`wrong reply: ${JSON.stringify(reply)} for PIKA LOGS`);
    return (reply as number[][])
      .map(([slot, term]) => `${slot}/${term}`)
      .sort()
      .join(" ");
  }

  sendAside(commands: Commands): void {
    void this.#send(this.world.pick(NODES), commands);
  }

  #send(node: number, commands: Commands): Promise<Decoded | undefined> {
    return exchange(cluster.clientPort(node), [["AUTH", this.name, "any"], ...commands]);
  }
}

function writeManifest(): string {
  const nodes = { replicas: NODES.length, config: { cacheBytes: "16Mi" } };
  const specs = Object.fromEntries(tables.map(({ name, spec }) => [name, spec]));
  return cluster.write("cluster.yaml", cluster.manifestOf({ nodes }, specs));
}

/**
 * Runs a `pika` command and retries until it succeeds. The managers refuse some requests while the previous one is in progress.
 */
async function order(...args: string[]): Promise<void> {
  const run = async () => {
    const { code, stderr } = await cluster.pika(...args);
    if (code !== 0) throw new Error(stderr);
    return true;
  };
  await waitFor(run, { timeoutMs: PATIENCE_MS, what: `pika ${args.join(" ")}` });
}

async function kill(node: number): Promise<void> {
  const killed = cluster.kill(`node-${node}`);
  downNode = node;
  await killed;
  const isUp = async () => (await exchange(cluster.clientPort(node), [["PING"]])) !== undefined;
  await waitFor(isUp, { timeoutMs: PATIENCE_MS, what: `node ${node} to answer` });
  downNode = undefined;
}

const nameOf = (node: number) => cluster.record.nodes[node]?.name ?? "";

const FAULTS: Readonly<Record<string, (node: number) => Promise<void>>> = {
  kill,
  failover: (node) => order("failover", `${world.pick(tables).name}/${node % 2}`),
  drain: async (node) => {
    await order("drain", nameOf(node), "--wait");
    await order("drain", nameOf(node), "--cancel");
    await order("rebalance", "--wait");
  },
  switchAndKill: async (node) => {
    for (const table of tables.filter(({ shape }) => shape.splitKeys === undefined)) {
      table.client.expectFaults({ changesSpec: true });
      table.isOrdered = !table.isOrdered;
    }
    await order("apply", "-f", writeManifest());
    await kill(node);
  },
};

async function runEpisode(): Promise<void> {
  const each = (work: (client: ModelClient) => Promise<void>) => Promise.all(tables.map(({ client }) => work(client)));
  await each(async (client) => {
    await client.settle();
    for (let count = 0; count < CALM_REQUESTS; count++) await client.act();
  });
  const [name, inflict] = world.pick(Object.entries(FAULTS));
  const node = world.pick(NODES);
  say(`${Math.round(world.nowMs / 1000)} s: ${name}, node ${node}`);
  world.count(`fault ${name}`);
  for (const { client } of tables) client.expectFaults();
  let isOver = false;
  fault = delay(clock, world.random.nextBelow(200))
    .then(() => inflict(node))
    .finally(() => {
      isOver = true;
    });
  const work = each(async (client) => {
    while (!isOver) await client.act().then(() => delay(clock, 10));
  });
  await Promise.all([fault, work]);
  await each((client) => client.settle().then(() => client.checkAll()));
}

const { values } = parseArgs({ options: { minutes: { type: "string", default: "5" } } });
if (!/^\d+(\.\d+)?$/.test(values.minutes)) throw new Error(`--minutes is ${values.minutes}, and must be a number`);
const seed = seedOr(randomInt(2 ** 31));
const world = createWorld(~seed);
const tables = [0, 1, 2, 3].map((number) => new Table(number, seed));
const cluster = await LocalClusterProcess.create("c", NODES.length);
let fault = Promise.resolve();
let downNode: number | undefined;

/** Stops the cluster, prints the reason and exits. Exiting also ends the clients that are still running. */
async function fail(reason: string): Promise<never> {
  await cluster.down();
  process.stderr.write(`${reason}\nthe data and logs are kept in ${cluster.dataDir}\n`);
  process.exit(1);
}

say(`TEST_SEED=${seed}`);
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => fail(`stopped by ${signal}`));
const untilMs = world.nowMs + 60_000 * Number(values.minutes);
// This deadline timer also keeps the process alive while all clients are waiting.
const limit = clock.after(untilMs + 5 * PATIENCE_MS, () => fail("late: the last episode does not end"));
try {
  const { code, stderr } = await cluster.up(writeManifest());
  if (code !== 0) throw new Error(stderr);
  do await runEpisode();
  while (world.nowMs < untilMs);
  for (const { name } of tables) await order("verify", name);
} catch (error) {
  await fail(String((error as Error).stack));
}
limit.cancel();
await cluster.remove();
const reached = [...counts].map(([what, count]) => `${what}: ${count}`);
say(`no difference from the model; ${reached.sort().join(", ")}`);
