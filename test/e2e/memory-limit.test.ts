/** Tests a node in a 200 MiB container, started as the image starts it. No client traffic may get it OOM-killed. */

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { afterEach, beforeEach, expect, test } from "vitest";
import { PROGRAM_LAYOUT } from "../kube/images/layout.ts";
import { readInfoNumber, sendLoad } from "../support/clients/common-calls.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { canLimitMemory, MemoryGroup } from "../support/limits/memory-group.ts";
import { type ClusterMember, ProcessCluster } from "../support/processes/process-cluster.ts";
import { BUILT_START } from "../support/runner/built-program.ts";
import { waitFor } from "../support/wait-for.ts";

const MIB = 1024 * 1024;
const isRunnable = canLimitMemory();

let group: MemoryGroup;
let cluster: ProcessCluster;
let node: ClusterMember;
beforeEach(async () => {
  if (!isRunnable) return;
  group = new MemoryGroup(200 * MIB);
  const program = [process.execPath, ...PROGRAM_LAYOUT.entrypoint.slice(1, -1), BUILT_START] as const;
  const environment = Object.fromEntries(PROGRAM_LAYOUT.environment.map((line) => line.split("=")));
  cluster = new ProcessCluster();
  node = await cluster.startAlone({ setup: group.entrance, program, environment });
});
afterEach(async () => {
  await cluster?.remove();
  group?.remove();
});

test.runIf(isRunnable)(
  "a node with default options stays within its memory limit while 4 kB SETs write nine times its cache size",
  async () => {
    const client = await RespClient.connect(node.port);
    expect(await readInfoNumber(client, "cache_bytes")).toBe(13 * MIB);
    const value = "v".repeat(4096);
    await sendLoad(client, 30_000, (i) => ["SET", `k${i}`, value]);
    expect(await client.ask("GET", "k1")).toHaveLength(4096);
    expect(node.process.hasEnded).toBe(false);
    client.close();
  },
);

test.runIf(isRunnable)(
  "a node stays within its memory limit under SETs of 7 MB, each half the size of its cache",
  async () => {
    const startedWith = (part: string) => readFileSync(`/proc/${node.process.pid}/${part}`, "utf8").split("\0");
    expect(startedWith("cmdline")).toContain("--max-semi-space-size=4");
    expect(startedWith("environ")).toContain("MALLOC_MMAP_THRESHOLD_=32768");
    const client = await RespClient.connect(node.port, { protocol: 2 });
    const value = randomBytes(3_500_000).toString("hex");
    for (let i = 0; i < 20; i++) expect(await client.call(["SET", `k${i}`, value])).toBe("OK");
    expect(await client.call(["GETRANGE", "k1", "-9", "-1"])).toBe(value.slice(-9));
    client.close();
  },
);

test.runIf(isRunnable)("a small command whose reply would exceed the node's memory gets an error instead", async () => {
  const client = await RespClient.connect(node.port, { protocol: 2 });
  const value = "v".repeat(10_000);
  await client.askAll([
    ["SADD", "s", value],
    ["HSET", "h", value, value],
    ["SET", "k", value],
  ]);
  const many = Array.from({ length: 10_000 }, () => "k");
  for (const command of [
    ["SRANDMEMBER", "s", "-1048576"],
    ["HRANDFIELD", "h", "-1048576", "WITHVALUES"],
    ["MGET", ...many],
  ]) {
    expect(String(await client.exchange([command]))).toMatch(/^-ERR the reply is too large for this node's memory/);
  }
  const gets = Array.from({ length: 10_000 }, () => ["GET", "k"]);
  const replies = await client.exchange([
    ["MULTI"],
    ["SET", "{k}other", "1"],
    ...gets,
    ["EXEC"],
    ["EXISTS", "{k}other"],
  ]);
  expect(String(replies.at(-2))).toMatch(/^-EXECABORT .* the reply is too large/);
  expect(String(replies.at(-1))).toBe(":0\r\n");
  expect(await client.call(["STRLEN", "k"])).toBe(10_000);
  client.close();
});

test.runIf(isRunnable)(
  "a memory-limited node keeps serving while many clients read no replies or send incomplete commands",
  async () => {
    const own = await RespClient.connect(node.port, { protocol: 2 });
    await own.call(["SET", "k", "v".repeat(100_000)]);
    const open = () => connect({ host: "127.0.0.1", port: node.port }).on("error", () => {});
    const greedy = Array.from({ length: 150 }, () => open().pause());
    const halves = Array.from({ length: 300 }, () => open().resume());
    // A node that is busy with the first clients is slow to accept the others.
    await waitFor(async () => (await readInfoNumber(own, "connected_clients")) === 451);
    for (const socket of halves) socket.write(`*3\r\n$3\r\nSET\r\n$1\r\nh\r\n$100000\r\n${"h".repeat(60_000)}`);
    for (const socket of greedy) socket.write("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n".repeat(500));
    // The kernel's socket buffers absorb the first megabytes of each client's replies.
    // The node buffers output only once those are full.
    let last = { hits: 0, uptime: 0 };
    const hasStalled = async () => {
      const [hits, uptime] = [
        await readInfoNumber(own, "keyspace_hits"),
        await readInfoNumber(own, "uptime_in_seconds"),
      ];
      if (hits !== last.hits) last = { hits, uptime };
      return hits >= greedy.length && uptime >= last.uptime + 2;
    };
    await waitFor(hasStalled, { timeoutMs: 150_000, what: "the replies to stall" });
    for (let i = 0; i < 20; i++) expect(await own.call(["PING"])).toBe("PONG");
    expect([...greedy, ...halves].filter(({ destroyed }) => destroyed)).toEqual([]);
    expect(node.process.hasEnded).toBe(false);
    for (const socket of [...greedy, ...halves]) socket.destroy();
    await waitFor(async () => (await own.call(["STRLEN", "k"])) === 100_000);
    own.close();
  },
);
