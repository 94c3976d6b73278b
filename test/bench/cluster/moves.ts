/**
 * Measures how fast a slot moves between two nodes, and how the move affects the latency of other slots.
 * To compare two checkouts, use ../bulk-against.ts.
 */

import { fork } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { join } from "node:path";
import { assert, present } from "../../../node/base/assert.ts";
import { DEFAULT_PLACEMENT } from "../../../node/meta/api/moves-api.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { keysOf } from "../../support/clients/slot-keys.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { type Judged, printJudgement } from "../harness/judgement.ts";
import { cpuSecondsOf, pause } from "../harness/server-process.ts";
import { percentileOf } from "../harness/statistics.ts";
import type { ProbePlan, ProbeResult } from "../large-values/probe.ts";

export interface MoveOptions {
  /** For the case with a slot of strings: the slot's total size, and the size of each string. */
  readonly slotBytes: number;
  readonly valueBytes: number;
  /** For the case with a slot of small strings: the number of keys. */
  readonly keyCount: number;
  /** For the case with a single hash: the number of fields. */
  readonly fieldCount: number;
  /** For the case with a single string: its size. */
  readonly stringBytes: number;
  /** Overrides the default bandwidth limit for moves. */
  readonly limitMiBps: number | undefined;
}

export interface Shape {
  readonly name: string;
  readonly count: number;
  /** The number of commands that the fill sends in one pipeline. */
  readonly batchCount: number;
  readonly write: (number: number) => string[];
  /** A command whose reply must be the same before and after the move. */
  readonly check: readonly string[];
}

export const SLOTS = 4;
export const [MOVED_KEY = "", ...OTHER_KEYS] = keysOf("default", SLOTS);
export const NO_LIMIT = 10_000;
const BEFORE_MS = 10_000;
const DEADLINE_MS = 3_600_000;
const FIELDS_PER_COMMAND = 1000;
const METHOD = `Two nodes and a table of ${SLOTS} slots × 1. The time runs from the request until the old replica is removed. Meanwhile each node is
sent a GET of another slot every 10 ms. So is a bystander, a node of another cluster on the same cores: its p99 is what sharing the machine costs.
CPU and SST files are summed over source and target. Memory is that of the larger one.`;
const COLUMNS = [
  ...["slot", "limit MiB/s", "MB", "s", "MB/s", "CPU s", "p99 ms before", "bystander's p99 ms", "p99 ms", "longest ms"],
  "RssAnon MiB",
];
const DROP_COLUMNS = ["drop: s", "drop: p99 ms", "SST files after it, MB"];
export const SMALL_STRING_BYTES = 100;

export interface Stage {
  readonly cluster: BenchCluster;
  readonly bystander: BenchCluster;
  readonly manager: ManagerClient;
}

export async function benchMoves(options: MoveOptions): Promise<string> {
  const rows: string[] = [];
  const judged: Judged[] = [];
  for (const shape of shapesOf(options).filter(({ count }) => count > 0)) {
    await onStage(shape, async (stage) => {
      for (const limit of [options.limitMiBps ?? DEFAULT_PLACEMENT.bandwidthMiBps, NO_LIMIT]) {
        const { cells, rate, ratios } = await measureMove(stage, shape, limit);
        const drop = await probe(stage, () => untilIdle(stage.cluster));
        rows.push(rowOf([...cells, drop.seconds, drop.p99Ms, stage.cluster.tableBytes() / 1e6]));
        process.stdout.write(`${rows.at(-1)}\n`);
        if (limit === NO_LIMIT)
          judged.push({ what: `${shape.name}: MB/s`, value: rate, text: rate.toFixed(0), floor: 50, goal: 150 });
        else {
          for (const [other, value] of Object.entries(ratios)) {
            const what = `${shape.name}, ${limit} MiB/s: p99 against ${other}`;
            judged.push({ what, value, text: value.toFixed(1), floor: 3, goal: 1.5, isCost: true });
          }
        }
      }
    });
  }
  const what =
    "A slot of random values moves at a limit, and back without one. The drop of the old replica lasts until both nodes are idle again.";
  printJudgement(judged);
  return `${METHOD}\n${what}\n\n${tableOf([...COLUMNS, ...DROP_COLUMNS], rows)}`;
}

