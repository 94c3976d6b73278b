/** Tests the monitoring data of a real cluster, as the console, `pika status --table` and redis-cli read it. */

import type { Redis } from "ioredis";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { NodeReply } from "../../node/meta/api/manager-api.ts";
import { Output } from "../../operator/cli/output.ts";
import { runTableStatus } from "../../operator/cli/status/table-status.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { run } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";

const BINARY_KEY = Buffer.from("<b>\x1b[2J\xff\n", "latin1");
const SHOWN_KEY = "<b>\\x1b[2J\\xff\\n";

const cluster = new ProcessCluster();
let redis: Redis;

function connect(node: number, login: object = {}): Redis {
  return cluster.client(`node-${node}`, login);
}

function repeat(client: Redis, count: number, ...command: (string | Buffer)[]): Promise<unknown> {
  const [name, ...args] = command;
  return Promise.all(Array.from({ length: count }, () => client.call(name as string, ...args)));
}

async function redisCli(...args: string[]): Promise<string> {
  const result = await run("redis-cli", ["-h", "127.0.0.1", "-p", `${cluster.nodes[1]?.port}`, ...args]);
  expect(result).toMatchObject({ code: 0, stderr: "" });
  return result.stdout;
}

async function countPolls(): Promise<number> {
  const text = await (await fetch(`${cluster.manager.httpUrl}/metrics`)).text();
  return text.split("\n").filter((line) => line.includes('route="/v1/insight/')).length;
}

beforeAll(async () => {
  await cluster.startManager();
  for (let i = 0; i < 3; i++) await cluster.startNode();
  await cluster.create({ slots: 16, replicas: 2 });
  await cluster.putTable("ledger", { slots: 4, replicas: 3, consistency: "Consistent" });
  await cluster.whenReady(3);
  // Turn the slow log off. On a busy machine, other slow commands would push out the entry that a test looks for.
  for (const { port } of cluster.nodes)
    await run("redis-cli", ["-p", `${port}`, "CONFIG", "SET", "slowlog-log-slower-than", "-1"]);
  redis = connect(0);
  await Promise.all(Array.from({ length: 200 }, (_, i) => redis.set(`key:${i}`, "value")));
  await redis.set("large", "x".repeat(300_000));
  await redis.sadd("members", ...Array.from({ length: 3000 }, (_, i) => `member-number-${i}`));
  await redis.set(BINARY_KEY, "value");
});

afterAll(async () => {
  redis?.disconnect();
  await cluster.remove();
});

test("nodes start polling the manager for live queries only after a client has asked for live statistics", async () => {
  expect(await countPolls()).toBe(0);
  await cluster.ask((client) => client.live());
  await expect.poll(countPolls).toBeGreaterThan(0);
});

test("redis-cli --hotkeys, --bigkeys and --memkeys work, while a plain OBJECT FREQ still returns the LFU error", async () => {
  // Sampling can miss a key, so repeat the load until both hot keys are found.
  await waitFor(async () => {
    await repeat(redis, 1000, "GET", "key:8");
    await repeat(redis, 4000, "GET", "key:7");
    const found = [...(await redisCli("--hotkeys")).matchAll(/hot key found with counter: \d+\s+keyname: "+(.*?)"/g)];
    expect(found.map(([, key]) => key)).toEqual(expect.arrayContaining(["key:7", "key:8"]));
    return true;
  });
  await expect(redis.call("OBJECT", "FREQ", "key:7")).rejects.toThrow("An LFU maxmemory policy is not selected");
  expect(await redisCli("--bigkeys")).toMatch(/Biggest +set found '"members"' has 3000 members/);
  expect(await redisCli("--memkeys")).toMatch(/Biggest string found '"large"' has 3\d{5} bytes/);
});

test("pika status --table shows slots, slow commands, and hot and large keys, with binary bytes escaped", async () => {
  await redis.config("SET", "slowlog-log-slower-than", "0");
  await redis.call("AUTH", "nobody", "a password").catch(() => undefined);
  await redis.get(BINARY_KEY);
  await redis.config("SET", "slowlog-log-slower-than", "-1");
  const text = await waitFor(async () => {
    await repeat(redis, 4000, "GET", BINARY_KEY);
    let shown = "";
    const output = new Output({ isTty: false, columns: 200, write: (part) => (shown += part) });
    await cluster.ask((client) =>
      runTableStatus(client, { table: "default", isJson: false, target: { program: "pika", flags: [] } }, output),
    );
    expect(shown).toMatch(/% +0 +\d+ +node-\d +"<b>\\x1b\[2J\\xff\\n"/);
    expect(shown).toMatch(/of 203 drawn at random\):\n.*\n.* string .*"large"\n.* set .*"members"/);
    expect(shown).toMatch(/node-2 +ready +[4-7] +[4-7] +0 +0/);
    expect(shown).toContain(`get ${SHOWN_KEY}`);
    return shown;
  });
  expect(text).not.toContain("a password");
  expect(text.replaceAll("\n", "")).not.toMatch(/\p{Cc}/u);
  const countKeys = async () => {
    const { keys } = await cluster.ask((client) => client.tableSlots("default"));
    return keys.reduce((sum: number, count) => sum + (count ?? Number.NaN), 0);
  };
  await expect.poll(countKeys).toBe(203);
});

