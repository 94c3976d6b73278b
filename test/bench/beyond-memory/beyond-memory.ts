/** A node and Kvrocks with more data than their memory limit. They take turns at each load, so that both meet the same host. */

import { formatJudgement, type Judged } from "../harness/judgement.ts";
import { type DataSet, KVROCKS, LimitedServer, type LoadResult, PIKA, RIVAL } from "./servers.ts";

export const USUAL_DATA: DataSet = { stringCount: 6_000_000, valueBytes: 500, isInOrder: false };
/** Longer values and keys in order keep the two fills within an hour. Values of 2 KiB would go to blob files, which have no indexes. */
export const TENFOLD_DATA: DataSet = { stringCount: 16_000_000, valueBytes: 1900, isInOrder: true };

const LIMIT_MIB = 1024;
const SMALL_LIMIT_MIB = 256;
const SMALL_SECONDS = 20;
const SECONDS = 5;
/** A fill ends by itself. */
const FILL_SECONDS = 24 * 3600;
const READS = { floor: 0.75, goal: 1.3 };
type Load = readonly [name: string, title: string, limits: Pick<Judged, "floor" | "goal">];
const STRING_LOADS: readonly Load[] = [
  ["get", "GET, uniform", READS],
  ["get-pipeline", "GET, uniform, pipelined", { goal: 1.3 }],
  ["get-zipf", "GET, Zipf", READS],
  ["mixed-zipf", "half GET, half SET, Zipf", READS],
  ["set", "SET over existing keys, pipelined", { floor: 0.3, goal: 1.2 }],
];
const COLLECTION_LOADS: readonly Load[] = [
  ["hashes", "half HGETALL, half HSET", { goal: 1.3 }],
  ["sorted-sets", "half ZRANGEBYSCORE, half ZADD", { goal: 1.3 }],
];

type Pair = readonly [ours: LoadResult, theirs: LoadResult];

const METHOD = `Each server has a memory limit of ${LIMIT_MIB} MiB that includes the page cache.
Kvrocks ${KVROCKS.version} has a block cache of a quarter of the limit, memtables of 32 MiB and Snappy. Pika has its defaults.
A load has 50 connections, or 16 with a pipeline of 16, and a run lasts ${SECONDS} s.
Then 300,000 hashes of ten fields of 100 B and 10,000 sorted sets of 200 members are added. Their loads begin after a restart with cold caches.
Each cell gives Pika's figure and then Kvrocks's, from the run with the median ratio. Costs include the compactions that follow.`;
const TENFOLD_METHOD = `The method is that of the section above, without the collections.
The fill sends the keys in order. That spares Kvrocks its compactions, but not Pika, which orders keys by hash.`;

export async function benchBeyondMemory(data: DataSet, rounds: number): Promise<string> {
  const servers: LimitedServer[] = [];
  try {
    for (const contender of [PIKA, RIVAL]) servers.push(await LimitedServer.start(contender, LIMIT_MIB));
    const [ours, theirs] = servers as [LimitedServer, LimitedServer];
    const runBoth = async (load: string, seconds: number): Promise<Pair> => {
      const pair = [await ours.run(load, data, seconds), await theirs.run(load, data, seconds)] as const;
      process.stdout.write(`${load}: ${pair.map(({ rate }) => rate.toFixed(0)).join(" against ")} a second\n`);
      return pair;
    };
    const isUsual = data === USUAL_DATA;
    const rows = [describe("fill, pipelined", [await runBoth("fill", FILL_SECONDS)], { floor: 0.8, goal: 1.3 })];
    const space = judgeSpace(ours.databaseBytes(), theirs.databaseBytes());
    const compare = async ([load, title, limits]: Load): Promise<void> => {
      const pairs: Pair[] = [];
      for (let round = 0; round < rounds; round++) pairs.push(await runBoth(load, SECONDS));
      rows.push(describe(title, pairs, limits));
    };
    for (const load of STRING_LOADS) await compare(load);
    if (isUsual) {
      for (const [load] of COLLECTION_LOADS) await runBoth(`fill-${load}`, FILL_SECONDS);
      for (const server of servers) await server.restart(LIMIT_MIB);
      for (const server of servers) server.forgetFiles();
      for (const load of COLLECTION_LOADS) await compare(load);
    }
    const text = [
      `The data are ${data.stringCount.toLocaleString("en")} strings of ${data.valueBytes.toLocaleString("en")} B that compress to half. ${isUsual ? METHOD : TENFOLD_METHOD}`,
      "",
      "| load | thousand/s | p99 ms | CPU µs a command | bytes read a command | bytes written a command |",
      "|---|---|---|---|---|---|",
      ...rows.map(({ line }) => line),
      "",
      formatJudgement([...rows, space]),
    ].join("\n");
    if (isUsual) return text;
    // The kernel may end the node in what follows.
    process.stdout.write(`${text}\n`);
    return `${text}\n\n${await runInSmallMemory(ours, data)}`;
  } finally {
    for (const server of servers) await server.remove();
  }
}