async function onStage<T>(shape: Shape, measure: (stage: Stage) => Promise<T>): Promise<T> {
  const cluster = new BenchCluster({ nodeCount: 2, slotCount: SLOTS, replicaCount: 1 });
  const bystander = new BenchCluster({ nodeCount: 1, slotCount: SLOTS, replicaCount: 1 });
  let manager: ManagerClient | undefined;
  try {
    for (const one of [cluster, bystander]) await one.start();
    manager = cluster.connectManagers();
    await setLimit(manager, NO_LIMIT);
    await fill(cluster, shape);
    return await measure({ cluster, bystander, manager });
  } finally {
    manager?.close();
    for (const one of [cluster, bystander]) await one.remove();
  }
}

export function rowOf(cells: readonly (string | number)[]): string {
  return `| ${cells.map((one) => (typeof one === "string" ? one : one.toFixed(one < 20 ? 1 : 0))).join(" | ")} |`;
}

export function tableOf(columns: readonly string[], rows: readonly string[]): string {
  return [rowOf(columns), `|${"---|".repeat(columns.length)}`, ...rows].join("\n");
}

export function stringsOf(count: number, valueBytes: number): Shape {
  return {
    name: `${count} strings of ${valueBytes} bytes`,
    count,
    batchCount: Math.ceil(1e6 / valueBytes),
    write: (number) => ["SET", `{${MOVED_KEY}}${number}`, randomText(valueBytes)],
    check: ["DBSIZE"],
  };
}

function shapesOf({ slotBytes, valueBytes, keyCount, fieldCount, stringBytes }: MoveOptions): Shape[] {
  return [
    stringsOf(Math.ceil(slotBytes / valueBytes), valueBytes),
    stringsOf(keyCount, SMALL_STRING_BYTES),
    {
      name: `a hash of ${fieldCount} fields`,
      count: Math.ceil(fieldCount / FIELDS_PER_COMMAND),
      batchCount: 10,
      write: () => ["HSET", MOVED_KEY, ...(randomText(2 * FIELDS_PER_COMMAND * 12).match(/.{12}/g) ?? [])],
      check: ["HLEN", MOVED_KEY],
    },
    {
      name: `a string of ${stringBytes / 2 ** 20} MiB`,
      count: Math.sign(stringBytes),
      batchCount: 1,
      write: () => ["SET", MOVED_KEY, randomText(stringBytes)],
      check: ["GETRANGE", MOVED_KEY, "-100", "-1"],
    },
  ];
}

/** Returns random base64 text. The storage engine's compression only removes repeats, so it cannot shrink this text. */
function randomText(length: number): string {
  return randomBytes(Math.ceil(length * 0.75))
    .toString("base64")
    .slice(0, length);
}

export async function setLimit(manager: ManagerClient, bandwidthMiBps: number): Promise<void> {
  const { owner, generation, spec } = await manager.cluster();
  assert(owner !== null && spec !== null, "a started cluster has a spec");
  const placement = { ...DEFAULT_PLACEMENT, rebalance: "Manual", bandwidthMiBps } as const;
  await manager.putCluster({ owner, generation: generation + 1, spec: { ...spec, placement } });
}

export async function fill(cluster: BenchCluster, { name, count, batchCount, write }: Shape): Promise<void> {
  const fromMs = performance.now();
  const client = await RespClient.connect((await cluster.roles()).leader.port);
  let sent = client.askAll(OTHER_KEYS.map((key) => ["SET", key, "small"]));
  for (let from = 0; from < count; from += batchCount) {
    const commands = Array.from({ length: Math.min(batchCount, count - from) }, (_, i) => write(from + i));
    await sent;
    sent = client.askAll(commands);
  }
  await sent;
  await client.ask("SAVE");
  client.close();
  await untilIdle(cluster);
  process.stdout.write(`${name}: filled in ${((performance.now() - fromMs) / 1000).toFixed(0)} s\n`);
}

