/** Tests converting a local cluster to another storage engine, with scripted node processes in virtual time. */

import { expect, test } from "vitest";
import type { NodeLoad } from "../../../../node/meta/api/manager-api.ts";
import type { StorageEngine } from "../../../../node/meta/storage-engine.ts";
import type { Progress } from "../../../../operator/cli/local/apply-deadlines.ts";
import { LocalCluster } from "../../../../operator/cli/local/local-cluster.ts";
import type { LocalPlan } from "../../../../operator/cli/local/plan.ts";
import { type ChildProcess, type ProcessSpec, Supervisor } from "../../../../operator/cli/local/supervisor.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { leads, memberReply } from "../../../support/operator/cluster-observations.ts";
import { PREPARED } from "../../manager/restarts/prepared.ts";

const CONVERSION_MS = 20 * 60_000;

interface ScriptedNode {
  engine: string;
  requested?: string | undefined;
  readyMs: number;
  crash?: () => void;
}

/** A fake cluster of two LevelDB nodes. Each node takes twenty minutes to convert its database. */
class ScriptedCluster {
  readonly clock = new VirtualClock();
  readonly nodes: ScriptedNode[] = [0, 1].map(() => ({ engine: "LevelDB", readyMs: 0 }));
  /** One entry for each node start, such as `node-0 rocksdb`. A `!` means that the other node was converting at the time. */
  readonly starts: string[] = [];
  readonly progress: Progress[] = [];
  featureLevel = 3;
  readonly #cluster = new LocalCluster({
    supervisor: new Supervisor({
      launch: (spec) => this.#launch(spec),
      clock: this.clock,
      random: () => 0,
      events: { onStart: () => {}, onExit: () => {} },
    }),
    clock: this.clock,
    hashPassword: (password) => password,
    removeData: () => expect.unreachable(),
    specify: ({ nodes }) => nodes.map(({ index }) => ({ name: `node-${index}`, group: 1, args: [] })),
    askConverting: async ({ index }) => !this.#isReady(index),
    askReadiness: async ({ index }) => (this.#isReady(index) ? undefined : "waiting for its database (40 %)"),
    manager: {
      cluster: async () => ({ generation: 0 }),
      putCluster: async () => {},
      tables: async () => [],
      putTable: async () => {},
      moves: async () => ({ count: 0 }),
      drain: () => expect.unreachable(),
      retire: () => expect.unreachable(),
      prepareRestart: async () => PREPARED,
      restartBatch: () => expect.unreachable(),
      restartSafety: async () => ({ isSafe: true, blockers: [], blockerCount: 0 }),
      nodes: async () =>
        this.nodes.map(({ engine, requested }, i) =>
          memberReply(`demo-nodes-${i}`, { load: { storage: { engine, requested } } as NodeLoad }),
        ),
      status: async () => {
        const ready = [0, 1].filter((i) => this.#isReady(i)).length;
        const nodes = { desired: 2, registered: 2, alive: ready, ready };
        return leads(2, { featureLevel: this.featureLevel, nodes, isReady: ready === 2 }).status;
      },
    },
  });

  #isReady(index: number): boolean {
    return this.clock.monotonicMs() >= (this.nodes[index]?.readyMs ?? 0);
  }

  #launch({ name, args: [, flag = "auto"] }: ProcessSpec): ChildProcess {
    const index = Number(name.at(-1));
    const node = this.nodes[index] ?? expect.unreachable();
    this.starts.push(`${name} ${flag}${this.#isReady(1 - index) ? "" : "!"}`);
    node.requested = { rocksdb: "RocksDB", leveldb: "LevelDB" }[flag];
    const { engine: before, requested: after = before } = node;
    node.readyMs = this.clock.monotonicMs() + (after === before ? 0 : CONVERSION_MS);
    node.engine = after;
    const { promise, resolve } = Promise.withResolvers<Awaited<ChildProcess["exited"]>>();
    node.crash = () => {
      if (!this.#isReady(index)) node.engine = before;
      resolve({ code: 0, signal: null });
    };
    return { pid: 1, exited: promise, kill: node.crash };
  }

  begin(engine?: StorageEngine, signal = new AbortController().signal): ReturnType<LocalCluster["apply"]> {
    const nodes = [0, 1].map((index) => ({ index, name: `demo-nodes-${index}`, zone: "" }));
    const plan = { cluster: "demo", nodes, leaving: [], tables: [], adminPassword: "", engine } as unknown as LocalPlan;
    this.starts.length = 0;
    return this.#cluster.apply({ plan, generation: 1, signal, onProgress: (one) => this.progress.push(one) });
  }

  async finish<T>(applying: Promise<T>): Promise<T> {
    let isDone = false;
    const end = (): void => {
      isDone = true;
    };
    applying.then(end, end);
    while (!isDone) await this.clock.advanceAsync(10_000);
    return applying;
  }

  apply(engine?: StorageEngine): ReturnType<LocalCluster["apply"]> {
    return this.finish(this.begin(engine));
  }
}

test("apply converts the engine one node at a time, without a timeout, and reports its progress", async () => {
  const cluster = new ScriptedCluster();
  await cluster.apply();
  await cluster.apply("RocksDB");
  expect(cluster.starts).toEqual(["node-0 rocksdb", "node-1 rocksdb"]);
  expect(cluster.progress.at(-1)).toEqual({
    text: "converting to RocksDB, node 2 of 2 · demo-nodes-1: waiting for its database (40 %)",
    isConverting: true,
  });
  for (const engine of ["RocksDB", undefined] as const) {
    await cluster.apply(engine);
    expect(cluster.starts).toEqual([]);
  }
});

test("during an engine conversion, a node that crashes before it is due to convert restarts with its old engine", async () => {
  const cluster = new ScriptedCluster();
  await cluster.apply();
  const first = new AbortController();
  const superseded = cluster.begin("RocksDB", first.signal);
  await cluster.clock.advanceAsync(1000);
  cluster.nodes[1]?.crash?.();
  await cluster.clock.advanceAsync(20_000);
  expect(cluster.starts).toEqual(["node-0 rocksdb", "node-1 auto!"]);
  first.abort(new Error("superseded"));
  await expect(superseded).rejects.toThrow("superseded");
  await cluster.apply();
  expect(cluster.starts).toEqual(["node-0 auto"]);
  expect(cluster.nodes.map(({ engine }) => engine)).toEqual(["LevelDB", "LevelDB"]);
});

test("apply waits for nodes that convert their engine while the cluster starts", async () => {
  const cluster = new ScriptedCluster();
  for (const node of cluster.nodes) node.engine = "RocksDB";
  await cluster.apply("LevelDB");
  expect(cluster.starts).toHaveLength(2);
  expect(cluster.clock.monotonicMs()).toBeGreaterThanOrEqual(CONVERSION_MS);
});
