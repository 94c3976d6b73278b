/**
 * Measures the latency of small commands while other clients transfer large values.
 * Compares a cluster of three nodes (default options, two replicas) with redis-server under the same load.
 * Each scenario gets new servers, so that earlier scenarios cannot affect it. The results are only printed.
 *
 *   node test/bench/large-values/large-values.ts [scenario …] [--root checkout] [--memory 640Mi] [--rounds 3] [--no-redis]
 */

import { fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { hashLayout, redisSlotOf, slotOf } from "../../../node/meta/slot.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { cpuSecondsOf, pause, REDIS, ServerProcess } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";
import { CountingClient, type Request, request } from "./client.ts";
import type { ProbePlan, ProbeResult } from "./probe.ts";
import { LARGE_KEY, SCENARIOS, type Scenario } from "./scenarios.ts";

const SLOT_COUNT = 16;
/** How long to keep measuring after the load's last reply, because followers and the database are still working then. */
const AFTER_MS = 1000;
/** The timeout of a load. Commands that are still unanswered then count as errors. */
const LOAD_DEADLINE_MS = 60_000;

const HEAD = `| load | server | GET p99 ms | GET max ms | load s | CPU s | peak RssAnon MB | errors | peer links closed |
|---|---|---|---|---|---|---|---|---|`;
const LEGEND = `Another process sends one small GET every 10 ms to each node, from the start of the load until a second after its
last reply (DEL: two, EXPIRE: three). Every other GET is of the large keys' slot, and the rest go round all ${SLOT_COUNT} slots.
Latency and memory are those of the worst node; CPU is that of all three. Figures are medians of the runs, each with
new servers, with the p99's spread in brackets. Errors and links are those of all runs.`;

/** The redis-server or Pika cluster being measured. */
interface Target {
  readonly name: string;
  nodes(): ProbePlan["nodes"];
  portOf(at: Scenario["at"]): Promise<number>;
  restart(): Promise<unknown>;
  endedLinkCount(): number;
}

/** The results of one run of a scenario. */
interface Sample {
  readonly server: string;
  readonly p99Ms: number;
  readonly longestMs: number;
  readonly loadSeconds: number;
  readonly cpuSeconds: number;
  readonly peakMb: number;
  readonly errors: readonly string[];
  readonly endedLinkCount: number;
}

interface Choice {
  readonly rounds: number;
  readonly names?: readonly string[] | undefined;
  readonly root?: string | undefined;
  readonly memory?: string | undefined;
  readonly skipsRedis?: boolean | undefined;
}

export async function benchLargeValues(choice: Choice): Promise<string> {
  const rows: string[] = [];
  const add = (row: string) => {
    rows.push(row);
    process.stdout.write(`${row}\n`);
  };
  add(HEAD);
  for (const name of choice.names ?? Object.keys(SCENARIOS)) {
    const scenario = SCENARIOS[name];
    if (!scenario) throw new Error(`no scenario ${name}; there are ${Object.keys(SCENARIOS).join(", ")}`);
    if (scenario.isOptional && choice.names === undefined) continue;
    const [theirs, ours]: [Sample[], Sample[]] = [[], []];
    while (ours.length < choice.rounds) {
      if (!choice.skipsRedis) theirs.push(await onRedis(scenario));
      ours.push(await onCluster(scenario, choice));
    }
    for (const samples of [theirs, ours]) if (samples.length > 0) add(rowOf(scenario, samples));
  }
  return `${LEGEND}\n\n${rows.join("\n")}`;
}

function rowOf(scenario: Scenario, samples: readonly Sample[]): string {
  const spread = (figure: Exclude<keyof Sample, "server" | "errors">) => spreadOf(samples.map((one) => one[figure]));
  const errors = samples.flatMap((one) => one.errors);
  const cells = [
    scenario.title,
    samples[0]?.server,
    formatSpread(spread("p99Ms"), 1),
    ...(["longestMs", "loadSeconds", "cpuSeconds"] as const).map((figure) => spread(figure).median.toFixed(1)),
    spread("peakMb").median.toFixed(0),
    errors.length === 0 ? 0 : `${errors.length} (${errors[0]?.slice(0, 70)})`,
    samples.reduce((sum, one) => sum + one.endedLinkCount, 0),
  ];
  return `| ${cells.join(" | ")} |`;
}

async function onRedis(scenario: Scenario): Promise<Sample> {
  const server = await ServerProcess.start(REDIS);
  return await removingAfter(server, () =>
    run(scenario, {
      name: server.name,
      nodes: () => [{ port: server.port, pid: server.pid }],
      portOf: async () => server.port,
      restart: () => server.kill("SIGTERM").then(() => server.startAgain()),
      endedLinkCount: () => 0,
    }),
  );
}

async function onCluster(scenario: Scenario, { root, memory }: Choice): Promise<Sample> {
  const cluster = new BenchCluster({ nodeCount: 3, slotCount: SLOT_COUNT, replicaCount: 2, root, memory });
  return await removingAfter(cluster, async () => {
    await cluster.start();
    return await run(scenario, {
      name: "pika",
      nodes: () => cluster.nodes,
      portOf: (at) => findPort(cluster, at),
      restart: () => cluster.stop().then(() => cluster.start()),
      endedLinkCount: () => cluster.endedLinkCount(),
    });
  });
}

/**
 * Runs `work` and then removes the servers. Also removes them on SIGTERM or SIGINT, because a cluster's processes are detached.
 */
async function removingAfter(servers: { remove(): Promise<void> }, work: () => Promise<Sample>): Promise<Sample> {
  const ended = Promise.withResolvers<never>();
  const end = (signal: string) => ended.reject(new Error(`ended by ${signal}`));
  process.on("SIGTERM", end).on("SIGINT", end);
  try {
    return await Promise.race([work(), ended.promise]);
  } finally {
    await servers.remove();
    process.off("SIGTERM", end).off("SIGINT", end);
  }
}

/**
 * Returns the port of the large keys' leader, or of another node.
 * The other node is preferably the slot's follower, so that forwarded commands share a peer link with replication.
 */
async function findPort(cluster: BenchCluster, at: Scenario["at"]): Promise<number> {
  const ports = cluster.nodes.map(({ port }) => port);
  const client = await RespClient.connect(ports[0] as number);
  const ranges = (await client.ask("CLUSTER", "SLOTS")) as [number, number, ...[string, number][]][];
  client.close();
  const slot = redisSlotOf(Buffer.from(LARGE_KEY), 0, LARGE_KEY.length);
  const [, , leader, follower] = ranges.find(([first, last]) => first <= slot && slot <= last) ?? [];
  if (leader === undefined) throw new Error("the large keys' slot has no leader");
  return at === "leader" ? leader[1] : (follower?.[1] ?? (ports.find((port) => port !== leader[1]) as number));
}

function smallKeys(): string[] {
  const bySlot = new Map<number, string>();
  for (let i = 0; bySlot.size < SLOT_COUNT; i++) {
    const key = `small:${i}`;
    bySlot.set(slotOf(Buffer.from(key), 0, key.length, hashLayout(SLOT_COUNT)), key);
  }
  return [...bySlot.values()].flatMap((key) => [key, `${LARGE_KEY}small`]);
}

async function fill(port: number, requests: Iterable<Request>): Promise<void> {
  const client = new CountingClient(port);
  for (const one of requests) await client.send(one);
  client.close();
  if (client.errors.length > 0) throw new Error(`the fill failed: ${client.errors[0]}`);
}

/** Sends each client's requests at once, and returns the errors. */
async function sendLoad(port: number, load: readonly Request[][]): Promise<string[]> {
  const clients = load.map(() => new CountingClient(port));
  const closeAll = () => {
    for (const client of clients) client.close();
  };
  const deadline = setTimeout(closeAll, LOAD_DEADLINE_MS);
  await Promise.all(load.flatMap((requests, i) => requests.map((one) => clients[i]?.send(one))));
  clearTimeout(deadline);
  closeAll();
  return clients.flatMap((client) => client.errors);
}

async function run(scenario: Scenario, target: Target): Promise<Sample> {
  const keys = smallKeys();
  await fill(await target.portOf("leader"), [
    ...keys.map((key) => request(["SET", key, "v"])),
    ...(scenario.fill?.() ?? []),
  ]);
  if (scenario.restarts) await target.restart();
  else if (scenario.fill) await pause(AFTER_MS);
  const [port, load, nodes] = [await target.portOf(scenario.at), scenario.load(), target.nodes()];
  const cpuSeconds = () => nodes.reduce((sum, { pid }) => sum + cpuSecondsOf(pid), 0);
  const probe = fork(join(import.meta.dirname, "probe.ts"), [JSON.stringify({ nodes, keys })]);
  const probeEnd = new AbortController();
  probe.once("exit", () => probeEnd.abort("the probe has ended"));
  try {
    await once(probe, "message", { signal: probeEnd.signal });
    const before = { ms: performance.now(), cpuSeconds: cpuSeconds(), linkCount: target.endedLinkCount() };
    const errors = await sendLoad(port, load);
    const loadSeconds = (performance.now() - before.ms) / 1000;
    await pause(scenario.afterMs ?? AFTER_MS);
    if (probe.connected) probe.send("stop");
    const [result] = (await once(probe, "message", { signal: probeEnd.signal })) as [ProbeResult];
    errors.push(...result.errors);
    const worstMs = (share: number) =>
      Math.max(...result.latenciesMs.map((sorted) => sorted[Math.ceil(share * sorted.length) - 1] ?? Number.NaN));
    return {
      server: target.name,
      p99Ms: worstMs(0.99),
      longestMs: worstMs(1),
      loadSeconds,
      cpuSeconds: cpuSeconds() - before.cpuSeconds,
      peakMb: result.peakRssAnonBytes / 1e6,
      errors,
      endedLinkCount: target.endedLinkCount() - before.linkCount,
    };
  } finally {
    probe.kill();
  }
}

if (import.meta.main) {
  const options = {
    root: { type: "string" },
    memory: { type: "string" },
    rounds: { type: "string", default: "1" },
    "no-redis": { type: "boolean" },
  } as const;
  const { values, positionals } = parseArgs({ allowPositionals: true, options });
  const names = positionals.length > 0 ? positionals : undefined;
  await benchLargeValues({ names, ...values, rounds: Number(values.rounds), skipsRedis: values["no-redis"] });
}