/** Asks the manager to move the first slot to the other node. */
export async function beginMove({ cluster, manager }: Pick<Stage, "cluster" | "manager">): Promise<void> {
  const { leader, other } = await cluster.roles();
  const [from, to] = await Promise.all([manager.node(leader.name), manager.node(other.name)]);
  await manager.moveSlot("default", 0, { expectedEpoch: (await manager.cluster()).epoch, from: from.id, to: to.id });
}

async function measureMove(stage: Stage, shape: Shape, limit: number) {
  const { cluster, manager } = stage;
  await setLimit(manager, limit);
  const { other } = await cluster.roles();
  const client = await RespClient.connect(other.port);
  const expected = await client.ask(...shape.check);
  const before = await probe(stage, () => pause(BEFORE_MS));
  const megabytes = (await manager.table("default")).bytes / 1e6;
  const move = await probe(stage, async () => {
    await beginMove(stage);
    await until(100, async () => !(await manager.table("default")).slots.migrating);
  });
  assert((await cluster.roles()).leader === other, "the slot has moved");
  assert((await client.ask(...shape.check)) === expected, "the slot has its data");
  client.close();
  const rate = megabytes / move.seconds;
  const cells = [
    ...[shape.name, limit === NO_LIMIT ? "none" : `${limit}`, megabytes, move.seconds, rate, move.cpuSeconds],
    ...[before.p99Ms, move.bystanderP99Ms, move.p99Ms, move.longestMs, move.memoryMib],
  ];
  const ratios = { before: move.p99Ms / before.p99Ms, "the bystander": move.p99Ms / move.bystanderP99Ms };
  return { cells, rate, ratios };
}

async function probe({ cluster, bystander }: Stage, work: () => Promise<void>) {
  const plan: ProbePlan = { nodes: [...bystander.nodes, ...cluster.nodes], keys: OTHER_KEYS };
  const child = fork(join(import.meta.dirname, "../large-values/probe.ts"), [JSON.stringify(plan)]);
  try {
    await once(child, "message");
    const [fromMs, fromCpu] = [performance.now(), cpuOf(cluster)];
    await work();
    const spent = { seconds: (performance.now() - fromMs) / 1000, cpuSeconds: cpuOf(cluster) - fromCpu };
    child.send("stop");
    const result = present<ProbeResult>((await once(child, "message"))[0], "the probe's result");
    assert(result.errors.length === 0, `no GET fails, but one got ${result.errors[0]}`);
    const [beside = [], ...own] = result.latenciesMs;
    const all = own.flat();
    return {
      ...spent,
      bystanderP99Ms: percentileOf(beside, 99),
      p99Ms: percentileOf(all, 99),
      longestMs: percentileOf(all, 100),
      memoryMib: result.peakRssAnonBytes / 2 ** 20,
    };
  } finally {
    child.kill();
  }
}

function cpuOf({ nodes }: BenchCluster): number {
  return nodes.reduce((sum, { pid }) => sum + cpuSecondsOf(pid), 0);
}

/** Waits for a second in which the SST files' total size is unchanged and the nodes use less than a quarter of a core. */
export async function untilIdle(cluster: BenchCluster): Promise<void> {
  const readUsage = () => ({ cpuSeconds: cpuOf(cluster), tableBytes: cluster.tableBytes() });
  let last = readUsage();
  await until(1000, async () => {
    const before = last;
    last = readUsage();
    return last.cpuSeconds - before.cpuSeconds < 0.25 && last.tableBytes === before.tableBytes;
  });
}

export async function until(everyMs: number, isReached: () => Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + DEADLINE_MS;
  do {
    assert(performance.now() < deadlineMs, "each stage of a move ends within an hour");
    await pause(everyMs);
  } while (!(await isReached()));
}
