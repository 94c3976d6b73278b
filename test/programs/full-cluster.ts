/**
 * Runs the cluster of examples/quickstart.yaml, and fills its caches before each test program.
 * The filler keys are in database 1 of the table `default`, so they compete for the caches but do
 * not affect the programs' results.
 */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { chmodSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { rssAnonBytesOf } from "../bench/harness/server-process.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { MemoryGroup } from "../support/limits/memory-group.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PIKA, ROOT } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";
import type { Entry } from "./programs.ts";

/** The cluster configurations. With `640Mi`, each node runs in a cgroup with the operator's default memory limit. */
export const SETTINGS = ["quickstart", "640Mi"] as const;
export type Setting = (typeof SETTINGS)[number];

const QUICKSTART = join(ROOT, "examples/quickstart.yaml");
const NODE_COUNT = 3;
const LIMIT_BYTES = 640 * 2 ** 20;
const FILLER = randomBytes(1500).toString("hex");
const FILLERS_PER_BATCH = 500;
/** The most filler data to write before giving up. It is several times the amount that fills a new cluster's caches. */
const MAX_FILLER_BYTES = 2 ** 31;
/** Matches log lines for errors and for closed client connections. They fail a run even if the client recovered. */
const HARM = /^.*("level":"(error|fatal)"|"closed client").*$/gm;

interface RunningNode {
  readonly name: string;
  readonly port: number;
  readonly pid: number;
}

export class FullCluster {
  readonly #cluster: LocalClusterProcess;
  readonly #setting: Setting;
  readonly #groups: MemoryGroup[] = [];
  /** The cluster's nodes. After `prepare`, the leader comes first. */
  #nodes: readonly RunningNode[] = [];
  #fillerCount = 0;
  readonly #readLogLengths = new Map<string, number>();

  private constructor(cluster: LocalClusterProcess, setting: Setting) {
    this.#cluster = cluster;
    this.#setting = setting;
  }

  static async create(setting: Setting): Promise<FullCluster> {
    return new FullCluster(await LocalClusterProcess.create("demo", NODE_COUNT), setting);
  }

  async start(): Promise<void> {
    const cluster = this.#cluster;
    const { code, stderr } = await cluster.up(this.#setting === "quickstart" ? QUICKSTART : this.#limitMemory());
    if (code !== 0) throw new Error(`pika up failed: ${stderr}`);
    await cluster.ready();
    this.#nodes = Array.from({ length: NODE_COUNT }, (_, index) => {
      const name = `node-${index}`;
      const pid = cluster.pidOf(name) as number;
      assert(this.#groups[index]?.has(pid) ?? true, `${name} is outside its control group`);
      return { name, pid, port: cluster.clientPort(index) };
    });
  }

  /** Creates a cgroup for each node, and arranges for the nodes to start in them. Returns the path of the manifest to use. */
  #limitMemory(): string {
    for (let index = 0; index < NODE_COUNT; index++) {
      const group = new MemoryGroup(LIMIT_BYTES);
      this.#groups.push(group);
      group.forbidSwap();
    }
    const groups = `NODE_GROUPS='${this.#groups.map(({ path }) => path).join(":")}'`;
    const preload = `NODE_OPTIONS='--import=${import.meta.resolve("./enter-group.ts")}'`;
    this.#cluster.program = this.#cluster.write("pika", `#!/bin/sh\n${groups} ${preload} exec '${PIKA}' "$@"\n`);
    chmodSync(this.#cluster.program, 0o755);
    // Set `memoryBytes` explicitly, because `pika up` would otherwise give each node a share of the machine's memory.
    const quickstart = readFileSync(QUICKSTART, "utf8");
    const manifest = quickstart.replace(/^ {2}nodes:\n/m, `$&    config: { memoryBytes: ${LIMIT_BYTES} }\n`);
    assert.notEqual(manifest, quickstart);
    return this.#cluster.write("limited.yaml", manifest);
  }

  get nodes(): readonly RunningNode[] {
    return this.#nodes;
  }

  get leader(): RunningNode {
    return this.#nodes[0] as RunningNode;
  }

