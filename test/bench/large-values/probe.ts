/**
 * A child process that measures latency during a load. It sends one small GET to each node every 10 ms without waiting for
 * earlier replies, so a stall shows up in every GET that it delays.
 * Fork it with a JSON ProbePlan as its argument.
 * It sends "measuring" once it has started, and answers the parent's next message with a ProbeResult.
 */

import { once } from "node:events";
import { rssAnonBytesOf } from "../harness/server-process.ts";
import { CountingClient, request } from "./client.ts";

export interface ProbePlan {
  readonly nodes: readonly { readonly port: number; readonly pid: number }[];
  /** The keys to GET, in round-robin order. */
  readonly keys: readonly string[];
}

export interface ProbeResult {
  /** The GET latencies of each node, in ascending order. */
  readonly latenciesMs: readonly (readonly number[])[];
  /** The highest RssAnon of any node. */
  readonly peakRssAnonBytes: number;
  readonly errors: readonly string[];
}

const EVERY_MS = 10;
const MEMORY_EVERY_MS = 50;
/** How long to wait for the replies to the last GETs. */
const LAST_REPLY_MS = 10_000;

process.on("disconnect", () => process.exit());
const { nodes, keys } = JSON.parse(process.argv[2] as string) as ProbePlan;
const gets = keys.map((key) => request(["GET", key]));
const probes = nodes.map(({ port }) => ({ client: new CountingClient(port), latenciesMs: [] as number[] }));
await Promise.all(probes.flatMap(({ client }) => gets.map((get) => client.send(get))));

let round = 0;
let lastRound: Promise<unknown>[] = [];
const asking = setInterval(() => {
  const get = gets[round++ % gets.length] ?? [];
  lastRound = probes.map(async ({ client, latenciesMs }) => {
    const startMs = performance.now();
    await client.send(get);
    latenciesMs.push(performance.now() - startMs);
  });
}, EVERY_MS);

let peakRssAnonBytes = 0;
setInterval(() => {
  peakRssAnonBytes = Math.max(peakRssAnonBytes, ...nodes.map(({ pid }) => rssAnonBytesOf(pid)));
}, MEMORY_EVERY_MS);

process.send?.("measuring");
await once(process, "message");
clearInterval(asking);
setTimeout(() => {
  for (const { client } of probes) client.close();
}, LAST_REPLY_MS);
await Promise.all(lastRound);
process.send?.({
  latenciesMs: probes.map(({ latenciesMs }) => latenciesMs.sort((a, b) => a - b)),
  peakRssAnonBytes,
  errors: probes.flatMap(({ client }) => client.errors),
} satisfies ProbeResult);
