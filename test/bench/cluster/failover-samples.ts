/**
 * Takes the samples of the benchmark `failover`. failover.ts runs this script in an isolated network namespace.
 * Each fault hits the node that leads the most slots, so a sample need not wait for leadership to rebalance after the last one.
 */

import { delay, SystemClock } from "../../../node/base/clock.ts";
import { keysOf } from "../../support/clients/slot-keys.ts";
import { PIKA } from "../../support/processes/program.ts";
import { endSealed, readSealedInput } from "../../support/processes/sealed.ts";
import { describeErrors, findLongestPauseMs, type Operation } from "../../swarm/checks/history.ts";
import { SeedVerdict } from "../../swarm/checks/verdict.ts";
import { Load } from "../../swarm/clients/load.ts";
import { numberOf } from "../../swarm/cluster/ports.ts";
import { SwarmCluster } from "../../swarm/cluster/swarm-cluster.ts";
import { memberOf } from "../../swarm/faults/process-faults.ts";
import { CLUSTER } from "../../swarm/plan/setup.ts";
import { describeProgram } from "../../swarm/program.ts";
import { verdictOf } from "../harness/judgement.ts";
import { percentileOf, spreadOf } from "../harness/statistics.ts";
import type { FailoverOptions } from "./failover.ts";

const { rounds, mode } = readSealedInput<FailoverOptions>();
const isConsistent = mode === "Consistent";
const REPLICAS = isConsistent ? 3 : 2;
const SLOTS = 64;
const WRITERS = 4;
const PACE_MS = 2;
const PATIENCE_MS = 90_000;
/** Each fault starts after a random delay of up to this long, so that samples do not synchronize with the lease renewals. */
const JITTER_MS = 150;
const KEYS = keysOf("default", SLOTS);
const METHOD = `Three nodes, three managers and three members of etcd under \`pika up\` with default settings, and a table of ${SLOTS} slots × ${REPLICAS} in the mode ${mode}. ${WRITERS} clients of another node
write to ${WRITERS} of the victim's slots, each up to ${PACE_MS} ms after its last reply. A sample is the longest time between two acknowledged writes of one slot
during one fault, or one update of all nodes. A lost machine carries a node, a manager and a member of etcd, and falls silent.
Floor and goal are for the p99, which is the longest sample where there are fewer than 100.`;

interface Row {
  readonly what: string;
  readonly samplesPerRound: number;
  readonly floor: number;
  readonly goal: number;
  /** Takes one sample. Returns the clients' operations for each fault that the sample injected. */
  readonly sample: () => Promise<Operation[][]>;
}

const clock = new SystemClock();
const verdict = new SeedVerdict(PATIENCE_MS, (line) => process.stderr.write(line));
const table = {
  clusterRef: { name: CLUSTER },
  slots: SLOTS,
  replicas: REPLICAS,
  ...(isConsistent ? { consistency: mode } : { replication: mode }),
};
const setup = { cluster: { nodes: { replicas: 3 }, manager: { replicas: 3 } }, tables: { default: table } };
const cluster = new SwarmCluster(describeProgram(PIKA), { setup, seed: 0, hasRealDisks: true });

/** Injects a fault into a node. The fault lasts until `SwarmCluster.heal` is called. */
type Fault = (node: string) => Promise<void> | void;

const ROWS: readonly Row[] = [
  { ...rowOf("node killed", (node) => cluster.end([node], "SIGKILL")), samplesPerRound: 4, floor: 2000, goal: 1000 },
  {
    ...rowOf("machine lost with the leading manager", (node) => loseMachine(node, "follower")),
    samplesPerRound: 1,
    floor: 7000,
    goal: 4000,
  },
  {
    ...rowOf("machine lost with the leading manager and etcd's leader", (node) => loseMachine(node, "leader")),
    samplesPerRound: 1,
    floor: 7000,
    goal: 4000,
  },
  { ...rowOf("node hangs", (node) => cluster.pause(node)), samplesPerRound: 2, floor: 5000, goal: 2500 },
  { ...rowOf("node cut off", (node) => cluster.cutOff([node])), samplesPerRound: 2, floor: 5000, goal: 2500 },
  { ...rowOf("hand-over", handOver), samplesPerRound: 20, floor: 100, goal: 20 },
  { what: "rolling update of three nodes", sample: updateAll, samplesPerRound: 1, floor: 1000, goal: 100 },
];

function rowOf(what: string, fault: Fault): Pick<Row, "what" | "sample"> {
  return { what, sample: async () => [await strike(fault, cluster.nodes).then(({ seen }) => seen)] };
}

