/** Compares a slot with a model while sweeps, flushes, crashes and rollbacks overlap with its writes. */

import assert from "node:assert/strict";
import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { Prng } from "../../../../node/base/prng.ts";
import type { Transaction } from "../../../../node/engine/transaction.ts";
import { seeds } from "../../../support/random-budget.ts";
import { lookUp, replace, SIZES, SweptSlot, sizeOf } from "../../../support/storage/swept-slot.ts";

const DATABASES = 3;
const KEY_COUNT = 24;
const STEPS = 400;

type Value = { readonly sizeBytes: number; readonly expireAtMs: number };
type Model = Map<string, Value>[];

class Story {
  readonly slot: SweptSlot;
  readonly #random: Prng;
  /** The model's contents of all databases after each log entry. */
  readonly #history: Model[] = [Array.from({ length: DATABASES }, () => new Map())];
  #jobs = new Map<string, Promise<unknown>>();
  sweptCount = 0;
  blindCount = 0;

  constructor(slot: SweptSlot, seed: number) {
    this.slot = slot;
    this.#random = new Prng(seed);
  }

  /** The live keys of each database. */
  get live(): Model {
    const isLive = ([, { expireAtMs }]: [string, Value]) => expireAtMs === 0 || expireAtMs > this.slot.harness.nowMs;
    return (this.#history[this.slot.space.appliedIndex] as Model).map((keys) => new Map([...keys].filter(isLive)));
  }

  async step(): Promise<void> {
    const { slot } = this;
    const draw = this.#random.nextBelow(100);
    if (draw < 55) await this.#transact();
    else if (draw < 67) this.#start("flush", () => slot.engine.flusher.flushAll());
    else if (draw < 82) this.#start("sweep", () => slot.engine.sweeper.runRound(1 + this.#random.nextBelow(3)));
    else if (draw < 84) this.#start("expiry", () => slot.engine.expirer.runRound(1));
    else if (draw < 86) this.#start("garbage", () => slot.engine.keyspaces.runRound(2));
    else if (draw < 96) slot.pass(this.#random.nextBelow(8000));
    else if (draw < 98) await slot.engine.revert(slot.space);
    else {
      await this.finishJobs();
      await slot.crash();
      this.slowDown();
    }
    if (this.#random.nextBelow(2) === 0) await nextTurn();
    this.blindCount += Number(!slot.space.hasExactCounts);
    this.sweptCount = Math.max(this.sweptCount, slot.engine.sweeper.readCount);
  }

  /** Empties the cache, and lets the stored keys expire. Expiry is then so far behind that an exact slot is swept too. */
  async fallBehind(): Promise<void> {
    for (let count = 0; count < 20; count++) await this.#transact();
    await this.finishJobs();
    await this.slot.restart();
    this.slowDown();
    // The lag is unknown until the expirer has found the first expiry.
    this.slot.pass(0);
    await this.slot.engine.expirer.runRound();
    this.slot.pass(40_000);
    this.#start("sweep", () => this.slot.sweep(1000));
  }

  /** Makes database reads and writes take a few event-loop iterations, so that they overlap with commands. */
  slowDown(): void {
    const wait = async () => {
      for (let turns = this.#random.nextBelow(4); turns > 0; turns--) await nextTurn();
    };
    Object.assign(this.slot.harness.store.faults, { delayRead: wait, beforeWrite: wait });
    if (this.#random.nextBelow(2) === 0) this.slot.harness.slowReads(1000);
  }

  async finishJobs(): Promise<void> {
    await Promise.all(this.#jobs.values());
  }

  #start(name: string, job: () => Promise<unknown>): void {
    if (!this.#jobs.has(name))
      this.#jobs.set(
        name,
        job().then(() => this.#jobs.delete(name)),
      );
  }

  async #transact(): Promise<void> {
    const seed = this.#random.nextUint32();
    const keeps = this.#random.nextBelow(10) > 0;
    const { harness, space } = this.slot;
    const { appliedIndex } = space;
    const model = await harness.run((tx) => {
      const [random, changed] = [new Prng(seed), this.live];
      for (let count = 1 + random.nextBelow(4), key = ""; count > 0; count--) {
        if (key === "" || random.nextBelow(2) === 0) {
          key = `k${random.nextBelow(KEY_COUNT)}`;
          tx.database = random.nextBelow(4) === 0 ? random.nextBelow(DATABASES) : 0;
        }
        operate(tx, { key, model: changed, random });
        assert.ok(tx.recordCount() >= (changed[tx.database]?.size as number), "a count is never too low");
      }
      return changed;
    }, keeps);
    if (space.appliedIndex > appliedIndex) this.#history[space.appliedIndex] = model;
  }
}

function operate(tx: Transaction, { key, model, random }: { key: string; model: Model; random: Prng }): void {
  const keys = model[tx.database] as Map<string, Value>;
  const draw = random.nextBelow(200);
  if (draw < 120) {
    const sizeBytes = [SIZES.short, SIZES.short, SIZES.long, SIZES.tree][random.nextBelow(4)] as number;
    const value = {
      sizeBytes: sizeBytes + draw,
      expireAtMs: draw % 2 === 0 ? 0 : tx.nowMs + 1 + random.nextBelow(30_000),
    };
    replace(tx, key, value);
    keys.set(key, value);
  } else if (draw < 145) {
    const record = lookUp(tx, key, "header");
    assert.equal(record.exists, keys.delete(key));
    if (record.exists) record.delete(tx);
  } else if (draw < 170) assert.equal(sizeOf(tx, key), keys.get(key)?.sizeBytes);
  else if (draw < 198) assert.equal(lookUp(tx, key, "header").expireAtMs, keys.get(key)?.expireAtMs ?? 0);
  else if (draw === 198) {
    tx.flushDatabase();
    keys.clear();
  } else {
    tx.swapDatabases(0, 1);
    model.splice(0, 2, model[1] as typeof keys, model[0] as typeof keys);
  }
}

test.each([
  { kind: "an exact", isApproximate: false },
  { kind: "an approximate", isApproximate: true },
])("$kind slot answers as a model does, and ends with exact counts and no garbage", async ({ isApproximate }) => {
  const totals = { swept: 0, blind: 0 };
  for (const seed of seeds({ first: 1, count: 12 })) {
    const slot = await SweptSlot.open({ isApproximate, engine: { cacheBytes: 96 * 1024 } });
    const story = new Story(slot, seed);
    story.slowDown();
    for (let step = 0; step < STEPS; step++) await (step % 100 === 50 ? story.fallBehind() : story.step());
    await story.finishJobs();
    slot.pass(30_000);
    await slot.settle();
    const values = story.live.flatMap((keys) => [...keys.values()]);
    const { space } = slot;
    const isOf = (sizeBytes: number) => (value: Value) =>
      value.sizeBytes >= sizeBytes && value.sizeBytes < 2 * sizeBytes;
    expect(await slot.countStored(), `seed ${seed}`).toMatchObject({
      records: values.length,
      bodies: values.filter(isOf(SIZES.long)).length,
      expiries: 0,
      droppedTrees: 0,
    });
    expect([space.keyCount, space.expiringCount, space.hasExactCounts], `seed ${seed}`).toEqual([
      values.length,
      0,
      true,
    ]);
    for (const [database, keys] of story.live.entries()) {
      await slot.harness.run((tx) => {
        tx.database = database;
        assert.equal(tx.recordCount(), keys.size);
        for (const key of keys.keys()) lookUp(tx, key, "header").delete(tx);
      });
    }
    await slot.settle();
    expect([space.sizeBytes, (await slot.countStored()).pages, slot.harness.failures], `seed ${seed}`).toEqual([
      0,
      0,
      [],
    ]);
    totals.swept += story.sweptCount;
    totals.blind += story.blindCount;
  }
  expect([totals.swept > 0, totals.blind > 0]).toEqual([true, isApproximate]);
});
