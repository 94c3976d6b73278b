import { expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { CommandRegistry, dataCommands } from "../../../node/commands/registry.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import { KeptSeeds } from "../../../node/shard/kept-seeds.ts";
import { testMemory } from "../../support/limits/test-memory.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";
import { ONE_SLOT } from "../../support/storage/test-log.ts";

const registry = new CommandRegistry<never>(dataCommands);
/** More attempts than any command in this file should need. The limit keeps a broken retry from looping forever. */
const MAX_TRIES = 64;

/** Runs the commands as an EXEC on slot 0, retrying after each cache miss. Returns the outcome and the number of attempts. */
async function countTries(node: TestDataPlane, ...commands: readonly (readonly (string | number)[])[]) {
  const { shard } = node.replica(0);
  const reply = new ReplyWriter(testMemory);
  const batch = commands.map((parts) => {
    const argv = Argv.of(...parts);
    const command = registry.resolve(argv);
    if (typeof command === "string" || command.scope !== "data") throw new Error(String(command));
    return { command, argv };
  });
  for (let count = 1; count < MAX_TRIES; count++) {
    reply.rewind(0);
    const [first] = batch;
    const outcome =
      batch.length === 1 && first
        ? shard.execute(first, reply)
        : shard.executeAll({ steps: batch, table: ONE_SLOT }, reply);
    if (typeof outcome === "string") return { outcome, count };
    await outcome.loaded;
  }
  return { outcome: "endless", count: MAX_TRIES };
}

/** Returns a restarted node with an empty cache and a remote disk. Its slot has 3,000 strings and a large set. */
async function startUncached(): Promise<TestDataPlane> {
  const first = await new TestDataPlane(new TestDisk(), { cacheBytes: 8 * 1024 * 1024 }).lead(1);
  for (let i = 0; i < 3000; i++) await first.run(0, "SET", `key ${i}`, i);
  for (let i = 0; i < 20_000; i += 1000) {
    await first.run(0, "SADD", "set", ...Array.from({ length: 1000 }, (_, j) => `member ${i + j}`));
  }
  await first.endTurn();
  await first.plane.stop();
  const node = await new TestDataPlane(first.disk, { cacheBytes: 8 * 1024 * 1024 }).lead(1);
  first.disk.store.faults.onReadSync = () => node.clock.advance(1);
  for (let i = 0; !node.plane.engine.stats.isReadAsynchronous; i++) await node.run(0, "GET", `none ${i}`);
  return node;
}

test("a random command that is retried after a cache miss makes the same choice, so it needs few retries", async () => {
  const node = await startUncached();
  for (let i = 0; i < 40; i++) {
    const { outcome, count } = await countTries(node, ["RANDOMKEY"]);
    expect([outcome, count <= 3]).toEqual(["done", true]);
  }
  // SRANDMEMBER may miss once for the key's record, and once for each level of the tree.
  for (let i = 0; i < 20; i++) {
    const { outcome, count } = await countTries(node, ["SRANDMEMBER", "set"]);
    expect([outcome, count <= 5]).toEqual(["done", true]);
  }
});

test("a transaction that scans uncached keys runs in steps instead of being retried", async () => {
  const node = await startUncached();
  const scans = [0, 1, 2, 3].map((quarter) => ["SCAN", quarter * 2 ** 30, "COUNT", 300]);
  expect(await countTries(node, ...scans, ["KEYS", "*"])).toEqual({ outcome: "long", count: 1 });
});

test("a saved random seed is given once to an identical command, after its records are loaded", async () => {
  const seeds = new KeptSeeds();
  const loaded = Promise.withResolvers<void>();
  const [one, other] = [Argv.of("SRANDMEMBER", "a"), Argv.of("SRANDMEMBER", "b")];
  seeds.keep([one], 5, loaded.promise);
  seeds.keep([one], 6, loaded.promise);
  expect(seeds.take([one])).toBeUndefined();
  loaded.resolve();
  await loaded.promise;
  expect([seeds.take([other]), seeds.take([one, one])]).toEqual([undefined, undefined]);
  expect([seeds.take([one]), seeds.take([one.shared()]), seeds.take([one])]).toEqual([5, 6, undefined]);
});
