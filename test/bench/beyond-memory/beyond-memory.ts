/**
 * Compares a Pika node with Kvrocks on a data set larger than their memory limit.
 * The two servers take turns within each load, so that changes in the host's speed affect both.
 */

import { formatJudgement, type Judged } from "../harness/judgement.ts";
import { alternate, type LoadResult } from "./alternate.ts";
import { type DataSet, type Limits, type Load, scaleData } from "./data-sets.ts";
import type { LoadFlags } from "./load.ts";
import { KVROCKS, LimitedServer, PIKA, RIVAL } from "./servers.ts";

const LIMIT_MIB = 1024;
const SMALL_LIMIT_MIB = 256;
const SMALL_SECONDS = 20;
/** The number of one-second slices that each server runs per round. */
const SLICES = 4;
/** A slice of a fill ends after writing `sizeBytes`, which takes a few seconds. Its time limit is never reached. */
const FILL_SLICE = { sizeBytes: 64e6, seconds: 24 * 3600 };

type Pair = readonly [ours: LoadResult, theirs: LoadResult];
type Work = Pick<LoadFlags, "load" | "keys" | "bytes">;
type Row = Judged & { readonly line: string };

const METHOD = `Each server has a memory limit of ${LIMIT_MIB} MiB that includes the page cache.
Kvrocks ${KVROCKS.version} has a block cache of a quarter of the limit, memtables of 32 MiB and Snappy. Pika has its defaults.
A load has 50 connections, or 16 with a pipeline of 16. Fills send their keys in scattered order.
The servers alternate after each second, or after each ${FILL_SLICE.sizeBytes / 1e6} MB of a fill, and the one that waits is suspended. A round gives each ${SLICES} s.
Each cell gives Pika's figure and then Kvrocks's, from the round with the median ratio. Costs include the compactions that follow.`;

export async function benchBeyondMemory(
  fullData: DataSet,
  options: { readonly rounds: number; readonly dataScale: number },
): Promise<string> {
  const data = scaleData(fullData, options.dataScale);
  const servers: LimitedServer[] = [];
  try {
    for (const contender of [PIKA, RIVAL]) servers.push(await LimitedServer.start(contender, LIMIT_MIB));
    const [ours, theirs] = servers as [LimitedServer, LimitedServer];
    const bytes = data.valueBytes;
    const filled = await fill(servers, { load: "fill", keys: data.stringCount, bytes });
    const rows = [describe("fill, pipelined", [filled], data.fillLimits)];
    const space = judgeSpace(ours.databaseBytes(), theirs.databaseBytes());
    const compare = async ({ name, title, limits }: Load, keys: number): Promise<void> => {
      const slices = Array.from({ length: SLICES }, () => ({ load: name, keys, bytes, seconds: 1 }));
      const pairs: Pair[] = [];
      for (let round = 0; round < options.rounds; round++) pairs.push(await runBoth(servers, slices));
      rows.push(describe(title, pairs, limits));
    };
    for (const load of data.stringLoads) await compare(load, data.stringCount);
    for (const { name, itemCount, itemBytes } of data.collectionLoads) {
      const pair = await fill(servers, { load: `fill-${name}`, keys: itemCount, bytes: itemBytes });
      rows.push(describe(`fill of ${name.replaceAll("-", " ")}`, [pair], { goal: 1.3 }));
    }
    if (data.collectionLoads.length > 0) {
      for (const server of servers) await server.restart(LIMIT_MIB);
      for (const server of servers) await server.forgetFiles();
    }
    for (const load of data.collectionLoads) await compare(load, load.itemCount);
    const text = formatReport(data, rows, space);
    if (!data.hasSmallMemoryRun) return text;
    // Print the results so far, because the node may be OOM-killed in the small-memory run.
    process.stdout.write(`${text}\n`);
    return `${text}\n\n${await runInSmallMemory(ours, data)}`;
  } finally {
    for (const server of servers) await server.remove();
  }
}

function fill(servers: readonly LimitedServer[], work: Work): Promise<Pair> {
  const step = Math.ceil(FILL_SLICE.sizeBytes / work.bytes);
  const sliceOf = (i: number) => ({ ...work, seconds: FILL_SLICE.seconds, from: i * step, to: (i + 1) * step });
  return runBoth(
    servers,
    Array.from({ length: Math.ceil(work.keys / step) }, (_, i) => sliceOf(i)),
  );
}

async function runBoth(servers: readonly LimitedServer[], slices: readonly LoadFlags[]): Promise<Pair> {
  const pair = (await alternate(servers, slices)) as [LoadResult, LoadResult];
  process.stdout.write(`${slices[0]?.load}: ${pair.map(({ rate }) => rate.toFixed(0)).join(" against ")} a second\n`);
  return pair;
}

function formatReport(data: DataSet, rows: readonly Row[], space: Judged): string {
  const added = data.collectionLoads.map((load) => load.describe(load.itemCount)).join(" and ");
  return [
    `The data are ${data.stringCount.toLocaleString("en")} strings of ${data.valueBytes.toLocaleString("en")} B that compress to half. ${METHOD}`,
    ...(added === "" ? [] : [`Then ${added} are added. Their loads begin after a restart with cold caches.`]),
    "",
    "| load | thousand/s | p99 ms | CPU µs a command | of that, Pika's command thread | bytes read a command | bytes written a command |",
    "|---|---|---|---|---|---|---|",
    ...rows.map(({ line }) => line),
    "",
    formatJudgement([...rows, space]),
  ].join("\n");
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
  for (const { name, title } of data.stringLoads) {
    const slice = { load: name, keys: data.stringCount, bytes: data.valueBytes, seconds: SMALL_SECONDS };
    const [{ rate, p99Ms, cpuUs, readBytes, peakBytes }] = (await alternate([server], [slice])) as [LoadResult];
    const cells = [rate, p99Ms, cpuUs, readBytes, peakBytes / 2 ** 20].map((value) => value.toFixed(0));
    lines.push(`| ${title} | ${cells.join(" | ")} |`);
  }
  return lines.join("\n");
}

function describe(what: string, pairs: readonly Pair[], limits: Limits): Row {
  const ratioOf = ([ours, theirs]: Pair): number => ours.rate / theirs.rate;
  const sorted = pairs.toSorted((a, b) => ratioOf(a) - ratioOf(b));
  const median = sorted[(sorted.length - 1) >> 1] as Pair;
  const cell = (read: (result: LoadResult) => number, digits: number) =>
    median.map((one) => read(one).toFixed(digits)).join(" / ");
  const cells = [
    cell(({ rate }) => rate / 1000, 1),
    cell(({ p99Ms }) => p99Ms, 1),
    cell(({ cpuUs }) => cpuUs, 0),
    median[0].threadUs.toFixed(0),
    cell(({ readBytes }) => readBytes, 0),
    cell(({ writtenBytes }) => writtenBytes, 0),
  ];
  const range = [sorted[0], sorted.at(-1)].map((pair) => ratioOf(pair as Pair).toFixed(2)).join("–");
  const text = `${ratioOf(median).toFixed(2)}${pairs.length > 1 ? ` (${range})` : ""}`;
  return { what, value: ratioOf(median), text, ...limits, line: `| ${what} | ${cells.join(" | ")} |` };
}
