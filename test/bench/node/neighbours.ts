/** Measures how tables on one node affect each other: a quiet table's latency, and the throughput shares of two busy tables. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import type { Word } from "../../support/clients/resp-client.ts";
import { encodeText, RespClient } from "../../support/clients/resp-client.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { formatJudgement, type Judged } from "../harness/judgement.ts";
import { pause } from "../harness/server-process.ts";
import { percentileOf } from "../harness/statistics.ts";

/** The table being measured. The table `default` is its noisy neighbour. */
const OWN = "own";
const WARM_UP_MS = 700;
const MEASURE_MS = 4_000;
const QUIET_GAP_MS = 5;
/** The timeout after which redis-benchmark is killed, in case its load is never stopped. */
const LOAD_DEADLINE_MS = 30_000;
const SCRIPT_MS = 20;
const SPIN = "local sum = 0 for i = 1, tonumber(ARGV[1]) do sum = sum + i % 7 end return sum";
const ENDLESS_LIBRARY = "#!lua name=endless\nwhile true do end";

/** Starts a load, and returns a function that stops it. */
type Load = (port: number) => () => Promise<void>;

function repeat(command: readonly Word[], shape: { clients: number; pipeline?: number; table?: string }): Load {
  return (port) => {
    const login = shape.table === undefined ? [] : ["--user", shape.table, "-a", "any"];
    const args = ["-h", "127.0.0.1", "-p", port, "-c", shape.clients, "-P", shape.pipeline ?? 1, "-n", 2e7, "-q"];
    const child = spawn("redis-benchmark", [...args, ...login, ...command].map(String), {
      stdio: "ignore",
      timeout: LOAD_DEADLINE_MS,
    });
    const exited = once(child, "exit");
    return async () => {
      if (child.exitCode !== null) throw new Error(`redis-benchmark ${command[0]} ended before its time`);
      child.kill();
      await exited;
    };
  };
}

const stallUploads: Load = (port) => {
  const half = encodeText(["SET", "upload", "v".repeat(2_000_000)]).slice(0, 1_900_000);
  const sockets = Array.from({ length: 40 }, () => connect(port, "127.0.0.1").on("error", () => {}));
  for (const socket of sockets) socket.write(encodeText(["PING"]) + half);
  return async () => {
    for (const socket of sockets) socket.destroy();
  };
};

const loadEndlessLibraries: Load = (port) => {
  const socket = connect(port, "127.0.0.1").on("error", () => {});
  const load = () => socket.write(encodeText(["FUNCTION", "LOAD", ENDLESS_LIBRARY]));
  socket.on("data", load);
  load();
  return async () => void socket.destroy();
};

async function beside<Result>(port: number, loads: readonly Load[], measure: () => Promise<Result>): Promise<Result> {
  const stops = loads.map((load) => load(port));
  try {
    await pause(WARM_UP_MS);
    return await measure();
  } finally {
    await Promise.all(stops.map((stop) => stop()));
  }
}

/**
 * Sends commands at a fixed rate without waiting for replies, and returns their latencies.
 * For a command that is never answered, the latency is the time from sending it until the probe ends.
 */
async function probe(socket: Socket, value = "v"): Promise<number[]> {
  const sentMs: number[] = [];
  const latenciesMs: number[] = [];
  let failure: string | undefined;
  const onData = (chunk: Buffer) => {
    const text = chunk.toString("latin1");
    if (text.includes("-")) failure ??= text;
    for (const _ of text.matchAll(/\n/g)) latenciesMs.push(performance.now() - (sentMs[latenciesMs.length] as number));
  };
  socket.on("data", onData);
  for (const beginMs = performance.now(); sentMs.length < MEASURE_MS / QUIET_GAP_MS;) {
    await pause(Math.max(0, beginMs + sentMs.length * QUIET_GAP_MS - performance.now()));
    sentMs.push(performance.now());
    socket.write(encodeText(sentMs.length % 2 === 0 ? ["SET", "key", value] : ["STRLEN", "key"]));
  }
  for (let i = 0; i < 100 && latenciesMs.length < sentMs.length; i++) await pause(10);
  socket.off("data", onData);
  if (failure !== undefined) throw new Error(`the quiet table got an error: ${failure}`);
  return sentMs.map((ms, i) => latenciesMs[i] ?? performance.now() - ms);
}

async function quietLatencies(port: number, loads: readonly Load[], value?: string): Promise<number[]> {
  const socket = connect({ port, host: "127.0.0.1", noDelay: true });
  try {
    socket.write(encodeText(["SELECT", OWN]));
    await once(socket, "data");
    return await beside(port, loads, () => probe(socket, value));
  } finally {
    socket.destroy();
  }
}

async function judgeQuiet(what: string, latencies: Promise<number[]>): Promise<Judged> {
  const all = await latencies;
  const [p50, value] = [percentileOf(all, 50), percentileOf(all, 99)];
  const text = `${value.toFixed(1)} (p50 ${p50.toFixed(1)})`;
  return { what: `p99 ms of a quiet table ${what}`, value, text, floor: 50, goal: 10, isCost: true };
}

