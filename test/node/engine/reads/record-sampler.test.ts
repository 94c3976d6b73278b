/** Compares samples of keys with a TTL with a model, while most entries of the expiry index do not lead to such a key. */

import { expect, test, vi } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import type { SampleRequest } from "../../../../node/engine/reads/record-sampler.ts";
import type { SlotSpace } from "../../../../node/engine/slot-space.ts";
import { openEnd } from "../../../support/backup/import-bench.ts";
import { openNode } from "../../../support/nodes/open-nodes.ts";
import { seedOr } from "../../../support/random-budget.ts";
import { TestDisk } from "../../../support/storage/test-data-plane.ts";

const SOON_MS = Date.now() + 3_600_000;

async function start() {
  const disk = new TestDisk();
  const node = await openNode({ disk, slots: 1, cacheBytes: 64 * 1024 * 1024 });
  const { engine } = node.plane;
  const { send } = await openEnd(node.port);
  const sample = async (among: SampleRequest["among"], count = 10_000) => {
    const request = { count, among, nowMs: 0, random: 0.5, goOn: async () => true };
    const records = await engine.sampler.sample(engine.slot(1, 0) as SlotSpace, request);
    return [...new Set(records.map(({ key }) => key))].sort();
  };
  return { send, sample, store: disk.store, flush: () => node.plane.save() };
}

const setField = (key: string, atMs: number) => ["HSETEX", key, "PXAT", String(atMs), "FIELDS", "1", "f", "v"];

test("the sampler finds every key with a TTL, including keys written into ranges that it has already passed", async () => {
  const { send, sample, flush } = await start();
  const random = new Prng(seedOr(1));
  const drawTime = () => SOON_MS + random.nextBelow(200);
  await send(Array.from({ length: 2000 }, (_, i) => setField(`k${i}`, drawTime())));
  const expected = new Set<string>();
  for (let round = 0; round < 20; round++) {
    const commands = Array.from({ length: 12 }, () => {
      const key = `k${random.nextBelow(150)}`;
      const kind = random.nextBelow(4);
      if (kind < 2) expected.add(key);
      else expected.delete(key);
      if (kind === 0) return [["SET", key, "v", "PXAT", String(drawTime())]];
      const hash = [["DEL", key], setField(key, drawTime())];
      if (kind === 1) return [...hash, ["PEXPIREAT", key, String(drawTime())]];
      return kind === 2 ? hash : [["DEL", key]];
    });
    await send(commands.flat());
    // This sample runs during the flush, so it may miss keys. Later samples must still find those keys.
    await Promise.all([random.nextBelow(3) > 0 && flush(), sample(round % 2 === 0 ? "soonest" : "volatile", 20)]);
    expect(await sample("soonest")).toEqual([...expected].sort());
    expect(await sample("volatile")).toEqual([...expected].sort());
  }
});

test("the sampler does not reread hashes with expiring fields after a flush", async () => {
  const { send, sample, store, flush } = await start();
  const set = (key: string, atMs: number) => ["SET", key, "v", "PXAT", String(atMs)];
  await send([...Array.from({ length: 2000 }, (_, i) => setField(`h${i}`, SOON_MS + i)), set("late", SOON_MS + 9000)]);
  await flush();
  expect(await sample("soonest")).toEqual(["late"]);
  await send([set("early", SOON_MS - 1), set("middle", SOON_MS + 1000)]);
  await flush();
  const getMany = vi.spyOn(store, "getMany");
  expect(await sample("soonest")).toEqual(["early", "late", "middle"]);
  expect(getMany.mock.calls.flat(2).length).toBe(3);
});

test("the sampler finds the only key with a TTL among 17,000 unflushed keys", async () => {
  const { send, sample } = await start();
  await send([
    ["EVAL", "redis.call('SET', 'one', 'v', 'EX', 1000) for i = 1, 17000 do redis.call('SET', i, 'v') end", "0"],
  ]);
  expect(await sample("volatile", 1)).toEqual(["one"]);
});
