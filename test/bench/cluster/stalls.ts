/**
 * Measures the longest stall that one large command causes on its leader and on the follower.
 * One client per node sends PINGs continuously, and reads the CPU time of the node's main thread after each reply.
 * Stalls are measured in CPU time, so other load on the machine hardly affects them.
 *
 *   node test/bench/cluster/stalls.ts [--root CHECKOUT] [--scale 0.1] [PATTERN]
 */

import { parseArgs } from "node:util";
import { Redis } from "ioredis";
import type { Word } from "../../support/clients/resp-client.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { say } from "../../support/say.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { cpuMsOf, longestStallMs, untilIdle } from "../harness/stall-probe.ts";

const { values, positionals } = parseArgs({
  options: { root: { type: "string" }, scale: { type: "string", default: "1" } },
  allowPositionals: true,
});
const scaled = (count: number) => Math.ceil(count * Number(values.scale));
const MEMBERS = scaled(200_000);
const BITMAP_BYTES = scaled(128 * 1024 * 1024);
const BATCH = 1000;

/** Keys without the hash tag `{a}` belong to other slots, so the commands that use them are cross-slot. */
const COMMANDS = `RENAME {a}zset zset
RENAME zset {a}zset
COPY {a}hash hash
COPY {a}list list
COPY {a}stream stream
COPY {a}zset {a}copy
ZUNIONSTORE {a}out 2 {a}zset {a}set
ZINTERSTORE out 2 {a}zset {a}set
ZRANGESTORE {a}out {a}zset 0 -1
ZUNION 2 {a}zset {a}set
SUNIONSTORE {a}out {a}set {a}none
SINTER {a}set {a}set
SORT {a}list ALPHA STORE {a}out
SORT {a}list BY {a}w:* GET #
GEOSEARCHSTORE {a}out {a}zset FROMLONLAT -180 -85 BYRADIUS 500 km
ZREMRANGEBYRANK {a}copy 1 -2
LINSERT {a}list BEFORE none x
LPOS {a}list none
LREM {a}list 0 member:7
LTRIM list 1 1
XTRIM stream MAXLEN ${MEMBERS / 2}
DUMP {a}zset
SPOP {a}set ${MEMBERS / 2}
ZPOPMIN {a}zset ${MEMBERS / 2}
SRANDMEMBER {a}wide -${scaled(20_000)}
LCS {a}text {a}text2
PFMERGE {a}hll {a}hll
BITOP NOT {a}bits {a}hole
BITOP XOR {a}out {a}bits {a}hole
BITCOUNT {a}bits
BITPOS {a}bits 0
RENAME {a}bits bits`
  .split("\n")
  .filter((line) => new RegExp(positionals[0] ?? "").test(line));

async function fill(client: RespClient): Promise<void> {
  for (let from = 0; from < MEMBERS; from += BATCH) {
    const each = (make: (i: number) => Word[]) => Array.from({ length: BATCH }, (_, i) => make((from + i) * 7919));
    await client.askAll([
      ["ZADD", "{a}zset", ...each((n) => [n % 1_000_003, `member:${n}`]).flat()],
      ["SADD", "{a}set", ...each((n) => [`member:${n}`]).flat()],
      ["HSET", "{a}hash", ...each((n) => [`field:${n}`, n]).flat()],
      ["RPUSH", "{a}list", ...each((n) => [`member:${n % 10}`]).flat()],
      ...each((n) => ["XADD", "{a}stream", "*", "n", n]),
    ]);
  }
  await client.askAll([
    ["SADD", "{a}wide", "x".repeat(10_000)],
    ["SET", "{a}text", "abc".repeat(3800)],
    ["SET", "{a}text2", "cab".repeat(3800)],
    ["SETBIT", "{a}hole", 8 * BITMAP_BYTES - 1, 1],
  ]);
}

const cluster = new BenchCluster({ nodeCount: 2, slotCount: 16, replicaCount: 2, leaders: "Together", ...values });
try {
  await cluster.start();
  const { leader, other } = await cluster.roles();
  const nodes = [leader, other];
  const filler = await RespClient.connect(leader.port);
  await fill(filler);
  filler.close();
  await untilIdle(nodes);
  const client = new Redis(leader.port, "127.0.0.1");
  say("| command | leader, ms | follower, ms | CPU of the leader, ms |\n|---|---|---|---|");
  for (const line of COMMANDS) {
    const [name = "", ...parts] = line.split(" ");
    const stop = new AbortController();
    const stalls = Promise.all(nodes.map((node) => longestStallMs(node, stop.signal)));
    const fromMs = cpuMsOf(leader);
    await client.callBuffer(name, ...parts).catch((error: Error) => say(error.message));
    const usedMs = cpuMsOf(leader) - fromMs;
    await untilIdle(nodes);
    stop.abort();
    say(`| \`${line}\` | ${[...(await stalls), usedMs].map(Math.round).join(" | ")} |`);
  }
  client.disconnect();
} finally {
  await cluster.remove();
}