/** Returns the increments per second of the counter `n` in each client's table. */
async function countRates(clients: readonly RespClient[]): Promise<number[]> {
  const read = async (client: RespClient) => ({ count: Number(await client.ask("GET", "n")), ms: performance.now() });
  return await Promise.all(
    clients.map(async (client) => {
      const before = await read(client);
      await pause(MEASURE_MS);
      const after = await read(client);
      return (1000 * (after.count - before.count)) / (after.ms - before.ms);
    }),
  );
}

function judgeShare(what: string, share: number, detail: string): Judged {
  return { what, value: 100 * share, text: `${(100 * share).toFixed(1)} (${detail})`, floor: 35, goal: 45 };
}

/** Returns the number of loop iterations for which the script `SPIN` takes `SCRIPT_MS`. */
async function calibrate(client: RespClient): Promise<number> {
  const rounds = 200_000;
  let fastestMs = Number.POSITIVE_INFINITY;
  for (let i = 0; i < 30; i++) {
    const fromMs = performance.now();
    await client.ask("EVAL", SPIN, 0, rounds);
    fastestMs = Math.min(fastestMs, performance.now() - fromMs);
  }
  return Math.round((rounds * SCRIPT_MS) / fastestMs);
}

async function measureAll(port: number, neighbour: RespClient, own: RespClient): Promise<Judged[]> {
  const scripts = repeat(["EVAL", SPIN, 0, await calibrate(neighbour)], { clients: 8 });
  await neighbour.ask("SET", "large", "v".repeat(1_000_000));
  await neighbour.ask("RPUSH", "list", ...Array.from({ length: 50_000 }, (_, i) => `element-${i}`));
  await own.ask("SELECT", OWN);
  const rows: Judged[] = [];
  for (const [what, loads, value] of [
    ["alone", []],
    ["beside 500 connections with pipelines of 100", [repeat(["INCR", "n"], { clients: 500, pipeline: 100 })]],
    [`beside scripts of ${SCRIPT_MS} ms`, [scripts]],
    ["beside a FUNCTION LOAD that never ends, repeated", [loadEndlessLibraries]],
    ["beside 50 connections that GET 1 MB", [repeat(["GET", "large"], { clients: 50 })]],
    ["beside 20 connections that LRANGE 50,000 elements", [repeat(["LRANGE", "list", 0, -1], { clients: 20 })]],
    ["beside 40 stalled uploads of 2 MB", [stallUploads]],
    ["with values of 100 kB, beside these uploads", [stallUploads], "v".repeat(100_000)],
  ] satisfies [string, Load[], string?][]) {
    rows.push(await judgeQuiet(what, quietLatencies(port, loads, value)));
  }
  const few = repeat(["INCR", "n"], { clients: 4, pipeline: 100, table: OWN });
  const many = repeat(["INCR", "n"], { clients: 200, pipeline: 100 });
  const thousands = (rate: number) => `${(rate / 1000).toFixed(0)}k/s`;
  const [aloneRate = 0] = await beside(port, [few], () => countRates([own]));
  const [fewRate = 0, manyRate = 0] = await beside(port, [few, many], () => countRates([own, neighbour]));
  const [besideRate = 0] = await beside(port, [few, scripts], () => countRates([own]));
  return [
    ...rows,
    judgeShare(
      "smaller % of the commands, of tables with 4 and 200 connections",
      Math.min(fewRate, manyRate) / (fewRate + manyRate),
      `${thousands(fewRate)} and ${thousands(manyRate)}`,
    ),
    judgeShare(
      `% of its rate alone that 4 connections keep beside scripts of ${SCRIPT_MS} ms`,
      besideRate / aloneRate,
      `${thousands(besideRate)} of ${thousands(aloneRate)}`,
    ),
  ];
}

export async function benchNeighbours(ioThreads: number): Promise<string> {
  // BenchCluster creates extra tables from `quotas`, so the table needs a quota. This limit is never reached.
  const quotas = { [OWN]: { maxConnections: 1000 } };
  const shape = { nodeCount: 1, slotCount: 4, replicaCount: 1, memory: "640Mi" };
  const cluster = new BenchCluster({ ...shape, ioThreads, quotas });
  const clients: RespClient[] = [];
  try {
    await cluster.start();
    const port = cluster.nodes[0]?.port ?? 0;
    const [neighbour, own] = [await RespClient.connect(port), await RespClient.connect(port)];
    clients.push(neighbour, own);
    const rows = await measureAll(port, neighbour, own);
    return `One node of 640 MiB with two tables. The quiet one sends 200 commands a second.\n\n${formatJudgement(rows)}`;
  } finally {
    for (const client of clients) client.close();
    await cluster.remove();
  }
}
