/** Compares bitmaps, HyperLogLogs and LCS byte by byte with redis-server, on a live node with a small cache. */

import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";
import { budget, seeds } from "../../../support/random-budget.ts";
import { bitmapFamily } from "../../../support/random-commands/bitmaps.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { hyperLogLogFamily } from "../../../support/random-commands/hyperloglogs.ts";
import { lcsFamily } from "../../../support/random-commands/lcs.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { hasRedis } from "../../../support/redis/side-by-side.ts";

type Line = readonly string[];

const BATCH_COMMANDS = 20;

describe.runIf(hasRedis)("compared with redis-server", () => {
  let redis: RedisServer;
  let node: LiveNode;
  let client: RespClient;
  beforeAll(async () => {
    redis = await RedisServer.start();
  });
  afterAll(() => redis.stop());
  beforeEach(async () => {
    node = await LiveNode.start({ slots: 1, cacheBytes: 256 * 1024 });
    client = await RespClient.connect(node.port);
    await redis.exchange([["reset"], ["flushall"]]);
  });
  afterEach(async () => {
    client.close();
    await node.stop();
  });

  const askBoth = (lines: readonly Line[]) => Promise.all([client.exchange(lines), redis.exchange(lines)]);

  /** Sends the commands to both servers, checks that their replies are equal, and returns the replies. */
  async function expectSame(lines: readonly Line[]): Promise<string[]> {
    const replies: string[] = [];
    for (let at = 0; at < lines.length; at += BATCH_COMMANDS) {
      const [ours, theirs] = await askBoth(lines.slice(at, at + BATCH_COMMANDS));
      for (const [i, reply] of ours.entries()) {
        const [own, its] = [reply.toString("latin1"), theirs[i]?.toString("latin1")];
        if (own !== its) expect(own, JSON.stringify(lines[at + i]).slice(0, 300)).toBe(its);
        replies.push(own);
      }
    }
    return replies;
  }

  async function getAtRedis(key: string): Promise<string> {
    const reply = String((await redis.exchange([["get", key]]))[0]?.toString("latin1"));
    return reply.slice(reply.indexOf("\n") + 1, -2);
  }

  const families = [
    { name: "bitmaps", family: bitmapFamily, count: 1500 },
    { name: "HyperLogLogs", family: hyperLogLogFamily, count: 400 },
    { name: "LCS", family: lcsFamily, count: 400 },
  ];
  test.each(families.flatMap((one) => seeds({ first: 1, count: 2 }).map((seed) => ({ ...one, seed }))))(
    "random commands give the same replies, and a binlog replay gives the same data: $name, seed $seed",
    async ({ family, count, seed }) => {
      const random = new RandomSource(seed);
      await askBoth([["hello", seed % 2 === 0 ? "3" : "2"]]);
      const replies = await expectSame(Array.from({ length: count }, () => family.generate(random)));
      expect(replies.filter((reply) => reply.startsWith("-")).length).toBeLessThan(count / 2);
      const { live, replayed } = await node.digests();
      expect(replayed).toEqual(live);
      expect(node.complaints).toEqual([]);
    },
  );

  test.each(seeds({ first: 1, count: 1 }))(
    "commands on large sparse bitmaps give the same replies, seed %i",
    async (seed) => {
      const random = new RandomSource(seed);
      const key = () => random.pick(["a", "b", "c"]);
      const bit = () => String(random.integer(0, 2 ** 24));
      const lines = Array.from({ length: 600 }, () => ["setbit", key(), bit(), "1"]);
      for (const operator of ["xor", "and", "not", "or"]) {
        const target = key();
        lines.push(["bitop", operator, target, key(), ...(operator === "not" ? [] : [key()])], ["bitcount", target]);
        for (let i = 0; i < 5; i++) {
          lines.push(
            ["bitcount", target, bit(), `-${bit()}`, "bit"],
            ["bitpos", target, `${i % 2}`, bit(), "-1", "bit"],
          );
        }
      }
      await expectSame([...lines, ["get", "a"], ["get", "b"], ["get", "c"]]);
    },
  );

  test("a growing HyperLogLog has the same bytes before and after it switches to the dense encoding", async () => {
    const lines = Array.from({ length: 200 }, (_, i) => [
      ["pfadd", "growing", ...Array.from({ length: i < 20 ? 80 : 1 }, (_, j) => `${i} ${j}`)],
      ["get", "growing"],
    ]);
    const replies = await expectSame(lines.flat());
    expect(replies.some((reply) => /^\$(2999|3000)\r/.test(reply))).toBe(true);
    expect(replies.at(-1)).toMatch(/^\$12304\r/);
  });

  test("a HyperLogLog that is copied from Redis with a cached count behaves the same afterwards", async () => {
    await redis.exchange([
      ["pfadd", "moved", "a", "b", "c"],
      ["pfcount", "moved"],
    ]);
    const lines = ["pfcount moved", "pfadd moved a", "get moved", "pfadd moved d", "get moved", "pfcount moved"];
    const value = await getAtRedis("moved");
    const replies = await expectSame([["set", "moved", value], ...lines.map((line) => line.split(" "))]);
    expect([replies[1], replies.at(-1)]).toEqual([":3\r\n", ":4\r\n"]);
  });

  test.each(seeds({ first: 1, count: 1 }))(
    "commands on damaged HyperLogLogs give the same replies, seed %i",
    async (seed) => {
      const random = new RandomSource(seed);
      const values: string[] = [];
      for (const count of [0, 3, 100, 1500, 4000]) {
        await redis.exchange([["pfadd", `whole${count}`, ...Array.from({ length: count }, (_, i) => `${seed} ${i}`)]]);
        values.push(await getAtRedis(`whole${count}`));
      }
      const kinds = new Set<string | undefined>();
      for (let round = 0; round < 150; round++) {
        const value = damage(random, random.pick(values));
        // Skip a value that ends in the middle of a run, because Redis would read one byte past its end.
        if (endsInHalfRun(value)) continue;
        await expectSame([
          ["set", "k", value],
          ["pfcount", "k"],
        ]);
        const lines = [`pfadd k ${round}`, "get k", "pfcount k none", "pfmerge k", "get k", "pfcount k"];
        const replies = await expectSame([["set", "k", value], ...lines.map((line) => line.split(" "))]);
        kinds.add(/^(:|-\w+)/.exec(String(replies.at(-1)))?.[0]);
      }
      expect([...kinds].sort()).toEqual(["-INVALIDOBJ", "-WRONGTYPE", ":"]);
    },
  );

  test("PFCOUNT gives the same count for register values that PFADD would never produce", async () => {
    const random = new RandomSource(1);
    const header = `HYLL${"\x00".repeat(11)}\x80`;
    for (let round = 0; round < budget(80); round++) {
      const ranks = round < 64 ? [round, round, round, round] : random.picks([0, 1, 30, 45, 50, 51, 51, 63], 4, 4);
      const group = Buffer.alloc(3);
      group.writeUIntLE(
        ranks.reduceRight((bits, rank) => 64 * bits + rank),
        0,
        3,
      );
      await expectSame([
        ["set", "k", header + group.toString("latin1").repeat(4096)],
        ["pfcount", "k"],
      ]);
    }
  });
});

function damage(random: RandomSource, value: string): string {
  const at = random.integer(random.chance(0.2) ? 0 : 16, random.chance(0.3) ? 17 : value.length);
  const added = Array.from({ length: random.integer(0, 2) }, () => String.fromCharCode(random.integer(0, 255)));
  return value.slice(0, at) + added.join("") + value.slice(at + random.pick([0, 1, 1, added.length, value.length]));
}

function endsInHalfRun(value: string): boolean {
  let at = 16;
  while (at < value.length) at += value.charCodeAt(at) >>> 6 === 1 ? 2 : 1;
  return value[4] === "\x01" && value.length > 16 && at > value.length;
}
