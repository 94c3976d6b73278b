/**
 * Compares the CPU cost of commands on cached collections of several kB with that of another checkout.
 * Most collections are at the count and size limits for storage in a single record, where that record is the most expensive.
 * The two nodes take turns, and the CPU time includes the flush.
 *
 *   node test/bench/node/cached-collections.ts CHECKOUT [rounds] [pattern]
 *
 *   --keys 100    the number of collections
 *   --length 3    sends three times as many requests
 */

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { Prng } from "../../../node/base/prng.ts";
import type { Word } from "../../support/clients/resp-client.ts";
import { runOwnLoad } from "../harness/own-load.ts";
import { pikaNode, ROOT, ServerProcess } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";

type Command = readonly Word[];

interface Case {
  readonly name: string;
  /** Returns the command that creates a key before the rounds start. */
  readonly fill?: (key: string) => Command;
  /** Returns the commands of one request. Together they must leave the collection's size unchanged. */
  readonly request: (key: string) => readonly Command[];
  readonly requestCount?: number;
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { keys: { type: "string", default: "100" }, length: { type: "string", default: "1" } },
});
const [other = ROOT, rounds = "5", pattern = ""] = positionals;
const keyCount = Number(values.keys);
const random = new Prng(1);

/** Elements per collection. One more element can be added before the collection outgrows a single record. */
const COUNT = 255;
const anyIndex = (): number => random.nextBelow(COUNT);
const text = (i: number, size: number): string => "".padEnd(size, (Math.imul(i + 1, 0x9e3779b1) >>> 0).toString(36));
const many = <T>(count: number, make: (i: number) => readonly T[]): T[] =>
  Array.from({ length: count }, (_, i) => make(i)).flat();

const hash = (key: string): Command => ["HSET", key, ...many(COUNT, (i) => [`field:${i}`, text(i, 52)])];
const set = (key: string): Command => ["SADD", key, ...many(COUNT, (i) => [text(i, 62)])];
const zset = (key: string): Command => ["ZADD", key, ...many(COUNT, (i) => [i, text(i, 54)])];
/** Builds a list whose elements vary in length, because such a list is the slowest to traverse. */
const list = (key: string, count = COUNT): Command => ["RPUSH", key, ...many(count, (i) => [text(i, 62 - (i % 3))])];
let serial = COUNT;

/**
 * Builds a case in which a list grows to 257 elements, one over the single-record limit, and then shrinks by `swing` elements.
 */
function queueCase(swing: number): Case {
  return {
    name: `queue of ${257 - swing} to 257`,
    fill: (key) => list(key, 257 - swing),
    request: (key) => [...many(swing, (i) => [["LPUSH", key, text(i, 62)]]), ...many(swing, () => [["RPOP", key]])],
    requestCount: 50_000 / swing,
  };
}

function fillCase(type: string, fill: (key: string) => Command): Case {
  return { name: `fill of a ${type}`, request: (key) => [["DEL", key], fill(key)], requestCount: 3000 };
}

const CASES: readonly Case[] = [
  { name: "HGET", fill: hash, request: (key) => [["HGET", key, `field:${anyIndex()}`]] },
  { name: "HSET", fill: hash, request: (key) => [["HSET", key, `field:${anyIndex()}`, text(serial++, 52)]] },
  { name: "SISMEMBER", fill: set, request: (key) => [["SISMEMBER", key, text(anyIndex(), 62)]] },
  {
    name: "SADD, SREM",
    fill: set,
    request: (key) => [
      ["SADD", key, text(++serial, 62)],
      ["SREM", key, text(serial, 62)],
    ],
  },
  { name: "ZSCORE", fill: zset, request: (key) => [["ZSCORE", key, text(anyIndex(), 54)]] },
  { name: "ZADD", fill: zset, request: (key) => [["ZADD", key, anyIndex(), text(anyIndex(), 54)]] },
  {
    name: "ZADD, ZREMRANGEBYRANK",
    fill: zset,
    request: (key) => [
      ["ZADD", key, ++serial, text(serial, 54)],
      ["ZREMRANGEBYRANK", key, 0, 0],
    ],
  },
  { name: "ZREVRANGE of one", fill: zset, request: (key) => [["ZREVRANGE", key, 0, 0]] },
  { name: "LINDEX -1", fill: list, request: (key) => [["LINDEX", key, -1]] },
  {
    name: "LPUSH, RPOP",
    fill: list,
    request: (key) => [
      ["LPUSH", key, text(serial++, 62)],
      ["RPOP", key],
    ],
  },
  queueCase(2),
  queueCase(100),
  fillCase("hash", hash),
  fillCase("set", set),
  fillCase("sorted set", zset),
  fillCase("list", list),
];

async function send({ port }: ServerProcess, commands: readonly Command[]): Promise<void> {
  await runOwnLoad({ port, makeRequest: () => commands, requests: 1, pipeline: 1, clients: 1 });
}

/** Returns the CPU microseconds per request. A single client sends all requests, so that none overlap on a key. */
async function sample(server: ServerProcess, { request, requestCount }: Case): Promise<number> {
  const requests = Number(values.length) * (requestCount ?? 100_000 / request("").length);
  const makeRequest = () => request(`key:${random.nextBelow(keyCount)}`);
  const before = server.cpuSeconds();
  await runOwnLoad({ port: server.port, makeRequest, requests, pipeline: 50, clients: 1 });
  await send(server, [["SAVE"]]);
  return (1e6 * (server.cpuSeconds() - before)) / requests;
}

async function compare(servers: readonly ServerProcess[], load: Case): Promise<string> {
  const sides = servers.map((server) => ({ server, samples: [] as number[] }));
  for (const server of servers) {
    await send(server, [["FLUSHALL"], ...many(keyCount, (i) => (load.fill ? [load.fill(`key:${i}`)] : []))]);
    await sample(server, load);
  }
  for (let round = 0; round < Number(rounds); round++) {
    for (const { server, samples } of round % 2 === 0 ? sides : sides.toReversed())
      samples.push(await sample(server, load));
  }
  const [theirs = [], ours = []] = sides.map(({ samples }) => samples);
  const columns = [theirs, ours, ours.map((cost, round) => cost / (theirs[round] as number))];
  return `| ${load.name} | ${columns.map((column) => formatSpread(spreadOf(column), 2)).join(" | ")} |\n`;
}

const servers: ServerProcess[] = [];
try {
  for (const root of [resolve(other), ROOT]) servers.push(await ServerProcess.start(pikaNode({ root })));
  process.stdout.write("| request | µs of CPU, the other | this one | ratio |\n|---|---|---|---|\n");
  for (const load of CASES) if (new RegExp(pattern).test(load.name)) process.stdout.write(await compare(servers, load));
} finally {
  for (const server of servers) await server.remove();
}
