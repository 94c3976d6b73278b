import { describe, expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { generationRange, KIND_PAGE } from "../../../../node/engine/format/key-codec.ts";
import { hashSlot } from "../../../../node/shard/hash/slot-hash.ts";
import { seeds } from "../../../support/random-budget.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

type Words = readonly (string | number)[];

const FAR_MS = 4_000_000_000_000;
const LARGE = "p".repeat(3000);

async function build(commands: readonly Words[]): Promise<TestDataPlane> {
  const node = await new TestDataPlane(new TestDisk(), { level: () => 3, segmentBytes: 1 << 22 }).lead(1);
  for (const words of commands) {
    if (words[0] === "SELECT") node.database = Number(words[1]);
    else expect(await node.run(0, ...words), words.slice(0, 3).join(" ")).not.toMatch(/^-/);
  }
  await node.endTurn();
  return node;
}

async function hashOf(commands: readonly Words[]): Promise<string> {
  const node = await build(commands);
  return await node
    .replica(0)
    .digest()
    .finally(() => node.plane.stop());
}

/**
 * Returns two random command sequences that produce the same data. `direct` writes it in the simplest way.
 * `winding` differs in the order of writes, the stored forms, the tree ids and the generations.
 */
function drawHistories(random: Prng): { direct: Words[]; winding: Words[] } {
  const draw = (): string[] =>
    Array.from(
      { length: 2 + random.nextBelow(random.nextBelow(2) ? 20 : 900) },
      (_, i) => `m${i}-${random.nextUint32()}`,
    );
  const [fields, members, scored, items] = [draw(), draw(), draw(), draw()];
  const text = draw().join("".padEnd(30, "t"));
  const gapBytes = 1 + random.nextBelow(600_000);
  const entries = draw().map((value, i): Words => ["XADD", "stream", `${i + 1}-0`, "f", value]);
  const group = (name: string): Words => ["XGROUP", "CREATE", "stream", name, 0];
  const read = (name: string): Words => ["XREADGROUP", "GROUP", "a", name, "COUNT", 1, "STREAMS", "stream", ">"];
  const end: Words[] = [read("x"), read("y"), ["PEXPIREAT", "hash", FAR_MS]];
  const direct: Words[] = [
    ["HSET", "hash", ...fields.flatMap((field) => [field, field])],
    ["SADD", "set", ...members],
    ["ZADD", "zset", ...scored.flatMap((member) => [member.length, member])],
    ["RPUSH", "list", ...items],
    ["SET", "string", text],
    ["SET", "sparse", `${"\0".repeat(gapBytes)}x`],
    ...entries,
    ...[group("a"), group("b"), ...end],
  ];
  const winding: Words[] = [
    ...[["RPUSH", "old", LARGE], ["FLUSHALL"], ["SELECT", 3], ["SET", "old", 1], ["FLUSHDB"]],
    ...[
      ["SETRANGE", "sparse", gapBytes, "x"],
      ["APPEND", "string", text.slice(0, 9)],
    ],
    ["APPEND", "string", text.slice(9)],
    ...[["RPUSH", "list", LARGE], ...items.toReversed().map((item) => ["LPUSH", "list", item]), ["RPOP", "list"]],
    ["ZADD", "zset", 0, LARGE, ...scored.toReversed().flatMap((member) => [member.length, member])],
    ...[
      ["ZREM", "zset", LARGE],
      ["SADD", "set", LARGE, ...members.toReversed()],
      ["SREM", "set", LARGE],
    ],
    ["HSET", "hash", LARGE, 1, ...fields.toReversed().flatMap((field) => [field, field])],
    ["HDEL", "hash", LARGE],
    ...[...entries, group("gone"), group("b"), group("a"), ["XGROUP", "DESTROY", "stream", "gone"]],
    ...[["XGROUP", "CREATECONSUMER", "stream", "a", "y"], ...end, ["SWAPDB", 0, 3]],
  ];
  return { direct, winding };
}

const CHANGES: readonly Words[] = [
  ["HSET", "hash", "new", ""],
  ["PEXPIREAT", "hash", FAR_MS + 1],
  ["PERSIST", "hash"],
  ["SPOP", "set"],
  ["ZPOPMAX", "zset"],
  ["LSET", "list", -1, "other"],
  ["LMOVE", "list", "list", "LEFT", "RIGHT"],
  ["SETRANGE", "string", 3, "#"],
  ["SETBIT", "sparse", 0, 1],
  ["APPEND", "sparse", "\0"],
  ["RENAME", "set", "other"],
  ["MOVE", "set", 1],
  ["XDEL", "stream", "2-0"],
  ["XSETID", "stream", "9999-0"],
  ["XACK", "stream", "a", "1-0"],
  ["XCLAIM", "stream", "a", "y", 0, "1-0", "JUSTID"],
  ["XGROUP", "SETID", "stream", "b", "1-0"],
  ["XGROUP", "CREATECONSUMER", "stream", "b", "z"],
];

describe.each(seeds({ first: 1, count: 6 }))("seed %i", (seed) => {
  const { direct, winding } = drawHistories(new Prng(seed));

  test("the same data has the same hash, however it was written and stored", async () => {
    expect(await hashOf(winding)).toBe(await hashOf(direct));
  });

  test("any single difference changes the hash", async () => {
    const hashes = [await hashOf(direct)];
    for (const change of CHANGES) hashes.push(await hashOf([...direct, change]));
    expect(new Set(hashes).size).toBe(hashes.length);
  });
});

test("the slot's hash ignores an expired key that is still stored", async () => {
  const node = await build([["SET", "brief", 1, "PX", 10]]);
  node.plane.setActiveExpiry(false);
  node.clock.stall(20);
  await node.run(0, "SET", "kept", 1);
  await node.endTurn();
  expect(node.replica(0).shard.recordCount).toBe(2);
  const found = await hashSlot(await node.replica(0).openStored(), { pause: () => undefined });
  expect(found).toEqual({ keyCount: 1, hash: await hashOf([["SET", "kept", 1]]) });
  await node.plane.stop();
});

test("hashing reads a large key in small steps, and reports a missing or corrupt page as damage", async () => {
  const node = await build([["RPUSH", "list", ...Array.from({ length: 300 }, () => LARGE)]]);
  let pauseCount = 0;
  await hashSlot(await node.replica(0).openStored(), { pause: () => void pauseCount++ });
  expect(pauseCount).toBeGreaterThanOrEqual(300);
  const { store } = node.disk;
  const entries = await store.iterate(generationRange(node.plane.engine.slot(TABLE, 0)?.generation ?? 0)).next(1000);
  const leaf = entries.find(({ key, value }) => key[8] === KIND_PAGE && value.length > LARGE.length);
  if (leaf === undefined) throw new Error("the list has no leaf");
  for (const value of [undefined, Buffer.alloc(5), Buffer.from(leaf.value).fill(0xff, 12)]) {
    const batch = store.newBatch();
    if (value === undefined) batch.delete(leaf.key);
    else batch.put(leaf.key, value);
    await store.write(batch, { sync: true });
    await expect(node.replica(0).digest()).rejects.toMatchObject({ code: "StoreCorrupt" });
  }
  await node.plane.stop();
});
