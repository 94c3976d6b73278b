/**
 * Compares the ordered index with a model while it is enabled, disabled, built, merged and removed, two entries at a time.
 * Transactions, flushes, full disks, rollbacks and crashes happen in between.
 * After each event, the stored index entries must match the stored records.
 */

import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { BLOCK } from "../../../../node/engine/ordered/run-format.ts";
import type { RangeRead } from "../../../../node/engine/store/store.ts";
import { operation } from "../../../contract/transaction.contract.ts";
import { budget } from "../../../support/random-budget.ts";
import { EngineHarness, SLOT, TINY_CACHE_BYTES } from "../../../support/storage/engine-harness.ts";
import { type Event, event, expectFullOrClosed, Scenario } from "../../../support/storage/engine-scenario.ts";
import { MemoryStore } from "../../../support/storage/memory-store.ts";
import { checkStoredIndex } from "../../../support/storage/stored-index.ts";

const OPTIONS = { engine: { cacheBytes: TINY_CACHE_BYTES } };
const INDEX_EVENTS = [
  ...(["on", "on", "off", "step", "step", "startStep", "doubtStep", "finish"] as const),
  ...(["merge", "merge", "startMerge", "doubtMerge"] as const),
  ...(["deleteInFlush", "deleteInStep", "offInFlush"] as const),
];
type IndexEvent = (typeof INDEX_EVENTS)[number];

/** A store that simulates a remote disk: each range read returns at most two entries. */
class ShortReads extends MemoryStore {
  override readRanges(reads: readonly RangeRead[]): ReturnType<MemoryStore["readRanges"]> {
    return super.readRanges(reads.map((read) => ({ ...read, limit: 2 })));
  }
}

class IndexScenario {
  readonly scenario: Scenario;
  #step: Promise<unknown> = Promise.resolve();

  constructor(first: EngineHarness) {
    this.scenario = new Scenario(first, async () => {
      await this.#step;
      return await this.scenario.harness.crash(OPTIONS);
    });
  }

  async play(each: Event | IndexEvent): Promise<void> {
    if (typeof each === "string") await this.#playOwn(each);
    await this.scenario.play(typeof each === "string" ? { kind: "turn" } : each);
    await checkStoredIndex(this.scenario.harness.store, SLOT).catch((error: unknown) => {
      if (!(error instanceof OperatingError)) throw error;
    });
  }

  async #playOwn(each: IndexEvent): Promise<void> {
    const { engine, store, space } = this.scenario.harness;
    if (each === "on" || each === "off") return engine.indexes.set(space, each === "on");
    await this.#step;
    if (each === "finish") return await this.#finish();
    if (each === "deleteInFlush" || each === "offInFlush" || each === "deleteInStep")
      return await this.#interrupt(each);
    if (space.index?.isStored === false && each === "step") await engine.flusher.flushAll();
    const { beforeWrite } = store.faults;
    const isMerge = /merge/i.test(each);
    if (isMerge && space.index) {
      if (each !== "doubtMerge") await engine.flusher.flushAll();
      // Force a merge, as if scans had already skipped many stale entries.
      space.index.waste.staleCount = Number.POSITIVE_INFINITY;
    }
    if (each.startsWith("doubt")) {
      store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
      store.faults.keepsRefused = true;
    }
    this.#step = this.#takeStep(isMerge ? "indexMerger" : "indexBuilder");
    if (!each.startsWith("start")) await this.#step;
    Object.assign(store.faults, { beforeWrite, keepsRefused: false });
  }

  /** Changes the slot while a flush is being written, or between a build's read and its write. */
  async #interrupt(each: "deleteInFlush" | "offInFlush" | "deleteInStep"): Promise<void> {
    const { engine, store, space } = this.scenario.harness;
    const isStep = each === "deleteInStep";
    if (isStep) await engine.flusher.flushAll();
    const hook = isStep ? "delayRead" : "beforeWrite";
    const usual = store.faults[hook] ?? nextTurn;
    let flushing: Promise<void> | undefined;
    store.faults[hook] = async () => {
      store.faults[hook] = usual;
      if (each === "offInFlush") return engine.indexes.set(space, false);
      const operations = [...this.scenario.model.records.keys()].map((key) => ({ kind: "delete", key }) as const);
      await this.scenario.play({ kind: "run", operations, keeps: true });
      if (isStep) flushing = engine.flusher.flushAll();
      for (let turn = 0; turn < 10; turn++) await nextTurn();
    };
    await (isStep ? this.#takeStep() : engine.flusher.flushAll());
    store.faults[hook] = usual;
    await flushing;
  }

  #takeStep(worker: "indexBuilder" | "indexMerger" = "indexBuilder"): Promise<unknown> {
    const { engine, clock } = this.scenario.harness;
    const round = engine[worker].runRound(1);
    clock.advance(100);
    return round.catch(expectFullOrClosed);
  }

  async #finish(): Promise<void> {
    const { engine, space } = this.scenario.harness;
    // Two rounds: the index may have to be removed before it is built. After a full disk, the first flush reopens the database.
    for (let i = 0; i < 2; i++) {
      engine.noteApplied(space);
      await engine.flusher.flushAll();
      while (!(await engine.indexBuilder.runRound()));
    }
    if (space.isIndexWanted !== undefined)
      expect([space.hasKeyIndex, space.index !== undefined]).toEqual([space.isIndexWanted, space.isIndexWanted]);
  }
}

test("the ordered index matches a reference model and the stored records through builds, deletions and crashes", async () => {
  vi.spyOn(BLOCK, "entryCount", "get").mockReturnValue(2);
  onTestFinished(() => void vi.restoreAllMocks());
  const writes = fc.array(
    operation.filter(({ kind }) => ["write", "writeExpiring", "select"].includes(kind)),
    { minLength: 12, maxLength: 20 },
  );
  const events = fc.array(
    fc.oneof({ weight: 3, arbitrary: event }, { weight: 2, arbitrary: fc.constantFrom(...INDEX_EVENTS) }),
    { maxLength: 40, size: "max" },
  );
  const property = fc.property(writes, events, async (operations, drawn) => {
    const store = new ShortReads({ beforeWrite: () => nextTurn().then(nextTurn), delayRead: nextTurn });
    const played = new IndexScenario(await EngineHarness.open({ ...OPTIONS, store }));
    const first = { kind: "run", operations, keeps: true } as const;
    for (const each of [first, "on", ...drawn, "on", "finish", { kind: "flush" }] as const) await played.play(each);
    const { engine, space } = played.scenario.harness;
    expect((await checkStoredIndex(store, SLOT)).phase).toBe("complete");
    expect([space.index?.blocks, engine.stats.dirtyBytes]).toEqual([[], 0]);
    await played.scenario.harness.close();
  });
  await fc.assert(property, { numRuns: budget(30) });
});
