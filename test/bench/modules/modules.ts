/**
 * The benchmark `modules` compares Pika with Kvrocks on JSON documents and a Bloom filter. All data fit in each server's cache.
 */

import { RespClient } from "../../support/clients/resp-client.ts";
import { RIVAL } from "../beyond-memory/servers.ts";
import { type Judged, printJudgement } from "../harness/judgement.ts";
import { runOwnLoad } from "../harness/own-load.ts";
import { pikaNode, ServerProcess } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";
import { benchLargeDocument } from "./large-document.ts";
import { FILTER, fill, listLoads, type ModuleLoad } from "./loads.ts";

/** Kvrocks gets a quarter of this as its block cache, which matches a node's default cache size. */
const RIVAL_MEMORY_MIB = 1024;
const CLIENTS = 50;
const PIPELINE = 16;
/** The warm-up time for each load. V8 optimizes a command's code during its first few thousand calls. */
const WARM_UP_SECONDS = 1;

interface Slice {
  readonly rate: number;
  /** The server process's CPU time per request. */
  readonly cpuMicros: number;
}

interface Pace {
  readonly rounds: number;
  readonly sliceSeconds: number;
}

export async function benchModules(options: { readonly rounds: number; readonly isQuick: boolean }): Promise<string> {
  const { rounds, isQuick } = options;
  const sizes = isQuick ? { documentCount: 500, itemCount: 1e6 } : { documentCount: 5000, itemCount: 1e7 };
  const pace = { rounds, sliceSeconds: isQuick ? 0.3 : 0.8 };
  const servers: ServerProcess[] = [];
  try {
    for (const command of [pikaNode(), RIVAL.command(RIVAL_MEMORY_MIB)])
      servers.push(await ServerProcess.start(command));
    for (const { port } of servers) await withClient(port, (client) => fill(client, sizes));
    // Flush the fill's writes with SAVE, so that the flush does not slow down the first load.
    await withClient((servers[0] as ServerProcess).port, (client) => client.ask("SAVE"));
    const judged: Judged[] = [];
    const rows: string[] = [];
    for (const load of listLoads(sizes)) {
      const [own = [], rival = []] = await alternate(servers, load, pace);
      const ratio = spreadOf(own.map(({ rate }, round) => rate / (rival[round] as Slice).rate));
      judged.push({
        ...load,
        what: `${load.name}: rate against Kvrocks`,
        value: ratio.median,
        text: formatSpread(ratio, 2),
      });
      const cells = (["rate", "cpuMicros"] as const).flatMap((figure) =>
        [own, rival].map((slices) =>
          Math.round(spreadOf(slices.map((one) => one[figure])).median).toLocaleString("en"),
        ),
      );
      rows.push(`| ${load.name} | ${cells.join(" | ")} |`);
    }
    printJudgement(judged);
    const counts = await Promise.all(servers.map(({ port }) => withClient(port, (one) => one.ask("BF.CARD", FILTER))));
    await servers[1]?.remove();
    return [
      [
        "| load | pika, per second | Kvrocks, per second | pika, CPU µs | Kvrocks, CPU µs |",
        "|---|---|---|---|---|",
        ...rows,
      ].join("\n"),
      `Up to ${CLIENTS} connections with pipelines of ${PIPELINE}. The filters end with ${counts.join(" and ")} items.`,
      await benchLargeDocument((servers[0] as ServerProcess).port, rounds),
    ].join("\n\n");
  } finally {
    for (const server of servers) await server.remove();
  }
}

async function withClient<Result>(port: number, work: (client: RespClient) => Promise<Result>): Promise<Result> {
  const client = await RespClient.connect(port);
  return await work(client).finally(() => client.close());
}

/**
 * Runs a load on each server in turn.
 * Slices have a fixed duration and not a fixed request count, because the servers' rates can differ a thousandfold.
 * The other server is suspended during a slice, so that its compactions take no CPU. The order is reversed after each round.
 * @returns the slices, by server and then by round.
 */
async function alternate(servers: readonly ServerProcess[], load: ModuleLoad, pace: Pace): Promise<Slice[][]> {
  const runs = servers.map((server) => ({ server, rate: 0, slices: [] as Slice[] }));
  try {
    for (let round = -1; round < pace.rounds; round++) {
      for (const run of round % 2 === 0 ? runs : runs.toReversed()) {
        for (const server of servers) process.kill(server.pid, server === run.server ? "SIGCONT" : "SIGSTOP");
        const seconds = round < 0 ? WARM_UP_SECONDS : pace.sliceSeconds;
        const slice = await runSlice(run.server, load, { seconds, expectedRate: run.rate });
        run.rate = slice.rate;
        if (round >= 0) run.slices.push(slice);
      }
    }
  } finally {
    for (const { pid } of servers) process.kill(pid, "SIGCONT");
  }
  return runs.map(({ slices }) => slices);
}

/**
 * Runs the load for about `seconds`. Requests must be encoded in advance, so their number is estimated from `expectedRate`.
 * If they finish too early, more are sent.
 */
async function runSlice(
  server: ServerProcess,
  load: ModuleLoad,
  { seconds, expectedRate }: { readonly seconds: number; readonly expectedRate: number },
): Promise<Slice> {
  const cpuBefore = server.cpuSeconds();
  let [count, tookSeconds, rate] = [0, 0, expectedRate];
  while (tookSeconds < 0.8 * seconds) {
    const requests = PIPELINE * Math.ceil(Math.max(1, rate * (seconds - tookSeconds)) / PIPELINE);
    const shape = { port: server.port, requests, pipeline: PIPELINE, clients: CLIENTS };
    rate = (await runOwnLoad({ ...load, ...shape })).requestsPerSecond;
    count += requests;
    tookSeconds += requests / rate;
  }
  return { rate: count / tookSeconds, cpuMicros: (1e6 * (server.cpuSeconds() - cpuBefore)) / count };
}
