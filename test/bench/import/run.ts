/**
 * Benchmarks `pika import --follow` from a redis-server under write load into a node. Linux only. It measures:
 * - the write pause that `finish` needs;
 * - the import's peak memory, compared with a run with a tenth of the keys;
 * - the rate of the first copy, compared with another checkout's plain import, in alternating rounds with a tenth of the keys.
 *
 *   node test/bench/import/run.ts CHECKOUT [--keys 5000000] [--writes 5000] [--rounds 3]
 */

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { RespClient } from "../../support/clients/resp-client.ts";
import { PikaProcess } from "../../support/processes/pika-process.ts";
import { run, succeed } from "../../support/processes/program.ts";
import { say } from "../../support/say.ts";
import { printJudgement } from "../harness/judgement.ts";
import {
  cpuSecondsOf,
  measurePeakBytes,
  pause,
  pikaNode,
  REDIS,
  ROOT,
  ServerProcess,
} from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";
import { compareEnds, fill, WriteLoad } from "./live-source.ts";

interface Source {
  readonly server: ServerProcess;
  readonly client: RespClient;
  readonly keyCount: number;
}

/** One import into a new node. */
interface Round {
  readonly source: Source;
  readonly node: ServerProcess;
  readonly target: RespClient;
  readonly load: WriteLoad;
  readonly importer: PikaProcess;
  readonly stateFile: string;
}

interface Followed {
  readonly keysPerSecond: number;
  readonly pauseSeconds: number;
  readonly peakBytes: number;
}

/** How long the writes continue after the import has caught up. */
const FOLLOW_MS = 3000;
const PATIENCE_MS = 600_000;
const POLL_MS = 20;
const USAGE = "usage: node test/bench/import/run.ts CHECKOUT [--keys 5000000] [--writes 5000] [--rounds 3]";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    keys: { type: "string", default: "5000000" },
    writes: { type: "string", default: "5000" },
    rounds: { type: "string", default: "3" },
  },
});
const keyCount = Number(values.keys);
const roundCount = Number(values.rounds);
const writesPerSecond = Number(values.writes);
if (positionals.length !== 1 || !(keyCount >= 10 && roundCount >= 1 && writesPerSecond >= 0)) throw new Error(USAGE);
const otherRoot = resolve(positionals[0] ?? "");
if (!existsSync(join(otherRoot, "bin/pika"))) throw new Error(`${otherRoot} is no checkout: it has no bin/pika`);

function formatCount(count: number): string {
  return Math.round(count).toLocaleString("en-US");
}

async function withSource<Result>(keyCount: number, work: (source: Source) => Promise<Result>): Promise<Result> {
  const args = (port: number, directory: string) => [...REDIS.args(port, directory), "--appendonly", "no"];
  const server = await ServerProcess.start({ ...REDIS, args });
  try {
    const client = await RespClient.connect(server.port);
    await fill(client, keyCount);
    return await work({ server, client, keyCount });
  } finally {
    await server.remove();
  }
}

async function withRound<Result>(
  source: Source,
  { root, flags }: { readonly root: string; readonly flags: readonly string[] },
  work: (round: Round) => Promise<Result>,
): Promise<Result> {
  const node = await ServerProcess.start(pikaNode());
  const load = new WriteLoad(source.keyCount);
  const stateFile = join(node.directory, "state.json");
  const urls = [source.server, node].map(({ port }) => `redis://127.0.0.1:${port}`);
  load.start(source.server.port, writesPerSecond);
  const importer = new PikaProcess(["import", ...urls, ...flags, "--state-file", stateFile], {
    program: [join(root, "bin/pika")],
  });
  try {
    return await work({ source, node, target: await RespClient.connect(node.port), load, importer, stateFile });
  } finally {
    await importer.stop("SIGKILL");
    await node.kill("SIGKILL");
    await node.remove();
    await load.stop();
  }
}