function judgeSpace(ourBytes: number, theirBytes: number): Judged {
  const value = ourBytes / theirBytes;
  const text = `${value.toFixed(3)} (${[ourBytes, theirBytes].map((bytes) => (bytes / 1e6).toFixed(0)).join(" and ")} MB)`;
  return { what: "database after the fill, without logs", value, text, floor: 1, goal: 0.7, isCost: true };
}

async function runInSmallMemory(server: LimitedServer, data: DataSet): Promise<string> {
  await server.restart(SMALL_LIMIT_MIB);
  const times = (data.stringCount * data.valueBytes) / (SMALL_LIMIT_MIB * 2 ** 20);
  const lines = [
    `### In ${SMALL_LIMIT_MIB} MiB`,
    `The node then restarts with a limit of ${SMALL_LIMIT_MIB} MiB. Its data are ${times.toFixed(0)} times that, uncompressed. Each load runs once, for ${SMALL_SECONDS} s.`,
    "",
    "| load | commands/s | p99 ms | CPU µs a command | bytes read a command | peak RssAnon, MiB |",
    "|---|---|---|---|---|---|",
  ];
  for (const [load, title] of STRING_LOADS) {
    const { rate, p99Ms, cpuUs, readBytes, peakBytes } = await server.run(load, data, SMALL_SECONDS);
    const cells = [rate, p99Ms, cpuUs, readBytes, peakBytes / 2 ** 20].map((value) => value.toFixed(0));
    lines.push(`| ${title} | ${cells.join(" | ")} |`);
  }
  return lines.join("\n");
}

function describe(
  what: string,
  pairs: readonly Pair[],
  limits: Pick<Judged, "floor" | "goal">,
): Judged & { line: string } {
  const ratioOf = ([ours, theirs]: Pair): number => ours.rate / theirs.rate;
  const sorted = pairs.toSorted((a, b) => ratioOf(a) - ratioOf(b));
  const median = sorted[(sorted.length - 1) >> 1] as Pair;
  const cell = (read: (result: LoadResult) => number, digits: number) =>
    median.map((one) => read(one).toFixed(digits)).join(" / ");
  const cells = [
    cell(({ rate }) => rate / 1000, 1),
    cell(({ p99Ms }) => p99Ms, 1),
    cell(({ cpuUs }) => cpuUs, 0),
    cell(({ readBytes }) => readBytes, 0),
    cell(({ writtenBytes }) => writtenBytes, 0),
  ];
  const range = [sorted[0], sorted.at(-1)].map((pair) => ratioOf(pair as Pair).toFixed(2)).join("–");
  const text = `${ratioOf(median).toFixed(2)}${pairs.length > 1 ? ` (${range})` : ""}`;
  return { what, value: ratioOf(median), text, ...limits, line: `| ${what} | ${cells.join(" | ")} |` };
}
