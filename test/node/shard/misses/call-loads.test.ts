/** Tests commands on many uncached keys whose values exceed the cache, on a disk that is slow in virtual time. */

import { expect, onTestFinished, test } from "vitest";
import { MAX_BLOCKED_MS, RemoteDisk } from "../../../cold-data/remote-disk.ts";
import { type Command, RespClient } from "../../../support/clients/resp-client.ts";
import { LiveNode } from "../../../support/nodes/live-node.ts";

const COUNT = 1200;
const KEYS = Array.from({ length: COUNT }, (_, i) => `key:${i}`);
const PAIRS = KEYS.flatMap((key) => [key, "new"]);
const VALUES = KEYS.map((key) => key.padEnd(1500));
const READ_MS = 10;
/** A script whose many cache misses make it too slow for its first, unsliced attempt. It then runs the command in ARGV. */
const LONG_SCRIPT = "for i = 1, 50 do redis.call('get', 'none:' .. i) end return redis.call(unpack(ARGV))";

async function startOn(disk: RemoteDisk, options: { slots: number; cacheBytes: number }) {
  const node = await disk.run(LiveNode.start({ ...options, disk, clock: disk.clock, server: { slowLogMicros: -1 } }));
  const [client, other] = [new RespClient(node.port), new RespClient(node.port)];
  const ask = async (...commands: Command[]) => (await disk.run(client.askAll(commands))).at(-1);
  const stop = async () => {
    for (const one of [client, other]) one.close();
    await disk.run(node.stop());
    expect(node.complaints).toEqual([]);
  };
  return { disk, node, engine: node.plane.engine, client, other, ask, stop };
}

async function startCold(slots: number) {
  const filler = await startOn(new RemoteDisk(), { slots, cacheBytes: 64 * 1024 * 1024 });
  const pairs = KEYS.flatMap((key, i) => [key, VALUES[i] as string]);
  await filler.ask(["MSET", ...pairs], ["HSET", "hash", ...pairs]);
  await filler.stop();
  const cold = await startOn(new RemoteDisk(filler.disk), { slots, cacheBytes: 256 * 1024 });
  onTestFinished(cold.stop);
  for (let i = 0; !cold.engine.isDiskRemote; i++) await cold.ask(["GET", `spare:${i}`]);
  cold.disk.takeUse();
  return cold;
}

const CASES: [name: string, commands: Command[], reply: unknown, keysLeft: number][] = [
  ["EXISTS", [["EXISTS", ...KEYS]], COUNT, COUNT],
  ["DEL", [["DEL", ...KEYS]], COUNT, 0],
  ["MGET", [["MGET", ...KEYS]], VALUES, COUNT],
  ["MSETEX", [["MSETEX", COUNT, ...PAIRS, "XX", "EX", 1000]], 1, COUNT],
  ["a MULTI of GETs", ["MULTI", ...KEYS.map((key) => ["GET", key]), "EXEC"], VALUES, COUNT],
  ["a MULTI of HGETs", ["MULTI", ...KEYS.map((key) => ["HGET", "hash", key]), "EXEC"], VALUES, COUNT],
  ["a MULTI of EXISTS and MGET", ["MULTI", ["EXISTS", ...KEYS], ["MGET", ...KEYS], "EXEC"], [COUNT, VALUES], COUNT],
  ["a script's DEL", [["EVAL", "return redis.call('del', unpack(ARGV))", 0, ...KEYS]], COUNT, 0],
  ["a long script's DEL", [["EVAL", LONG_SCRIPT, 0, "DEL", ...KEYS]], COUNT, 0],
  ["a long script's MGET", [["EVAL", LONG_SCRIPT, 0, "MGET", ...KEYS]], VALUES, COUNT],
];

for (const slots of [1, 4]) {
  test.each(CASES)(
    `%s over ${slots} slots overlaps its reads, and blocks nobody`,
    async (name, commands, reply, keysLeft) => {
      const { disk, engine, ask } = await startCold(slots);
      const fromMs = disk.clock.monotonicMs();
      expect(await ask(...commands)).toEqual(reply);
      const { readCount, blockedMs } = disk.takeUse();
      expect(blockedMs).toBeLessThanOrEqual(MAX_BLOCKED_MS);
      expect(readCount).toBeLessThan((name.includes(" and ") ? 2.2 : 1.2) * COUNT);
      expect(disk.clock.monotonicMs() - fromMs).toBeLessThan(0.7 * readCount * READ_MS);
      expect([await ask("DBSIZE"), engine.stats.pins]).toEqual([keysLeft + 1, 0]);
    },
  );
}

test("a DEL stays atomic and ends while another client reads, writes and flushes its keys", async () => {
  const { disk, engine, client, other, ask } = await startCold(4);
  const deleted = client.ask("DEL", ...KEYS);
  let roundCount = 0;
  let removedCount = 0;
  for (let seen: unknown = 2; seen !== 0; roundCount++) {
    removedCount += Number(await disk.run(other.ask("DEL", `key:${roundCount + 1}`)));
    await disk.run(engine.flusher.flushAll());
    seen = await disk.run(other.ask("EXISTS", "key:0", `key:${COUNT - 1}`));
    expect(seen).not.toBe(1);
  }
  expect([await disk.run(deleted), await ask("DBSIZE")]).toEqual([COUNT - removedCount, 1]);
  expect(roundCount).toBeGreaterThan(10);
  const { readCount, blockedMs } = disk.takeUse();
  expect(readCount).toBeLessThan(1.3 * COUNT);
  expect(blockedMs).toBeLessThanOrEqual(MAX_BLOCKED_MS);
});

test("PFMERGE and PFCOUNT in steps keep their registers apart", async () => {
  const { disk, client, other, ask, stop } = await startOn(new RemoteDisk(), { slots: 4, cacheBytes: 256 * 1024 });
  onTestFinished(stop);
  const elementsOf = (count: number) => Array.from({ length: count }, (_, i) => `${count}:${i}`);
  await ask(["PFADD", "a", ...elementsOf(3000)], ["PFADD", "b", ...elementsOf(4000)], "PFADD c x y z");
  const expected = [await ask("PFCOUNT c a"), await ask("PFCOUNT b")];
  const merged = client.ask("PFMERGE", "union", "c", ...Array(300).fill("a"));
  const [, counted] = await disk.run(Promise.all([merged, other.ask("PFCOUNT", ...Array(300).fill("b"))]));
  expect([await ask("PFCOUNT union"), counted]).toEqual(expected);
});

test("a killed client's command stops reading, and releases its pins", async () => {
  const { disk, engine, client, other, ask } = await startCold(1);
  const id = Number(await ask("CLIENT ID"));
  client.ask("EXISTS", ...KEYS).catch(() => undefined);
  await disk.runUntil(() => engine.stats.pins > 0);
  await disk.run(other.ask("CLIENT", "KILL", "ID", id));
  const endMs = disk.clock.monotonicMs() + (COUNT * READ_MS) / 2;
  await disk.runUntil(() => disk.clock.monotonicMs() > endMs);
  expect(engine.stats.pins).toBe(0);
  expect(disk.takeUse().readCount).toBeLessThan(COUNT / 2);
});
