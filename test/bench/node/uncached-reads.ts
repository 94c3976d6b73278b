/**
 * Compares the CPU cost of an uncached GET in this checkout with that in another one.
 * Both nodes get the same load at the same time, so anything that slows the machine slows both.
 *
 *   node test/bench/node/uncached-reads.ts CHECKOUT [rounds] [-- node option …]
 *
 * The node options apply only to this checkout. The floors and goals assume a node with I/O threads, compared with release 0.3.0.
 */

import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { type Judged, printJudgement } from "../harness/judgement.ts";
import { runOwnLoad } from "../harness/own-load.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { pause, pikaNode, ROOT, ServerProcess } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

const KEYS = 200_000;
const VALUE_BYTES = 500;
const FORGET_EVERY_MS = 200;
const LOADS = [
  { name: "page cache", isOnDisk: false, pipeline: 1, requests: 30_000 },
  { name: "page cache, pipeline 16", isOnDisk: false, pipeline: 16, requests: 60_000 },
  { name: "disk", isOnDisk: true, pipeline: 1, requests: 20_000 },
  { name: "disk, pipeline 16", isOnDisk: true, pipeline: 16, requests: 30_000 },
];
type Load = (typeof LOADS)[number];

/** CPU microseconds per command, of the command thread and of the whole process. */
interface Cost {
  readonly threadUs: number;
  readonly processUs: number;
}

const execute = promisify(execFile);

function startNode(root: string, options: readonly string[]): Promise<ServerProcess> {
  const node = pikaNode({ extra: ["--cache-bytes", "8Mi", ...options] });
  const rooted = (arg: string) => (arg === join(ROOT, "bin/pika") ? join(root, "bin/pika") : arg);
  return ServerProcess.start({ ...node, args: (port, directory) => node.args(port, directory).map(rooted) });
}

/** Writes the keys that redis-benchmark will read. Then restarts the node, so that it flushes its memtable to SST files. */
async function fill(server: ServerProcess): Promise<void> {
  let next = 0;
  const key = () => `key:${`${next++ % KEYS}`.padStart(12, "0")}`;
  const makeRequest = () => [["SET", key(), randomBytes(0.75 * VALUE_BYTES).toString("base64")]];
  await runOwnLoad({ port: server.port, makeRequest, requests: KEYS, pipeline: 16, clients: 8 });
  await server.kill("SIGTERM");
  await server.startAgain();
}

/** Keeps the node's SST files out of the page cache until the signal aborts. */
async function keepOnDisk({ directory }: ServerProcess, signal: AbortSignal): Promise<void> {
  const forget = ["dd", "if={}", "iflag=nocache", "count=0", "status=none", ";"];
  while (!signal.aborted) {
    await execute("find", [join(directory, "data/database"), "-name", "*.sst", "-exec", ...forget]);
    await pause(FORGET_EVERY_MS);
  }
}

async function sample(server: ServerProcess, { isOnDisk, pipeline, requests }: Load): Promise<Cost> {
  const { pid, port } = server;
  const threadUs = () => Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8"), 10) / 1000;
  const done = new AbortController();
  const forgetting = isOnDisk ? keepOnDisk(server, done.signal) : undefined;
  const before = { threadUs: threadUs(), processSeconds: server.cpuSeconds() };
  try {
    const shape = { requests, pipeline, clients: 50, keyspace: KEYS, valueBytes: VALUE_BYTES };
    await runRedisBenchmark({ port, what: ["-t", "get"], ...shape });
  } finally {
    done.abort();
    await forgetting;
  }
  return {
    threadUs: (threadUs() - before.threadUs) / requests,
    processUs: (1e6 * (server.cpuSeconds() - before.processSeconds)) / requests,
  };
}

async function compare(theirs: ServerProcess, ours: ServerProcess, load: Load): Promise<Judged[]> {
  const both = () => Promise.all([sample(theirs, load), sample(ours, load)]);
  const pairs: (readonly [Cost, Cost])[] = [];
  await both();
  for (let round = 0; round < Number(rounds); round++) pairs.push(await both());
  const judge = (of: keyof Cost, what: string, limits: Pick<Judged, "floor" | "goal">): Judged => {
    const ratio = spreadOf(pairs.map(([other, own]) => own[of] / other[of]));
    const medianOf = (side: 0 | 1) => spreadOf(pairs.map((pair) => pair[side][of])).median.toFixed(1);
    const text = `${formatSpread(ratio, 2)}: ${medianOf(1)} against ${medianOf(0)} µs`;
    return { what: `${load.name}: ${what}`, value: ratio.median, text, ...limits, isCost: true };
  };
  return [
    judge("threadUs", "command thread", { floor: 0.7, goal: 0.3 }),
    judge("processUs", "process", options.length > 0 ? { floor: 1.5, goal: 1.1 } : { floor: 1.03, goal: 0.85 }),
  ];
}

const args = process.argv.slice(2);
const options = args.includes("--") ? args.splice(args.indexOf("--")).slice(1) : [];
const [other = ROOT, rounds = "5"] = args;
const servers: ServerProcess[] = [];
try {
  servers.push(await startNode(resolve(other), []));
  servers.push(await startNode(ROOT, options));
  await Promise.all(servers.map(fill));
  const rows: Judged[] = [];
  for (const load of LOADS) rows.push(...(await compare(...(servers as [ServerProcess, ServerProcess]), load)));
  printJudgement(rows);
} finally {
  for (const server of servers) await server.remove();
}