  portOf(entry: Entry): number {
    return (this.#nodes[entry === "leader" ? 0 : 1] as RunningNode).port;
  }

  /** Empties database 0, and writes filler keys until the leader and at least one other node are evicting from their caches. */
  async prepare(): Promise<void> {
    const leaderPort = await waitFor(() => this.#askLeaderPort(), { what: "one leader of all slots" });
    const client = await RespClient.connect(leaderPort);
    try {
      await client.askAll([["FLUSHDB"], ["SELECT", 1]]);
      await this.#fill(client, leaderPort);
    } finally {
      client.close();
    }
  }

  async #fill(client: RespClient, leaderPort: number): Promise<void> {
    const readEvictions = () => Promise.all(this.#nodes.map(({ port }) => readInfo(port, "cache_evictions")));
    const before = await readEvictions();
    for (let bytes = 0; bytes < MAX_FILLER_BYTES; bytes += FILLERS_PER_BATCH * FILLER.length) {
      const sets = Array.from({ length: FILLERS_PER_BATCH }, () => ["SET", `filler:${this.#fillerCount++}`, FILLER]);
      await client.askAll(sets);
      const after = await readEvictions();
      const full = this.#nodes.filter((_, index) => (after[index] as number) > (before[index] as number));
      const leader = full.find(({ port }) => port === leaderPort);
      if (leader === undefined || full.length < 2) continue;
      this.#nodes = [...new Set([leader, ...full, ...this.#nodes])];
      return;
    }
    throw new Error(`the caches are not full after ${MAX_FILLER_BYTES} bytes of SETs`);
  }

  async #askLeaderPort(): Promise<number | undefined> {
    const ranges = (await ask(this.leader.port, "PKCLUSTER", "SLOTS")) as [number, number, [string, number]][];
    const [port, ...others] = new Set(ranges.map(([, , [, port]]) => port));
    return others.length === 0 ? port : undefined;
  }

  /** Returns the highest RssAnon of any node, or 0 if a node has exited. */
  largestBytes(): number {
    try {
      return Math.max(...this.#nodes.map(({ pid }) => rssAnonBytesOf(pid))) || 0;
    } catch {
      return 0;
    }
  }

  /** Lists the nodes that were OOM-killed or restarted since `start`. If there are any, the cluster must be replaced. */
  findLosses(): string[] {
    const killed = this.#groups.flatMap(({ oomKillCount }, index) =>
      oomKillCount === 0 ? [] : [`the kernel killed node-${index} at its memory limit`],
    );
    const restarted = this.#nodes.filter(({ name, pid }) => this.#cluster.pidOf(name) !== pid);
    return [...killed, ...restarted.map(({ name }) => `${name} has ended or was restarted`)];
  }

  /** Lists the errors and closed clients that the nodes logged since the last call, and any leader change since `prepare`. */
  async findHarm(): Promise<string[]> {
    const logged = this.#nodes.flatMap(({ name }) => {
      const log = this.#cluster.log(name);
      const lines = log.slice(this.#readLogLengths.get(name)).match(HARM) ?? [];
      this.#readLogLengths.set(name, log.length);
      return lines.slice(0, 3).map((line) => `${name} logged ${line}`);
    });
    const leaderPort = await this.#askLeaderPort().catch(() => undefined);
    return leaderPort === this.leader.port ? logged : [...logged, `${this.leader.name} no longer leads`];
  }

  async remove(): Promise<void> {
    await this.#cluster.remove();
    for (const group of this.#groups.splice(0)) await waitFor(() => group.remove() ?? true, { what: "an empty group" });
  }
}

async function ask(port: number, ...command: readonly string[]): Promise<unknown> {
  const client = await RespClient.connect(port);
  return await client.ask(...command).finally(() => client.close());
}

async function readInfo(port: number, field: string): Promise<number> {
  const value = new RegExp(`^${field}:(\\d+)`, "m").exec(`${await ask(port, "INFO", "stats")}`)?.[1];
  assert(value !== undefined, `INFO has no ${field}`);
  return Number(value);
}