async function loseMachine(node: string, etcd: "leader" | "follower"): Promise<void> {
  await cluster.loseMachine([node, await cluster.findLeadingManager(), await cluster.findEtcdMember(etcd)]);
}

async function handOver(node: string): Promise<void> {
  await verdict.demand("hand-over", async () => {
    const { pending, kept } = await cluster.manager.handOver(memberOf(node), { isRelieved: true });
    return pending + kept === 0 ? [] : [`${node} still leads`];
  });
  await cluster.manager.handOver(memberOf(node), { isRelieved: false });
}

async function updateAll(): Promise<Operation[][]> {
  const left = new Set(cluster.nodes);
  const all: Operation[][] = [];
  while (left.size > 0) {
    const { node, seen } = await strike((victim) => cluster.end([victim], "SIGTERM"), [...left]);
    left.delete(node);
    all.push(seen);
  }
  return all;
}

/** Picks the node that leads the most slots. Also returns one key per writer, spread evenly over that node's slots. */
async function chooseVictim(among: readonly string[]): Promise<{ node: string; keys: string[] }> {
  const leaders = (await cluster.findHolders()).get("default")?.leaderBySlot ?? [];
  const keysAt = (node: string) => KEYS.filter((_, slot) => leaders[slot] === node);
  const [node = ""] = among.toSorted((a, b) => keysAt(b).length - keysAt(a).length);
  const led = keysAt(node);
  if (led.length < WRITERS) throw new Error(`${node} leads only ${led.length} slots`);
  return {
    node,
    keys: Array.from({ length: WRITERS }, (_, i) => led[Math.round((i * (led.length - 1)) / (WRITERS - 1))] ?? ""),
  };
}

async function strike(fault: Fault, among: readonly string[]): Promise<{ node: string; seen: Operation[] }> {
  const { node, keys } = await chooseVictim(among);
  const other = numberOf(cluster.nodes.find((name) => name !== node) ?? "");
  const pace = { depth: 1, longestPauseMs: PACE_MS };
  const load = new Load(
    {
      seed: 0,
      sequences: keys.map((key) => ({ table: "default", workload: "list", key, database: 0, spansSlots: false })),
      clients: keys.map((_, sequence) => ({ sequence, node: other, kinds: [], role: "writer", pace })),
    },
    () => setup,
  );
  const whenServed = (sinceMs = clock.monotonicMs()) => verdict.demand("service", () => load.listUnserved(sinceMs));
  load.start();
  await whenServed();
  await delay(clock, Math.random() * JITTER_MS);
  await fault(node);
  // Wait for service twice, because the victim may answer once more before the signal takes effect.
  for (let i = 0; i < 2; i++) await whenServed();
  // After a hand-over, stop the load at once, so that the sample excludes the pause when the slots move back.
  if (fault === handOver) load.stop();
  else cluster.heal();
  await verdict.demand("healing", () => cluster.listUnrest());
  load.stop();
  return { node, seen: load.operations };
}

async function measure({ what, sample, samplesPerRound, floor, goal }: Row): Promise<string> {
  const startMs = clock.monotonicMs();
  const samples: Operation[][][] = [];
  while (samples.length < rounds * samplesPerRound) samples.push(await sample());
  const pausesMs = samples.map((strikes) => Math.round(Math.max(...strikes.map(findLongestPauseMs))));
  process.stderr.write(`${what}: ${pausesMs.join(" ")} ms (${Math.round((clock.monotonicMs() - startMs) / 1000)} s)\n`);
  const [{ median, max }, value] = [spreadOf(pausesMs), percentileOf(pausesMs, 99)];
  const judged = [`≤ ${floor}`, `≤ ${goal}`, verdictOf({ value, floor, goal, isCost: true })];
  const cells = [what, samples.length, Math.round(median), value, max, describeErrors(samples.flat(2)), ...judged];
  return `| ${cells.join(" | ")} |`;
}

await cluster.start();
await verdict.demand("start", () =>
  cluster.record?.phase === "ready" ? cluster.listUnrest() : ["pika up is not ready"],
);
const lines = [
  "| fault | samples | median ms | p99 ms | longest ms | error replies | floor | goal | reaches |",
  "|---|---|---|---|---|---|---|---|---|",
];
for (const row of isConsistent ? ROWS.slice(0, 1) : ROWS) lines.push(await measure(row));
await cluster.remove();
const CONSISTENT_METHOD = `The pause of writes is measured as in [Failover and hand-over](#failover-and-hand-over), with ${SLOTS} consistent slots.`;
endSealed(`${isConsistent ? CONSISTENT_METHOD : METHOD}\n\n${lines.join("\n")}`, 0);
