/**
 * Compares hashes with expiring fields with a model, on the real engine, with a virtual clock, flushes, crashes and the expirer.
 */

import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { type Decoded, decodeReplies } from "../../../support/clients/reply-decoder.ts";
import { HashModel, type ModelField } from "../../../support/commands/hash-model.ts";
import { hangLimitMs, seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { type Parts, runWhole } from "../../../support/storage/test-run.ts";

const KEYS = ["a", "b", "c"];
const STEP_COUNT = 700;
/** The cache is small, so that commands have cache misses. */
const OPTIONS = { cacheBytes: 96 * 1024, segmentBytes: 1024 * 1024 };
/** The offset (`at`) and the values of the kind byte, which follows the generation in a database key (docs/formats/keys.md). */
const KIND = { at: 8, record: 1, page: 2, expiry: 3 } as const;

class World {
  readonly model = new HashModel();
  readonly random: RandomSource;
  node: TestDataPlane;
  key = "a";
  readonly #nameCount: number;

  constructor(node: TestDataPlane, seed: number, nameCount: number) {
    this.node = node;
    this.random = new RandomSource(seed);
    this.#nameCount = nameCount;
    this.model.nowMs = node.clock.wallMs();
  }

  get fields(): Map<string, ModelField> {
    return this.model.fieldsOf(this.key);
  }

  async ask(...parts: Parts): Promise<Decoded> {
    return decodeReplies(Buffer.from(await this.node.run(0, ...parts), "latin1"))[0] as Decoded;
  }

  async expectReply(parts: Parts, wanted: Decoded): Promise<void> {
    expect(await this.ask(...parts), parts.join(" ").slice(0, 200)).toEqual(wanted);
  }

  names(): string[] {
    const count = this.random.integer(1, this.random.pick([2, 2, Math.ceil(this.#nameCount / 2)]));
    return Array.from({ length: count }, () => `f${this.random.integer(1, this.#nameCount)}`);
  }

  pairs(): [string, string][] {
    const sizes = [1, 1, 1, 3, this.random.chance(0.02) ? 16_376 : 15];
    return this.names().map((name) => [name, String(this.random.integer(1, 9)).repeat(this.random.pick(sizes))]);
  }

  /** Picks an expiry from a few fixed offsets, so that fields often expire together, and exactly at the clock's next value. */
  time(): number {
    return this.model.nowMs + this.random.pick([0, 1, 50, 100, 100, 400, 3000]);
  }
}

const listOf = (names: readonly string[]): Parts => ["FIELDS", names.length, ...names];
const sortedPairs = (flat: Decoded) =>
  (flat as string[]).flatMap((name, i, all) => (i % 2 === 0 ? [`${name}=${all[i + 1]}`] : [])).sort();
const wantedPairs = ({ fields }: World) => [...fields].map(([name, { value }]) => `${name}=${value}`).sort();

async function expire(world: World): Promise<void> {
  const { key, model, random } = world;
  const [names, atMs, condition] = [world.names(), world.time(), random.pick(["", "", "NX", "XX", "GT", "LT"])];
  const visit = (field: ModelField) => {
    const oldMs = field.atMs || Number.POSITIVE_INFINITY;
    const isRefused = { NX: field.atMs !== 0, XX: field.atMs === 0, GT: atMs <= oldMs, LT: atMs >= oldMs }[condition];
    if (isRefused) return 0;
    field.atMs = atMs;
    return atMs > model.nowMs ? 1 : 2;
  };
  const head = random.chance(0.5) ? ["HPEXPIRE", key, atMs - model.nowMs] : ["HPEXPIREAT", key, atMs];
  const parts = [...head, ...(condition ? [condition] : []), ...listOf(names)];
  await world.expectReply(parts, model.each(key, names, { absent: -2, visit }));
}

async function setWithExpiry(world: World): Promise<void> {
  const { key, model, random, fields } = world;
  const [pairs, condition] = [world.pairs(), random.pick(["", "", "", "FNX", "FXX"])];
  const atMs = random.chance(0.2) ? "keep" : world.time();
  const isAllowed = condition === "" || pairs.every(([name]) => fields.has(name) === (condition === "FXX"));
  if (isAllowed) model.set(key, pairs, atMs);
  const options = [...(condition ? [condition] : []), ...(atMs === "keep" ? ["KEEPTTL"] : ["PXAT", atMs])];
  await world.expectReply(["HSETEX", key, ...options, "FIELDS", pairs.length, ...pairs.flat()], Number(isAllowed));
}

/**
 * Returns a test step that runs a command on random fields, and compares its reply with the model.
 * `make` returns the command, the fields' new expiry (1 if it is in the past), a function from a field's old state to its reply,
 * and the reply for a missing field.
 */
function overFields(
  make: (world: World) => [Parts, atMs: number | undefined, (field: ModelField) => Decoded, Decoded],
) {
  return async (world: World): Promise<void> => {
    const names = world.names();
    const [[name = "", ...options], atMs, replyOf, absent] = make(world);
    const visit = (field: ModelField) => {
      const reply = replyOf(field);
      field.atMs = atMs ?? field.atMs;
      return reply;
    };
    const wanted = world.model.each(world.key, names, { absent, visit });
    await world.expectReply([name, world.key, ...options, ...listOf(names)], wanted);
  };
}

async function readWhole(world: World): Promise<void> {
  const { key, fields, model, random } = world;
  expect(sortedPairs(await world.ask("HGETALL", key))).toEqual(wantedPairs(world));
  await world.expectReply(["HLEN", key], fields.size);
  await world.expectReply(["PEXPIRETIME", key], model.expiryOf(key));
  await world.expectReply(["TYPE", key], fields.size > 0 ? "hash" : "none");
  const scanned: string[] = [];
  for (let cursor = "0", isFirst = true; isFirst || cursor !== "0"; isFirst = false) {
    const [next, found] = (await world.ask("HSCAN", key, cursor, "COUNT", 60, "NOVALUES")) as [string, string[]];
    scanned.push(...found);
    cursor = next;
  }
  expect(scanned.sort()).toEqual([...fields.keys()].sort());
  const [, ranged] = (await world.ask("HSCANX", key, "", "COUNT", 10_000)) as Decoded[];
  expect(sortedPairs(ranged as Decoded)).toEqual(wantedPairs(world));
  const count = random.pick([1, 3, -3, -500, 500]);
  const picked = sortedPairs(await world.ask("HRANDFIELD", key, count, "WITHVALUES"));
  expect(wantedPairs(world)).toEqual(expect.arrayContaining([...new Set(picked)]));
  const wantedCount = count < 0 && fields.size > 0 ? -count : Math.min(Math.abs(count), fields.size);
  expect(count > 0 ? new Set(picked).size : picked.length).toBe(wantedCount);
  const one = await world.ask("HRANDFIELD", key);
  expect(fields.size === 0 ? one === null : fields.has(one as string)).toBe(true);
}

async function transfer(world: World): Promise<void> {
  const { key, model, random, node } = world;
  const target = random.pick(KEYS.filter((other) => other !== key));
  if (!model.copy(key, target)) return await world.expectReply(["DUMP", key], null);
  const way = random.pick(["copy", "rename", "restore"]);
  if (way === "copy") return await world.expectReply(["COPY", key, target, "REPLACE"], 1);
  if (way === "rename") {
    world.fields.clear();
    return await world.expectReply(["RENAME", key, target], "OK");
  }
  const payload = Buffer.from((await world.ask("DUMP", key)) as string, "latin1");
  const argv = Argv.of("RESTORE", target, Math.max(0, model.expiryOf(key)), payload, "REPLACE", "ABSTTL");
  expect(await runWhole(node.replica(0).shard, argv)).toBe("+OK\r\n");
}

async function passTime(world: World): Promise<void> {
  const { node, random, model } = world;
  await node.endTurn();
  const byMs = random.pick([1, 49, 50, 100, 500]);
  // `stall` advances the clock without firing timers, so expired fields stay stored.
  if (random.chance(0.6)) node.clock.stall(byMs);
  else await node.clock.advanceAsync(byMs);
  await node.endTurn();
  model.nowMs = node.clock.wallMs();
}

async function crash(world: World): Promise<void> {
  const { node, random, model } = world;
  await node.endTurn();
  if (random.chance(0.6)) return await node.plane.save();
  expect(node.fatals).toEqual([]);
  world.node = await new TestDataPlane(await node.die(), OPTIONS, model.nowMs).lead(1);
}

const ACTIONS: readonly ((world: World) => Promise<void>)[] = [
  ...[expire, expire, setWithExpiry, setWithExpiry, setWithExpiry, readWhole, readWhole, passTime, passTime],
  overFields(({ model }) => [["HPTTL"], undefined, ({ atMs }) => (atMs ? atMs - model.nowMs : -1), -2]),
  overFields(() => [["HEXPIRETIME"], undefined, ({ atMs }) => (atMs ? Math.ceil(atMs / 1000) : -1), -2]),
  overFields(() => [["HPERSIST"], 0, ({ atMs }) => (atMs ? 1 : -1), -2]),
  overFields(() => [["HGETDEL"], 1, ({ value }) => value, null]),
  overFields((world, atMs = world.time()) => [["HGETEX", "PXAT", atMs], atMs, ({ value }) => value, null]),
  (world, pairs = world.pairs()) =>
    world.expectReply(["HSET", world.key, ...pairs.flat()], world.model.set(world.key, pairs, 0)),
  (world, names = world.names(), { fields } = world) =>
    world.expectReply(["HDEL", world.key, ...names], names.filter((name) => fields.delete(name)).length),
  async (world) => {
    const [name = ""] = world.names();
    const old = world.fields.get(name)?.value ?? "0";
    if (old.length > 15) return await world.expectReply(["HSETNX", world.key, name, "x"], 0);
    world.model.set(world.key, [[name, String(Number(old) + 1)]], "keep");
    await world.expectReply(["HINCRBY", world.key, name, 1], Number(old) + 1);
  },
  async (world) => {
    const atMs = world.model.nowMs + world.random.pick([100, 400, 9000]);
    const rare = [
      transfer,
      transfer,
      crash,
      () => world.expectReply(["PEXPIREAT", world.key, atMs], world.model.expireKey(world.key, atMs)),
    ];
    await world.random.pick(rare)(world);
  },
];

/** Runs the expirer and the garbage collector until both are done. Returns the number of database entries of each kind. */
async function collect({ node }: World): Promise<Record<string, number>> {
  const { engine } = node.plane;
  const { shard } = node.replica(0);
  shard.advanceTime();
  await node.endTurn();
  while (!(await engine.expirer.runRound()));
  await node.endTurn();
  await node.plane.save();
  while (!(await engine.garbage.runRound()));
  const iterator = node.disk.store.iterate({ gte: Buffer.of(0, 0, 0, 0, 0, 0, 0, 1), lt: Buffer.of(1) });
  const kinds = (await iterator.next(1_000_000)).map(({ key }) => key[KIND.at]);
  await iterator.close();
  const countOf = (kind: number) => kinds.filter((one) => one === kind).length;
  return { records: countOf(KIND.record), pages: countOf(KIND.page), expiries: countOf(KIND.expiry) };
}

const CASES = seeds({ first: 1, count: 1 }).flatMap((seed) => [4, 60, 500].map((count) => [seed, count] as const));

test.each(CASES)(
  "random field expiry commands agree with a reference model (seed %i, hashes of up to %i fields)",
  { timeout: hangLimitMs() },
  async (seed, nameCount) => {
    const world = new World(await new TestDataPlane(new TestDisk(), OPTIONS).lead(1), seed, nameCount);
    for (let step = 0; step < STEP_COUNT; step++) {
      world.key = world.random.pick(KEYS);
      await world.random.pick(ACTIONS)(world);
    }
    await world.node.endTurn();
    world.node.clock.stall(10_000);
    world.model.nowMs += 10_000;
    await world.node.endTurn();
    const liveCount = KEYS.filter((key) => world.model.fieldsOf(key).size > 0).length;
    expect(await collect(world)).toMatchObject({ records: liveCount, expiries: 0 });
    for (world.key of KEYS) await readWhole(world);
    await world.ask("DEL", ...KEYS);
    expect(await collect(world)).toEqual({ records: 0, pages: 0, expiries: 0 });
    expect(world.node.plane.engine.slot(TABLE, 0)).toMatchObject({ keyCount: 0, expiringCount: 0 });
    expect(world.node.fatals).toEqual([]);
  },
);
