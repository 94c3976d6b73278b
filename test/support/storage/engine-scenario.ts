/**
 * Applies random events, such as transactions, flushes and crashes, to a slot of the engine and to a model.
 * A list of each transaction's operations stands in for the binlog.
 * After a crash, the transactions after the applied index are run again, as in a real recovery.
 */

import * as fc from "fast-check";
import { expect } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { Transaction } from "../../../node/engine/transaction.ts";
import {
  applyOperation,
  compareWithModel,
  type Operation,
  operation,
  SlotModel,
} from "../../contract/transaction.contract.ts";
import type { EngineHarness } from "./engine-harness.ts";
import { countLongRecords } from "./stored-halves.ts";

export type Event =
  | { readonly kind: "run"; readonly operations: readonly Operation[]; readonly keeps: boolean }
  | {
      readonly kind:
        | "flush"
        | "startFlush"
        | "failFlush"
        | "doubtFlush"
        | "turn"
        | "crash"
        | "losePower"
        | "collect"
        | "shut"
        | "revert";
    };

export const event: fc.Arbitrary<Event> = fc.oneof(
  {
    weight: 10,
    arbitrary: fc.record({
      kind: fc.constant("run" as const),
      operations: fc.array(operation, { minLength: 1, maxLength: 8 }),
      keeps: fc.nat(5).map((n) => n > 0),
    }),
  },
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constantFrom(
        ...([
          "flush",
          "startFlush",
          "startFlush",
          "failFlush",
          "doubtFlush",
          "turn",
          "turn",
          "collect",
          "shut",
          "revert",
        ] as const),
        ...(["crash", "losePower"] as const),
      ),
    }),
  },
);

const expectFull = (error: unknown): void => expect(error).toMatchObject({ code: "StoreFull" });

/** Asserts that the error means a full disk, or a database that is being reopened after a full disk. */
export const expectFullOrClosed = (error: unknown): void =>
  expect(error).toMatchObject({ code: expect.stringMatching(/^(StoreFull|StoreFailed)$/) });

export class Scenario {
  harness: EngineHarness;
  model = new SlotModel();
  /** The model's state at each log index. `log[i]` leads from `states[i]` to `states[i + 1]`. */
  readonly states: SlotModel[] = [new SlotModel()];
  readonly log: (readonly Operation[])[] = [];
  readonly #flushes: Promise<void>[] = [];
  readonly #reopen: () => Promise<EngineHarness>;

  constructor(harness: EngineHarness, reopen: () => Promise<EngineHarness>) {
    this.harness = harness;
    this.#reopen = reopen;
  }

  async play(each: Event): Promise<void> {
    const { engine, store } = this.harness;
    if (each.kind === "run") await this.#run(each.operations, each.keeps);
    else if (each.kind === "flush") await engine.flusher.flushAll();
    else if (each.kind === "startFlush") this.#flushes.push(engine.flusher.flushAll().catch(() => {}));
    else if (each.kind === "failFlush") await this.#failFlush();
    else if (each.kind === "doubtFlush") await this.#failFlush(true);
    else if (each.kind === "turn") await nextTurn();
    else if (each.kind === "shut") await this.#shut();
    else if (each.kind === "collect") await this.#collect();
    else if (each.kind === "revert") await this.#replayAfter(() => engine.revert(this.harness.space));
    else {
      await this.#replayAfter(async () => {
        await engine.abandon();
        await Promise.all(this.#flushes);
        if (each.kind === "losePower") store.losePower(store.unsyncedBatchCount >>> 1);
        this.harness = await this.#reopen();
      });
    }
    await this.harness.run((tx) => compareWithModel(tx, this.model));
    if (each.kind === "flush") await countLongRecords(store, this.harness.space.flushed.generation);
    expect(this.harness.failures).toEqual([]);
  }

  async #collect(): Promise<void> {
    const { garbage, keyspaces } = this.harness.engine;
    for (const collector of [keyspaces, garbage]) await collector.runRound().catch(expectFullOrClosed);
  }

  /**
   * Fails a flush with a full disk. The dirty records must stay dirty, so that the flush after the reopen writes them all.
   * @param keepsRefused whether the failed batch reaches the disk anyway, and so appears after the reopen.
   */
  async #failFlush(keepsRefused = false): Promise<void> {
    const { engine, store } = this.harness;
    const { beforeWrite } = store.faults;
    store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
    store.faults.keepsRefused = keepsRefused;
    await engine.flusher.flushAll().catch(expectFull);
    store.faults.keepsRefused = false;
    store.faults.beforeWrite = beforeWrite ?? (async () => {});
  }

  /**
   * Fills the disk so that the database cannot even be reopened, and starts to revert the slot to its flushed state.
   * The revert must complete once the disk has room again.
   */
  async #shut(): Promise<void> {
    const { engine, store, space } = this.harness;
    const { beforeWrite } = store.faults;
    const noRoom = () => Promise.reject(new OperatingError("StoreFull", "no room"));
    store.faults.beforeWrite = store.faults.beforeOpen = noRoom;
    store.faults.keepsRefused = true;
    for (let i = 0; i < 2; i++) await engine.flusher.flushAll().catch(expectFull);
    store.faults.keepsRefused = false;
    const reading = this.harness.run((tx) => compareWithModel(tx, this.model));
    const back = this.#replayAfter(() => engine.revert(space));
    await nextTurn();
    store.faults.beforeWrite = beforeWrite ?? (async () => {});
    store.faults.beforeOpen = async () => {};
    await engine.flusher.flushAll();
    await reading;
    await back;
  }

  async #run(operations: readonly Operation[], keeps: boolean): Promise<void> {
    const before = this.harness.space.appliedIndex;
    const after = await this.harness.run((tx) => this.#apply(tx, this.model, operations), keeps);
    if (this.harness.space.appliedIndex === before) return;
    this.model = after;
    this.log.push(operations);
    this.states.push(after);
  }

  #apply(tx: Transaction, model: SlotModel, operations: readonly Operation[]): SlotModel {
    const next = model.clone();
    for (const each of operations) applyOperation(tx, next, each);
    return next;
  }

  async #replayAfter(loseMemory: () => Promise<void>): Promise<void> {
    await loseMemory();
    const applied = this.harness.space.appliedIndex;
    this.model = this.states[applied] as SlotModel;
    this.states.length = applied + 1;
    for (const operations of this.log.splice(applied)) await this.#run(operations, true);
  }
}
