/**
 * The process that measures beside a load: one small GET every 10 ms at each port, whether or not the last one was
 * answered, so a stall counts for every GET that it delays. It is forked with a ProbePlan as its argument, says when it
 * measures, and answers the next message with a ProbeResult.
 */

import { once } from "node:events";
import { rssAnonBytesOf } from "../harness/server-process.ts";
import { CountingClient, request } from "./client.ts";

export interface ProbePlan {
  readonly nodes: readonly { readonly port: number; readonly pid: number }[];
  /** Asked for in turn. */
  readonly keys: readonly string[];
}

export interface ProbeResult {
  /** For each node, ascending. */
  readonly latenciesMs: readonly (readonly number[])[];
  /** Of the node that took most. */
  readonly peakRssAnonBytes: number;
  readonly errors: readonly string[];
}

const EVERY_MS = 10;
const MEMORY_EVERY_MS = 50;
/** How long the last GETs are waited for. */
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
