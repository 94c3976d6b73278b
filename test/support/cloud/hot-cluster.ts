/**
 * Starts clusters that hold a hot set of keys among cold data.
 * Filling a cluster is slow, so its data directories are saved as a "fill", and each test starts on a copy.
 * With `FILLS=directory`, the fills are kept for later runs.
 * A newer program can open a fill that an older `RELEASE` wrote, but not the reverse.
 */

import { hash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "vitest";
import type { ClusterSpec, TableSpec } from "../../../node/meta/api/manager-api.ts";
import { RespClient, type Words } from "../clients/resp-client.ts";
import { parseSamples } from "../metric-samples.ts";
import type { ClusterMember, ProcessCluster } from "../processes/process-cluster.ts";
import type { Endpoint } from "./hot-load.ts";
import { type HotSet, keyOf, makeValue } from "./hot-set.ts";
import { type Scenario, type ScenarioOptions, startInCloud } from "./scenario.ts";
import { runTool } from "./tools.ts";

/** RocksDB stores values of at least this size in blob files. */
const BLOB_BYTES = 2048;
/** The size of cold values. Large values make filling faster, but they must go to the same kind of file as the hot values. */
const COLD_BYTES = { sst: 1900, blob: 15_000 };
const BATCH_BYTES = 2 ** 20;
const OTHER_BYTES = 4000;

export interface Fill {
  readonly hotSet: HotSet;
  /** The total size of the hot and cold data, as a multiple of the node's cache size. */
  readonly dataFactor: number;
  readonly nodeCount: number;
  readonly table: Partial<TableSpec>;
  readonly spec?: Partial<ClusterSpec>;
}

export class SavedFills {
  readonly #directory = process.env.FILLS || mkdtempSync(join(tmpdir(), "pika-fills-"));

  /** Starts a filled cluster with empty caches, on unlimited volumes. */
  async start(fill: Fill, options: ScenarioOptions): Promise<Scenario> {
    const copyOf = join(this.#directory, hash("sha256", JSON.stringify(fill)).slice(0, 16));
    if (!existsSync(copyOf)) await saveFill(fill, copyOf);
    const scenario = await startInCloud({ ...options, nodeCount: fill.nodeCount, volume: "unlimited", copyOf });
    await scenario.cluster.whenReady();
    return scenario;
  }

  remove(): void {
    if (!process.env.FILLS) rmSync(this.#directory, { recursive: true, force: true });
  }
}

async function saveFill(fill: Fill, target: string): Promise<void> {
  const { cluster } = await startInCloud({ nodeCount: fill.nodeCount });
  await cluster.create(fill.table);
  const [leader = ""] = await cluster.byLeads();
  await writeAll(cluster.member(leader), listFillCommands(fill));
  await cluster.putCluster(fill.spec);
  await cluster.whenReady();
  await cluster.end(
    "SIGTERM",
    cluster.nodes.map(({ name }) => name),
  );
  await cluster.end("SIGTERM");
  mkdirSync(`${target}.new`, { recursive: true });
  await runTool([
    "mv",
    ...["metadata", ...cluster.nodes.map(({ name }) => name)].map((name) => cluster.dataOf(name)),
    `${target}.new`,
  ]);
  renameSync(`${target}.new`, target);
}

/** Yields the commands that write a fill. Cold keys are interleaved with hot keys, both in key order and in write order. */
function* listFillCommands({ hotSet, dataFactor }: Fill): Generator<Words> {
  const { cacheMib, valueBytes } = hotSet.options;
  const coldBytes = valueBytes < BLOB_BYTES ? COLD_BYTES.sst : COLD_BYTES.blob;
  const coldPerHotKey = ((dataFactor - 0.5) * cacheMib * 2 ** 20) / coldBytes / hotSet.keyCount;
  for (let index = 0, cold = 0; index < hotSet.keyCount; index++) {
    yield hotSet.fill(index);
    for (; cold < (index + 1) * coldPerHotKey; cold++)
      yield ["SET", `${keyOf(index)}:${cold}`, makeValue(cold, coldBytes)];
  }
}

/** Writes keys outside the hot set while `isDue` returns true. */
export function writeOtherKeys(node: Endpoint, isDue: (writtenBytes: number) => boolean): Promise<void> {
  function* list(): Generator<Words> {
    for (let at = 0; isDue(at * OTHER_BYTES); at++) yield ["SET", `other:${Math.random()}`, makeValue(at, OTHER_BYTES)];
  }
  return writeAll(node, list());
}

/** Sends the commands in batches. Each batch ends with WAIT, so that a follower does not fall behind and need a snapshot. */
export async function writeAll({ host, port }: Endpoint, commands: Iterable<Words>): Promise<void> {
  const client = await RespClient.connect(port, { host });
  let [batch, batchBytes, previous]: [Words[], number, Promise<unknown>] = [[], 0, Promise.resolve()];
  for (const command of commands) {
    batch.push(command);
    for (const word of command) batchBytes += Buffer.isBuffer(word) ? word.length : 0;
    if (batchBytes < BATCH_BYTES) continue;
    await previous;
    [batch, batchBytes, previous] = [[], 0, client.askAll([...batch, ["WAIT", 1, 0]])];
  }
  await Promise.all([previous, client.askAll([...batch, ["WAIT", 1, 0]])]);
  client.close();
}

/** Runs `pika handover`, which must succeed. */
export async function handOver(cluster: ProcessCluster, name: string): Promise<void> {
  const command = cluster.start([["handover", name], cluster.managerFlags]);
  expect(await command.ended(), command.output).toBe(0);
}

/** Sums a metric over the running nodes, grouped by its label `result`. Series without that label are summed under `all`. */
export async function sumMetric(nodes: readonly ClusterMember[], metric: string): Promise<Record<string, number>> {
  const sums: Record<string, number> = {};
  for (const { httpUrl } of nodes.filter(({ process }) => !process.hasEnded)) {
    for (const [series, value] of parseSamples(await (await fetch(`${httpUrl}/metrics`)).text())) {
      if (series.split("{")[0] !== metric) continue;
      const result = /result="(\w+)"/.exec(series)?.[1] ?? "all";
      sums[result] = (sums[result] ?? 0) + value;
    }
  }
  return sums;
}

/** Returns the lines that a node has logged about cache warming. */
export function listWarmingLines({ process }: ClusterMember): string[] {
  return process.output.split("\n").filter((line) => /warm/i.test(line));
}

/** Drops each node's files from the page cache, and limits its volume to the speed of AWS's gp3. */
export async function makeDisksCold({ cluster, cloud }: Scenario): Promise<void> {
  const volumes = cluster.nodes.map(({ name }) => cloud.volume(name));
  await Promise.all(volumes.map((volume) => volume.dropPageCache().then(() => volume.limit("gp3"))));
}
