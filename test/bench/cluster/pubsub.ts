/** PUBLISH to 100 subscribers on three nodes, against one redis-server. */

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { type Judged, printJudgement } from "../harness/judgement.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { encodeCommand } from "../harness/resp-client.ts";
import { cpuSecondsOf, findFreePorts, REDIS, ServerProcess } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

const SUBSCRIBERS = 100;
const PUBLISHERS = 50;
const MESSAGE = "x".repeat(100);
const DELIVERY_BYTES = encodeCommand(["message", "news", MESSAGE]).length;
/** Messages a round by the depth of the pipeline. */
const MESSAGES = [
  [1, 40_000],
  [16, 160_000],
] as const;

interface Server {
  readonly name: string;
  /** Subscribers take these in turn. Messages are published at the first. */
  readonly ports: readonly number[];
  readonly cpuSeconds: () => number;
}

interface Sample {
  readonly rate: number;
  readonly cpuPerMillion: number;
}

export async function benchPubSub(options: { readonly rounds: number; readonly isQuick: boolean }): Promise<string> {
  const redis = await ServerProcess.start(REDIS);
  const cluster = new BenchCluster({ nodeCount: 3, slotCount: 64, replicaCount: 2, leaders: "Together" });
  try {
    await cluster.start(await findFreePorts(50));
    const theirs = { name: redis.name, ports: [redis.port], cpuSeconds: () => redis.cpuSeconds() };
    const cpuSeconds = () => cluster.nodes.reduce((sum, { pid }) => sum + cpuSecondsOf(pid), 0);
    const ours = { name: "pika", ports: cluster.nodes.map(({ port }) => port), cpuSeconds };
    const lines: string[] = [];
    const judged: Judged[] = [];
    for (const [pipeline, count] of MESSAGES) {
      const load = { pipeline, count: options.isQuick ? count / 20 : count };
      const all: (readonly [Sample, Sample])[] = [];
      for (let round = 0; round <= options.rounds; round++)
        all.push([await sample(theirs, load), await sample(ours, load)]);
      // The first round is spent compiling.
      const rounds = all.slice(1);
      const ratio = spreadOf(rounds.map(([its, own]) => own.rate / its.rate));
      lines.push(
        `| PUBLISH P=${pipeline} | ${theirs.name} | ${cells(rounds.map(([its]) => its))} | 1 |`,
        `| | ${ours.name} | ${cells(rounds.map(([, own]) => own))} | ${formatSpread(ratio, 2)} |`,
      );
      const what = `PUBLISH P=${pipeline}: rate against redis-server`;
      judged.push({ what, value: ratio.median, text: ratio.median.toFixed(2), floor: 0.5, goal: 0.9 });
    }
    printJudgement(judged);
    return [
      `Three nodes by \`pika up\`. ${PUBLISHERS} connections publish 100 B at one node, and ${SUBSCRIBERS} subscribers of the channel are spread over all three.`,
      "A round ends when every subscriber has every message. CPU is that of all nodes.",
      "",
      "| load | server | thousand messages/s | CPU s per million messages | rate ratio |",
      "|---|---|---|---|---|",
      ...lines,
    ].join("\n");
  } finally {
    await redis.remove();
    await cluster.remove();
  }
}

function cells(samples: readonly Sample[]): string {
  const rate = spreadOf(samples.map((one) => one.rate / 1000));
  return `${formatSpread(rate, 1)} | ${formatSpread(spreadOf(samples.map((one) => one.cpuPerMillion)), 1)}`;
}

async function sample(server: Server, load: { readonly pipeline: number; readonly count: number }): Promise<Sample> {
  const { ports } = server;
  const { pipeline, count } = load;
  const chunk = Buffer.allocUnsafe(256 * 1024);
  const listeners = Array.from({ length: SUBSCRIBERS }, (_, i) =>
    listen(ports[i % ports.length] as number, count, chunk),
  );
  try {
    await Promise.all(listeners.map(({ subscribed }) => subscribed));
    const cpuBefore = server.cpuSeconds();
    const run = { port: ports[0] as number, what: ["publish", "news", MESSAGE], requests: count, pipeline };
    const [times] = await Promise.all([
      Promise.all(listeners.map(({ heard }) => heard)),
      runRedisBenchmark({ ...run, clients: PUBLISHERS, keyspace: 1, valueBytes: MESSAGE.length }),
    ]);
    const tookMs = Math.max(...times.map(({ lastMs }) => lastMs)) - Math.min(...times.map(({ firstMs }) => firstMs));
    return { rate: (1000 * count) / tookMs, cpuPerMillion: (1e6 * (server.cpuSeconds() - cpuBefore)) / count };
  } finally {
    const open = listeners.map(({ socket }) => socket).filter(({ closed }) => !closed);
    await Promise.all(open.map((socket) => once(socket.destroy(), "close")));
  }
}

/** A subscriber that only counts bytes, so that this process costs little. */
function listen(port: number, count: number, buffer: Buffer) {
  const subscribed = Promise.withResolvers<void>();
  const heard = Promise.withResolvers<{ readonly firstMs: number; readonly lastMs: number }>();
  let leftBytes: number | undefined;
  let firstMs = 0;
  const callback = (sizeBytes: number): boolean => {
    if (leftBytes === undefined) {
      leftBytes = count * DELIVERY_BYTES;
      subscribed.resolve();
      return true;
    }
    firstMs ||= performance.now();
    leftBytes -= sizeBytes;
    if (leftBytes <= 0) heard.resolve({ firstMs, lastMs: performance.now() });
    return true;
  };
  const socket: Socket = connect({ host: "127.0.0.1", port, onread: { buffer, callback } });
  socket.on("error", subscribed.reject).on("close", () => heard.reject(new Error("a subscriber was closed")));
  socket.write(encodeCommand(["SUBSCRIBE", "news"]));
  return { socket, subscribed: subscribed.promise, heard: heard.promise };
}
