/**
 * Compares the CPU use of this checkout's nodes with another checkout's, precisely enough to show differences of a few percent.
 * Both clusters get the same load at the same time on the same core, so anything that slows the machine slows both.
 * Each round starts new processes, because performance also varies between two starts of the same program.
 *
 *   node test/bench/against.ts CHECKOUT [rounds] [command …]
 *
 *   --local         skips the forwarded loads
 *   --forwarded     skips the local loads
 *   --pipeline 16   runs only this pipeline depth, instead of 16 and 1
 *   --synchronous   gives both clusters a synchronous table, instead of an asynchronous one
 *   --replicas 2    makes the second node a follower, so that the CPU includes replication
 *   --length 3      sends three times as many requests
 */

import { execFile, execFileSync } from "node:child_process";
import { resolve } from "node:path";
import { parseArgs, promisify } from "node:util";
import { BenchCluster } from "./harness/bench-cluster.ts";
import { runRedisBenchmark } from "./harness/redis-benchmark.ts";
import { cpuSecondsOf, ROOT } from "./harness/server-process.ts";
import { formatSpread, spreadOf } from "./harness/statistics.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    local: { type: "boolean", default: false },
    forwarded: { type: "boolean", default: false },
    replicas: { type: "string", default: "1" },
    synchronous: { type: "boolean", default: false },
    pipeline: { type: "string", multiple: true, default: ["16", "1"] },
    length: { type: "string", default: "1" },
  },
});
const [other = ROOT, rounds = "5", ...named] = positionals;
const XADD = ["xadd", "stream", "maxlen", "~", "100000", "*", "field", "x".repeat(100)];
const commands = named.length > 0 ? named : ["set", "get"];
const replicaCount = Number(values.replicas);
if (values.local && values.forwarded) throw new Error("--local and --forwarded exclude each other");
if (replicaCount !== 1 && replicaCount !== 2) throw new Error("--replicas takes 1 or 2");
const TARGETS = (["leader", "other"] as const).filter((at) => !(at === "leader" ? values.forwarded : values.local));
const LOADS = TARGETS.flatMap((at) =>
  commands.flatMap((command) => values.pipeline.map(Number).map((pipeline) => ({ at, command, pipeline }))),
);

function pin(pid: number, cores: string): void {
  execFileSync("taskset", ["--all-tasks", "--pid", "--cpu-list", cores, `${pid}`]);
}

/**
 * Runs one load, and returns the CPU seconds per million requests. If only the leader handles the load, that is the leader's CPU.
 * Otherwise it is the CPU of both nodes and the manager.
 */
async function sample(cluster: BenchCluster, load: (typeof LOADS)[number], share: number): Promise<number> {
  const roles = await cluster.roles();
  const { port } = roles[load.at];
  const isAlone = load.at === "leader" && replicaCount === 1;
  const pids = isAlone ? [roles.leader.pid] : [...cluster.nodes.map(({ pid }) => pid), cluster.managerPid];
  const { command, pipeline } = load;
  const requests = share * (pipeline === 1 ? 100_000 : 800_000);
  const cpu = () => pids.reduce((sum, pid) => sum + cpuSecondsOf(pid), 0);
  const before = cpu();
  await runRedisBenchmark({
    port,
    what: command === "xadd" ? XADD : ["-t", command],
    requests,
    pipeline,
    clients: 50,
    keyspace: 100_000,
    valueBytes: 100,
  });
  // SAVE flushes the writes, so that the cost of the flush is charged to this load and not to the next one.
  await promisify(execFile)("redis-cli", ["-p", `${roles.leader.port}`, "save"]);
  return (1e6 * (cpu() - before)) / requests;
}

const results = LOADS.map((): { theirs: number; ours: number }[] => []);
for (let round = 0; round < Number(rounds); round++) {
  const clusters = [resolve(other), ROOT].map(
    (root) => new BenchCluster({ nodeCount: 2, slotCount: 1, replicaCount, root, isSynchronous: values.synchronous }),
  );
  try {
    pin(process.pid, "0,1");
    for (const cluster of clusters) await cluster.start();
    for (const { pid } of clusters.flatMap(({ nodes }) => nodes)) pin(pid, "0");
    pin(process.pid, "1");
    for (const [i, load] of LOADS.entries()) {
      await Promise.all(clusters.map((cluster) => sample(cluster, load, 0.25)));
      const [theirs = 0, ours = 0] = await Promise.all(
        clusters.map((cluster) => sample(cluster, load, Number(values.length))),
      );
      results[i]?.push({ theirs, ours });
    }
  } finally {
    for (const cluster of clusters) await cluster.remove();
  }
}
process.stdout.write("| load | CPU s per million, the other | this one | ratio |\n|---|---|---|---|\n");
for (const [i, { at, command, pipeline }] of LOADS.entries()) {
  const all = results[i] ?? [];
  const columns = [
    all.map(({ theirs }) => theirs),
    all.map(({ ours }) => ours),
    all.map((one) => one.ours / one.theirs),
  ];
  const name = `${command.toUpperCase()} P=${pipeline}, ${at === "leader" ? "local" : "forwarded"}`;
  process.stdout.write(`| ${name} | ${columns.map((column) => formatSpread(spreadOf(column), 2)).join(" | ")} |\n`);
}
