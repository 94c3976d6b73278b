/**
 * The benchmark `synchronous` measures the price of the default table. It switches one table of two replicas between its modes,
 * and also compares it with redis-server and Kvrocks, each with a replica. `VOLUME=gp3` gives every server such a volume.
 */

import { closeSync, fdatasyncSync, mkdtempSync, openSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RespClient, type Words } from "../../support/clients/resp-client.ts";
import { Cloud } from "../../support/cloud/cloud.ts";
import { writeAll } from "../../support/cloud/hot-cluster.ts";
import { makeValue } from "../../support/cloud/hot-set.ts";
import { readVolumeVariable, Volume } from "../../support/cloud/volume.ts";
import { type ClusterMember, MANAGER, type Machines, ProcessCluster } from "../../support/processes/process-cluster.ts";
import { waitFor } from "../../support/wait-for.ts";
import { formatJudgement, type Judged } from "../harness/judgement.ts";
import { type BenchmarkRun, runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { pause, REDIS, type ServerCommand, ServerProcess } from "../harness/server-process.ts";
import { formatSpread, spreadOf, spreadOfRatios } from "../harness/statistics.ts";
import { kvrocks } from "./kvrocks.ts";

interface Options {
  readonly rounds: number;
  /** The cases to run. If empty, all run. */
  readonly caseNames: readonly string[];
}

type Mode = "Synchronous" | "Asynchronous";
type Endpoint = Pick<ClusterMember, "host" | "port">;

interface Load extends Pick<BenchmarkRun, "what" | "clients" | "pipeline" | "requests"> {
  readonly name: string;
  readonly keyspace?: number;
  /** The SETs a second that other clients send meanwhile, to other keys. */
  readonly writeRate?: number;
  readonly isForwarded?: boolean;
  readonly floor?: number;
  readonly goal: number;
}

const SET = ["-t", "set"];
const GET = ["-t", "get"];
const ONE: Load = { name: "SET, one client", what: SET, clients: 1, pipeline: 1, requests: 1500, goal: 1 };
const MANY: Load = { name: "SET, 50 clients", what: SET, clients: 50, pipeline: 1, requests: 30_000, goal: 0.6 };
const PIPELINED: Load = { ...MANY, name: "SET, pipeline 16", pipeline: 16, requests: 200_000, goal: 0.85 };
const BESIDE: Load = { ...MANY, name: "GET beside writers", what: GET, requests: 60_000, writeRate: 1000, goal: 0.95 };
const TOGETHER_LOADS: readonly Load[] = [
  ONE,
  { ...MANY, floor: 0.35 },
  { ...PIPELINED, floor: 0.55 },
  { ...BESIDE, floor: 0.85 },
  { ...MANY, name: "SET, 50 clients, forwarded", isForwarded: true },
  { ...PIPELINED, name: "SET, pipeline 16, forwarded", isForwarded: true },
];
const COLD = { keyCount: 300_000, valueBytes: 1900, memoryMib: 320 };
const COLD_LOAD: Load = {
  ...BESIDE,
  name: "cold GET beside 500 SETs a second",
  what: ["GET", "cold:__rand_int__"],
  requests: 12_000,
  keyspace: COLD.keyCount,
  writeRate: 500,
  floor: 0.75,
  goal: 0.9,
};
const WRITERS = 10;

const CASES: Readonly<Record<string, (rounds: number) => Promise<Judged[]>>> = {
  together: (rounds) => withTable({}, (table) => compareTogether(table, rounds)),
  spread: (rounds) => withTable({ isSpread: true }, (table) => table.compare([MANY, PIPELINED], rounds)),
  distant: (rounds) => withTable({ isDistant: true }, (table) => table.compare([ONE, MANY, PIPELINED], rounds)),
  cold: (rounds) => withTable({ memoryMib: COLD.memoryMib }, (table) => compareCold(table, rounds)),
  rivals: (rounds) => withTable({}, (table) => compareRivals(table, rounds)),
};

export async function benchSynchronous({ rounds, caseNames }: Options): Promise<string> {
  const judged: Judged[] = [];
  for (const [name, run] of Object.entries(CASES)) {
    if (caseNames.length > 0 && !caseNames.includes(name)) continue;
    for (const row of await run(rounds)) judged.push({ ...row, what: `${name}: ${row.what}` });
  }
  return formatJudgement(judged);
}

/** Gives each node the volume that `VOLUME` names, and leaves it on loopback. */
class Volumes implements Machines {
  readonly #volumes = new Map<string, Volume>();

  async place(name: string, dataDirectory: string) {
    const kind = readVolumeVariable();
    if (kind !== undefined && name !== MANAGER && !this.#volumes.has(name)) {
      const volume = await Volume.create(kind);
      this.#volumes.set(name, volume);
      volume.linkFrom(dataDirectory);
    }
    return { host: "127.0.0.1", launcher: [] };
  }

  async liftLimits(): Promise<void> {
    await Promise.all(this.#volumes.values().map((volume) => volume.limit("unlimited")));
  }

  async remove(): Promise<void> {
    await Promise.all(this.#volumes.values().map((volume) => volume.remove()));
  }
}

interface Shape {
  readonly isSpread?: boolean;
  /** Whether a round trip between the nodes takes 2 ms. */
  readonly isDistant?: boolean;
  readonly memoryMib?: number;
}

class SwitchedTable {
  readonly cluster: ProcessCluster;
  readonly cloud: Cloud | undefined;
  readonly #shape: Shape;

  constructor(shape: Shape, cloud: Cloud | undefined) {
    this.#shape = shape;
    this.cloud = cloud;
    this.cluster = new ProcessCluster(undefined, { machines: cloud ?? new Volumes() });
  }

  async start(): Promise<void> {
    await this.cluster.startManager();
    for (let count = 0; count < 2; count++) await this.cluster.startNode();
    await this.cluster.putCluster();
    await this.switchTo("Asynchronous");
  }

  async switchTo(replication: Mode): Promise<void> {
    const { cluster } = this;
    const leaders = this.#shape.isSpread ? "Spread" : "Together";
    await cluster.putTable("default", { slots: 64, replicas: 2, leaders, replication });
    await waitFor(async () => (await cluster.ask((client) => client.table("default"))).mode === replication);
    const { epoch } = await cluster.whenReady();
    await waitFor(async () =>
      (await cluster.ask((client) => client.nodes())).every((node) => node.knownEpoch >= epoch),
    );
  }

  /** Runs a load, and returns its rate. The writes are flushed afterwards, so that they do not slow down the next load. */
  async sample(load: Load): Promise<number> {
    const [leader = "", other = ""] = await this.cluster.byLeads();
    const rate = await sample(this.cluster.member(load.isForwarded ? other : leader), load);
    for (const node of this.cluster.nodes) await ask(node, "SAVE");
    return rate;
  }

  /** Returns the rates of each load in both modes. The first round is a warm-up, and is discarded. */
  async measure(loads: readonly Load[], rounds: number): Promise<Record<Mode, number[]>[]> {
    const rates = loads.map((): Record<Mode, number[]> => ({ Synchronous: [], Asynchronous: [] }));
    for (let round = 0; round <= rounds; round++) {
      const modes = ["Asynchronous", "Synchronous"] as const;
      for (const [i, load] of loads.entries()) {
        // The two samples of a ratio are adjacent, because a shared machine's speed drifts within a round.
        for (const mode of (round + i) % 2 === 0 ? modes : modes.toReversed()) {
          await this.switchTo(mode);
          const rate = await this.sample(load);
          process.stderr.write(`${load.name}, ${mode}: ${Math.round(rate)} a second\n`);
          if (round > 0) rates[i]?.[mode].push(rate);
        }
      }
    }
    return rates;
  }

  async compare(loads: readonly Load[], rounds: number): Promise<Judged[]> {
    const rates = await this.measure(loads, rounds);
    return rates.map(({ Synchronous, Asynchronous }, i) => judge(loads[i] as Load, Synchronous, Asynchronous));
  }
}

async function withTable(shape: Shape, run: (table: SwitchedTable) => Promise<Judged[]>): Promise<Judged[]> {
  const { isDistant, memoryMib } = shape;
  const limits = { volume: readVolumeVariable(), memoryMib, link: isDistant ? { delayMs: 1 } : undefined };
  const table = new SwitchedTable(shape, isDistant || memoryMib ? await Cloud.create(limits) : undefined);
  try {
    await table.start();
    return await run(table);
  } finally {
    await table.cluster.remove();
  }
}

async function compareTogether(table: SwitchedTable, rounds: number): Promise<Judged[]> {
  const rates = await table.measure(TOGETHER_LOADS, rounds);
  const syncMs = await timeSync();
  const times = spreadOf(rates[0]?.Synchronous.map((rate) => 1000 / rate / syncMs) ?? []);
  const what = `one client's SET, against an fdatasync of ${syncMs.toFixed(2)} ms`;
  return [
    { what, value: times.median, text: formatSpread(times, 2), floor: 1.8, goal: 1.3, isCost: true },
    ...rates.map((rate, i) => judge(TOGETHER_LOADS[i] as Load, rate.Synchronous, rate.Asynchronous)),
  ];
}

async function compareCold(table: SwitchedTable, rounds: number): Promise<Judged[]> {
  const kind = readVolumeVariable();
  const volumes = kind === undefined ? [] : table.cluster.nodes.flatMap(({ name }) => table.cloud?.volume(name) ?? []);
  function* fill(): Generator<Words> {
    for (let at = 0; at < COLD.keyCount; at++)
      yield ["SET", `cold:${String(at).padStart(12, "0")}`, makeValue(at, COLD.valueBytes)];
  }
  for (const volume of volumes) await volume.limit("unlimited");
  await writeAll(table.cluster.member((await table.cluster.byLeads())[0] ?? ""), fill());
  for (const node of table.cluster.nodes) await ask(node, "SAVE");
  for (const volume of volumes) await volume.dropPageCache().then(() => volume.limit(kind ?? "unlimited"));
  return await table.compare([COLD_LOAD], rounds);
}

/** Compares the default table with each rival at its defaults, and with the faster of the two when they sync every write. */
async function compareRivals(table: SwitchedTable, rounds: number): Promise<Judged[]> {
  const redis = (...extra: string[]): ServerCommand => ({
    ...REDIS,
    args: (...at) => [...REDIS.args(...at), ...extra],
  });
  const rivals: readonly [name: string, make: (primary?: number) => ServerCommand][] = [
    ["redis-server, everysec", (port) => redis(...(port ? ["--replicaof", "127.0.0.1", `${port}`] : []))],
    ["Kvrocks, unsynced", (port) => kvrocks(...(port ? ["--slaveof", `127.0.0.1 ${port}`] : []))],
    [
      "redis-server, always",
      (port) => (port ? redis("--replicaof", "127.0.0.1", `${port}`) : redis("--appendfsync", "always")),
    ],
    [
      "Kvrocks, synced",
      (port) => (port ? kvrocks("--slaveof", `127.0.0.1 ${port}`) : kvrocks("--rocksdb.write_options.sync", "yes")),
    ],
  ];
  const servers: ServerProcess[] = [];
  try {
    const primaries: Endpoint[] = [];
    for (const [, make] of rivals) {
      const primary = await ServerProcess.start(make());
      servers.push(primary, await ServerProcess.start(make(primary.port)));
      primaries.push({ host: "127.0.0.1", port: primary.port });
    }
    for (const primary of primaries)
      await waitFor(async () =>
        /connected_slaves:1\s+slave0:(?!.*state=wait)/.test(String(await ask(primary, "INFO"))),
      );
    await table.switchTo("Synchronous");
    const ours: number[] = [];
    const theirs = rivals.map((): number[] => []);
    await table.sample(MANY);
    for (let round = 0; round < rounds; round++) {
      ours.push(await table.sample(MANY));
      for (const [i, primary] of primaries.entries()) theirs[i]?.push(await sampleForASecond(primary));
    }
    const fastest = ours.map((_, round) => Math.max(...theirs.slice(2).map((rates) => rates[round] ?? 0)));
    return [
      ...rivals.map(([name], i) => judge({ name, goal: 2 }, ours, theirs[i] ?? [])),
      judge({ name: "the faster of the synced two", floor: 1.2, goal: 2 }, ours, fastest),
    ];
  } finally {
    for (const server of servers) await server.remove();
  }
}

/** The rivals' rates differ a hundredfold, so a short run sizes the measured one. */
async function sampleForASecond(server: Endpoint): Promise<number> {
  const requests = Math.ceil(await sample(server, { ...MANY, requests: 500 }));
  return await sample(server, { ...MANY, requests: Math.max(1000, 1.5 * requests) | 0 });
}

async function sample({ host, port }: Endpoint, load: Load): Promise<number> {
  const { writeRate = 0, keyspace = 100_000 } = load;
  let isOver = false;
  const write = async (writer: number) => {
    const client = await RespClient.connect(port, { host });
    const intervalMs = (1000 * WRITERS) / writeRate;
    for (let dueMs = performance.now() + (writer * intervalMs) / WRITERS; !isOver; dueMs += intervalMs) {
      await pause(Math.max(0, dueMs - performance.now()));
      await client.ask("SET", `writer:${writer}`, "x".repeat(100));
    }
    client.close();
  };
  const writers = Array.from({ length: writeRate > 0 ? WRITERS : 0 }, (_, writer) => write(writer));
  const measured = runRedisBenchmark({ ...load, host, port, keyspace, valueBytes: 100 }).finally(() => {
    isOver = true;
  });
  const [{ requestsPerSecond }] = await Promise.all([measured, ...writers]);
  return requestsPerSecond;
}

function judge({ name, floor, goal }: Pick<Load, "name" | "floor" | "goal">, ours: number[], theirs: number[]): Judged {
  const ratio = spreadOfRatios(ours, theirs);
  const [own, other] = [ours, theirs].map((rates) => Math.round(spreadOf(rates).median).toLocaleString("en"));
  const text = `${formatSpread(ratio, 2)}: ${own} against ${other} a second`;
  return { what: name, value: ratio.median, text, goal, ...(floor !== undefined && { floor }) };
}

/** Returns the mean time of a small write and an `fdatasync`, in space that was written before. */
async function timeSync(): Promise<number> {
  const kind = readVolumeVariable();
  const volume = kind && (await Volume.create(kind));
  const directory = mkdtempSync(join(volume?.path ?? tmpdir(), "pika-sync-"));
  const file = openSync(join(directory, "log"), "w");
  const [count, sizeBytes] = [1000, 200];
  try {
    writeSync(file, Buffer.alloc(count * sizeBytes));
    fdatasyncSync(file);
    const fromMs = performance.now();
    for (let at = 0; at < count; at++) {
      writeSync(file, Buffer.alloc(sizeBytes, 1), 0, sizeBytes, at * sizeBytes);
      fdatasyncSync(file);
    }
    return (performance.now() - fromMs) / count;
  } finally {
    closeSync(file);
    rmSync(directory, { recursive: true });
    await volume?.remove();
  }
}

async function ask({ host, port }: Endpoint, ...words: string[]): Promise<unknown> {
  const client = await RespClient.connect(port, { host });
  return await client.ask(...words).finally(() => client.close());
}