test("live statistics count a consistent table's commands, errors and misses, and sample its keys", async () => {
  const ledger = connect(2, { username: "ledger", password: "any" });
  try {
    await ledger.set("balance", "1");
    await waitFor(async () => {
      await repeat(ledger, 200, "GET", "absent");
      await ledger.lpush("balance", "x").catch(() => undefined);
      const { tables, nodes } = await cluster.ask((client) => client.live());
      const { commandsPerSecond = 0, errorsPerSecond = 0, missesPerSecond = 0, ...rest } = tables[0] ?? {};
      expect(rest).toMatchObject({ name: "ledger", clients: 1, latencyMs: { p99: expect.any(Number) } });
      expect(Math.min(commandsPerSecond, errorsPerSecond, missesPerSecond)).toBeGreaterThan(0);
      expect(nodes[2]?.traffic?.commandsPerSecond).toBe(commandsPerSecond);
      return true;
    });
    await waitFor(async () => {
      await repeat(ledger, 200, "GET", "absent");
      const { hot, large } = await cluster.ask((client) => client.tableKeys("ledger"));
      expect([hot[0]?.key, large.map(({ key }) => key)]).toEqual(["absent", ["balance"]]);
      return true;
    });
  } finally {
    ledger.disconnect();
  }
});

test("a killed node is shown as down, the others still answer, and the time line has the failover", async () => {
  await cluster.whenReady(3);
  const [{ id: lastId = 0 } = {}] = (await cluster.ask((client) => client.events())).events.toSorted(
    (a, b) => b.id - a.id,
  );
  cluster.nodes[2]?.process.signal("SIGKILL");
  await waitFor(async () => {
    const { nodes, missing } = await cluster.ask((client) => client.live());
    expect(nodes[2]?.state).toBe("down");
    expect(missing).toEqual([{ node: "node-2", reason: "down" }]);
    expect(nodes.map(({ traffic }) => traffic !== null)).toEqual([true, true, false]);
    return true;
  });
  await waitFor(async () => {
    const { events } = await cluster.ask((client) => client.events());
    const ofNode = events.filter(({ id, node }) => id > lastId && node === "node-2").toReversed();
    expect(ofNode.map(({ kind }) => kind)).toEqual(["NodeDown", "Failover"]);
    expect(ofNode.flatMap(({ tables }) => tables).toSorted()).toEqual(["default", "ledger"]);
    return true;
  });
});

test("a leader's status counts forwarded commands, and shows it as busy during a blocking command and as down when paused", async () => {
  const findNode = async (has: (node: NodeReply) => unknown) =>
    (await cluster.ask((client) => client.nodes())).find(has);
  const leader = await waitFor(async () => {
    await repeat(redis, 2000, "SCARD", "members");
    const { hot } = await cluster.ask((client) => client.tableKeys("default"));
    return await findNode(({ name }) => hot.some(({ key, node }) => key === "members" && node === name));
  });
  const index = Number(leader.name.at(-1));
  const other = connect(1 - index).on("error", () => {});
  const { process } = cluster.nodes[index] ?? {};
  try {
    await waitFor(async () => {
      await repeat(other, 2000, "SCARD", "members");
      const { executedPerSecond = 0, opsPerSecond = 0 } = (await findNode(({ id }) => id === leader.id))?.load ?? {};
      // `opsPerSecond` counts only the leader's own clients, so it decays while the forwarded commands raise `executedPerSecond`.
      return executedPerSecond > 10 * (10 + opsPerSecond);
    });
    // Block the leader with a union of 300 million members. Inside a transaction, the command cannot be split into steps.
    other
      .multi()
      .sunion(new Array(100_000).fill("members"))
      .exec()
      .catch(() => undefined);
    const { busy } = await waitFor(() => findNode(({ id, busy, isAlive }) => id === leader.id && busy && !isAlive));
    expect(busy).toEqual({ durationMs: expect.any(Number), table: "default", command: "SUNION", within: "EXEC" });
    process?.signal("SIGSTOP");
    await waitFor(async () => (await cluster.ask((client) => client.live())).nodes[index]?.state === "down");
    await expect.poll(async () => (await findNode(({ id }) => id === leader.id))?.busy).toBeUndefined();
  } finally {
    other.disconnect();
    process?.signal("SIGKILL");
  }
});
