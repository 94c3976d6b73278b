/** Measures how long the nodes stay busy after clients that kept timing out on KEYS have disconnected. */

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { RespClient } from "../../support/clients/resp-client.ts";
import { BenchCluster, type ClusterNode } from "../harness/bench-cluster.ts";
import { formatJudgement, type Judged } from "../harness/judgement.ts";
import { cpuSecondsOf, pause } from "../harness/server-process.ts";

interface Options {
  readonly dataScale: number;
  readonly root: string | undefined;
}

const KEY_COUNT = 143_000;
const BATCH_KEYS = 500;
const CLIENT_COUNT = 30;
const STORM_MS = 10_000;
const TIMEOUT_MS = 500;
const GRACE_SECONDS = 3;
const IDLE_MS = 500;
const IDLE_SHARE = 0.1;
const READ = ["KEYS", "job:*"];

async function fill(client: RespClient, keyCount: number): Promise<void> {
  for (let from = 0; from < keyCount; from += BATCH_KEYS) {
    const pairOf = (_: unknown, i: number) => [`job:${from + i}`, i % 10 === 0 ? randomBytes(8000) : "small"];
    await client.ask("MSET", ...Array.from({ length: BATCH_KEYS }, pairOf).flat());
  }
}

async function secondsOf(run: () => Promise<unknown>): Promise<number> {
  const fromMs = performance.now();
  await run();
  return (performance.now() - fromMs) / 1000;
}

/** Waits until the nodes are idle. Counts the CPU time of all threads, because the thread pool does most of a scan's work. */
async function untilIdle(nodes: readonly ClusterNode[]): Promise<void> {
  for (let isIdle = false; !isIdle;) {
    const before = nodes.map(({ pid }) => cpuSecondsOf(pid));
    await pause(IDLE_MS);
    isIdle = nodes.every(({ pid }, i) => 1000 * (cpuSecondsOf(pid) - (before[i] as number)) < IDLE_SHARE * IDLE_MS);
  }
}

async function storm(nodes: readonly ClusterNode[]): Promise<void> {
  const endMs = performance.now() + STORM_MS;
  const retry = async (_: unknown, i: number): Promise<void> => {
    const { port } = nodes[i % nodes.length] as ClusterNode;
    await pause((i * TIMEOUT_MS) / CLIENT_COUNT);
    while (performance.now() < endMs) {
      const client = new RespClient(port, { timeoutMs: TIMEOUT_MS });
      await client.exchange([READ]).catch(() => undefined);
      client.close();
    }
  };
  await Promise.all(Array.from({ length: CLIENT_COUNT }, retry));
}

export async function benchAbandonedReads({ dataScale, root }: Options): Promise<string> {
  const cluster = new BenchCluster({ nodeCount: 2, slotCount: 64, replicaCount: 1, leaders: "Together", root });
  const keyCount = KEY_COUNT * dataScale;
  const rows: Judged[] = [];
  try {
    await cluster.start();
    const { leader, other } = await cluster.roles();
    const client = await RespClient.connect(leader.port);
    await fill(client, keyCount);
    await untilIdle(cluster.nodes);
    // Wait only for the first bytes of the reply, so that the client's parsing time is not measured.
    const oneSeconds = await secondsOf(() => once(client.send(`${READ.join(" ")}\r\n`).socket, "data"));
    client.close();
    process.stdout.write(`one KEYS takes ${oneSeconds.toFixed(1)} s\n`);
    const places = { "the leader": [leader], "another node": [other], "both nodes": [leader, other] };
    for (const [place, nodes] of Object.entries(places)) {
      await storm(nodes);
      const value = await secondsOf(() => untilIdle(cluster.nodes));
      const limitOf = (count: number): number => Number((GRACE_SECONDS + count * oneSeconds).toFixed(1));
      const what = `seconds until idle, with clients at ${place}`;
      process.stdout.write(`${what}: ${value.toFixed(1)}\n`);
      rows.push({ what, value, text: value.toFixed(1), floor: limitOf(2), goal: limitOf(1), isCost: true });
    }
  } finally {
    await cluster.remove();
  }
  const method = `${CLIENT_COUNT} clients send KEYS over ${keyCount} keys for ${STORM_MS / 1000} s, and reconnect after ${TIMEOUT_MS} ms. A tenth of the values have 8 kB.`;
  return `${method}\n\n${formatJudgement(rows)}`;
}