/** Returns the copy's keys per second, timed from the import's "target: " line until the target has all the filled keys. */
async function measureCopy(name: string, { source, node, target, importer }: Round): Promise<number> {
  await importer.says("target: ", PATIENCE_MS);
  const readCpu = () => [importer, source.server, node].map((one) => cpuSecondsOf(one.pid));
  const before = readCpu();
  const startMs = performance.now();
  while (Number(await target.ask("DBSIZE")) < source.keyCount) {
    if (importer.hasEnded) throw new Error(`the import ended too early:\n${importer.lastOutput}`);
    await pause(POLL_MS);
  }
  const keysPerSecond = (1000 * source.keyCount) / (performance.now() - startMs);
  const cpu = readCpu().map((seconds, at) => ((1e6 * (seconds - (before[at] ?? 0))) / source.keyCount).toFixed(1));
  const costs = `µs of CPU a key: import ${cpu[0]}, source ${cpu[1]}, node ${cpu[2]}`;
  say(`${name}, ${formatCount(source.keyCount)} keys: ${formatCount(keysPerSecond)} keys/s; ${costs}`);
  return keysPerSecond;
}

/** Measures the other checkout's plain import. Excludes its second pass, which looks for missing keys. */
function measureOther(source: Source): Promise<number> {
  return withRound(source, { root: otherRoot, flags: [] }, (round) => measureCopy("the other import", round));
}

function measureFollow(source: Source): Promise<Followed> {
  return withRound(source, { root: ROOT, flags: ["--follow"] }, async (round) => {
    const { importer, load, target, stateFile } = round;
    const keysPerSecond = await measureCopy("--follow", round);
    await importer.says("in sync: ", PATIENCE_MS);
    await pause(FOLLOW_MS);
    const reachedWrites = await load.stop();
    const lastWriteMs = performance.now();
    const ended = measurePeakBytes(importer);
    const finished = succeed(run(join(ROOT, "bin/pika"), ["import", "finish", "--state-file", stateFile]));
    const [endMs, peakBytes] = await Promise.all([finished.then(() => performance.now()), ended]);
    const pauseSeconds = (endMs - lastWriteMs) / 1000;
    const comparedCount = await compareEnds([source.client, target], source.keyCount, load.recent);
    const figures = [
      `${formatCount(reachedWrites)} writes/s`,
      `pause ${pauseSeconds.toFixed(2)} s`,
      `peak memory ${formatCount(peakBytes / 2 ** 20)} MiB`,
      `full passes: ${importer.output.match(/^full pass \d+: /gm)?.length}`,
      `the key count and ${formatCount(comparedCount)} keys are equal`,
    ];
    say(`  ${figures.join("; ")}`);
    return { keysPerSecond, pauseSeconds, peakBytes };
  });
}

const small = await withSource(Math.round(keyCount / 10), async (source) => {
  const rounds: (Followed & { readonly ratio: number })[] = [];
  for (let number = 0; number < roundCount; number++) {
    const before = number % 2 === 0 ? await measureOther(source) : undefined;
    const ours = await measureFollow(source);
    rounds.push({ ...ours, ratio: ours.keysPerSecond / (before ?? (await measureOther(source))) });
  }
  return rounds;
});
const large = await withSource(keyCount, measureFollow);
const growth = large.peakBytes / spreadOf(small.map(({ peakBytes }) => peakBytes)).median;
const ratio = spreadOf(small.map((round) => round.ratio));
say("");
printJudgement([
  {
    what: `seconds from the last write to the end of finish, ${formatCount(keyCount)} keys`,
    value: large.pauseSeconds,
    text: large.pauseSeconds.toFixed(2),
    floor: 10,
    goal: 2,
    isCost: true,
  },
  {
    what: "the import's peak memory, against a tenth of the keys",
    value: growth,
    text: growth.toFixed(2),
    floor: 1.5,
    goal: 1,
    isCost: true,
  },
  {
    what: `rate of the first copy, against the other import, both with ${formatCount(keyCount / 10)} keys`,
    value: ratio.median,
    text: formatSpread(ratio, 2),
    floor: 0.8,
    goal: 2,
  },
]);
