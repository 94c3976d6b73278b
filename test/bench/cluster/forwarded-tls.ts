/** Measures the cost of TLS between nodes, by comparing forwarded commands in clusters with and without internal TLS. */

import { RespClient } from "../../support/clients/resp-client.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { type ClusterMember, type MemberOptions, ProcessCluster } from "../../support/processes/process-cluster.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { cpuSecondsOf } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

const REQUESTS: Readonly<Record<number, number>> = { 1: 100_000, 16: 300_000, 100: 500_000 };

/** The size of the loads with 16 KiB values. Each such request writes more bytes than a hundred small ones. */
const LARGE = { requests: 8000, keyspace: 2000 };
interface Load {
  readonly command: string;
  readonly pipeline: number;
  readonly valueBytes: number;
}

const LOADS: readonly Load[] = [
  ...[1, 16, 100].flatMap((pipeline) => ["set", "get"].map((command) => ({ command, pipeline, valueBytes: 100 }))),
  ...["set", "get"].map((command) => ({ command, pipeline: 1, valueBytes: 16_384 })),
];

interface Sample {
  readonly rate: number;
  readonly p99Ms: number;
  readonly cpuPerMillion: number;
}

export async function benchForwardedTls(options: {
  readonly rounds: number;
  readonly isQuick: boolean;
}): Promise<string> {
  const clusters = { plain: new ProcessCluster(), TLS: new ProcessCluster() };
  try {
    const authority = await TestCa.create("bench");
    const identity = (name: string) => authority.identity(name);
    const plain = await start(clusters.plain, async () => undefined);
    const secure = await start(clusters.TLS, identity);
    const lines: string[] = [];
    const loads = LOADS.filter(({ pipeline, valueBytes }) => !options.isQuick || (pipeline < 100 && valueBytes < 1000));
    for (const load of loads) {
      const samples = { plain: [] as Sample[], TLS: [] as Sample[] };
      for (let round = 0; round < options.rounds + 1; round++) {
        const [inPlain, inTls] = [await sample(plain, load), await sample(secure, load)];
        if (round === 0) continue;
        samples.plain.push(inPlain);
        samples.TLS.push(inTls);
      }
      const ratio = (of: (sample: Sample) => number) =>
        formatSpread(spreadOf(samples.TLS.map((one, i) => of(one) / of(samples.plain[i] as Sample))), 2);
      const name = `${load.command.toUpperCase()} P=${load.pipeline}, ${load.valueBytes} B`;
      const ratios = `${ratio((one) => one.cpuPerMillion)} | ${ratio((one) => one.rate)}`;
      lines.push(
        `| ${name} | plain | ${cells(samples.plain)} | 1 | 1 |`,
        `| | TLS | ${cells(samples.TLS)} | ${ratios} |`,
      );
    }
    return [
      "Two clusters of two nodes, one with `--inner-tls-dir`, a table of one slot; the load goes to the node that does not lead it, in turn. 50 connections, 100,000 keys (of 16 KiB: 2,000). CPU is that of both nodes.",
      "",
      "| load | links | thousand/s | p99 ms | CPU s per million | CPU ratio | rate ratio |",
      "|---|---|---|---|---|---|---|",
      ...lines,
    ].join("\n");
  } finally {
    await Promise.all([clusters.plain.remove(), clusters.TLS.remove()]);
  }
}

interface Asked {
  readonly nodes: readonly ClusterMember[];
  /** The node that does not lead the slot, and therefore forwards the commands. */
  readonly other: ClusterMember;
}

type Identity = MemberOptions["tls"];

async function start(cluster: ProcessCluster, identity: (name: string) => Promise<Identity>): Promise<Asked> {
  await cluster.startManager({ tls: await identity("manager") });
  for (const name of ["node-0", "node-1"]) await cluster.startNode({ tls: await identity(name) });
  await cluster.create({ slots: 1, replicas: 1, replication: "Asynchronous" });
  const { nodes } = cluster;
  const client = await RespClient.connect(nodes[0]?.port ?? 0);
  const slots = (await client.ask("CLUSTER", "SLOTS")) as [number, number, [string, number]][];
  client.close();
  const leaderPort = Number(slots[0]?.[2][1]);
  return { nodes, other: nodes.find(({ port }) => port !== leaderPort) as ClusterMember };
}

async function sample({ nodes, other }: Asked, { command, pipeline, valueBytes }: Load): Promise<Sample> {
  const cpu = () => nodes.reduce((sum, { process }) => sum + cpuSecondsOf(process.pid), 0);
  const isLarge = valueBytes > 1000;
  const requests = isLarge ? LARGE.requests : (REQUESTS[pipeline] ?? 100_000);
  const before = cpu();
  const result = await runRedisBenchmark({
    port: other.port,
    what: ["-t", command],
    requests,
    pipeline,
    clients: 50,
    valueBytes,
    keyspace: isLarge ? LARGE.keyspace : 100_000,
  });
  const cpuPerMillion = (1e6 * (cpu() - before)) / requests;
  return { rate: result.requestsPerSecond, p99Ms: result.p99Ms, cpuPerMillion };
}

function cells(samples: readonly Sample[]): string {
  const rate = spreadOf(samples.map((one) => one.rate / 1000));
  const p99 = spreadOf(samples.map((one) => one.p99Ms));
  const cpu = spreadOf(samples.map((one) => one.cpuPerMillion));
  return `${formatSpread(rate, 1)} | ${p99.median.toFixed(2)} | ${formatSpread(cpu, 1)}`;
}
