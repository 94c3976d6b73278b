/** Tests `TimeAccount` in virtual time. The test sets each step's duration, and each tick is a real event-loop iteration. */

import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { Pace } from "../../../../node/base/time/pace.ts";
import { REPLAY_ALLOWANCE, TICK_MS, TimeAccount } from "../../../../node/base/time/time-account.ts";
import { WORK_KINDS, type WorkKind } from "../../../../node/base/time/work-kinds.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const KINDS = Object.keys(WORK_KINDS) as WorkKind[];

interface Worker {
  readonly kind: WorkKind;
  readonly table?: number;
  readonly stepMs: () => number;
  /** Returns whether the worker waits for a disk read after the current step. */
  readonly reads?: () => boolean;
}

/** A simulated thread whose workers always have more background work. */
class Thread {
  readonly clock = new VirtualClock();
  readonly account = new TimeAccount(this.clock);
  readonly foreground = { answeredCount: 0, schedule: () => {} };
  /** For each tick, the steps that the workers ran in it. */
  readonly ticks: { readonly worker: Worker; readonly ms: number }[][] = [[]];
  #isOver = false;

  constructor(workers: readonly Worker[]) {
    this.account.useForeground(this.foreground);
    for (const worker of workers) void this.#work(worker);
  }

  /**
   * Runs `tickCount` ticks. In each tick, client commands take `commandMs()` ms.
   * After a tick without background work, the clock jumps to the next timer.
   */
  async run(tickCount: number, commandMs: () => number = () => 0): Promise<this> {
    for (let i = 0; i < tickCount; i++) {
      await nextTurn();
      if (this.ticks.at(-1)?.length === 0) this.clock.step();
      this.ticks.push([]);
      const ms = commandMs();
      if (ms > 0) this.foreground.answeredCount++;
      this.clock.advance(ms);
    }
    this.#isOver = true;
    return this;
  }

  msOf(isCounted: (worker: Worker) => boolean, steps = this.ticks.flat()): number {
    return steps.reduce((sum, { worker, ms }) => sum + (isCounted(worker) ? ms : 0), 0);
  }

  async #work(worker: Worker): Promise<void> {
    const pace = new Pace(this.account, worker.kind, worker.table);
    for (;;) {
      if (pace.isOver()) await pace.nextSlice();
      if (this.#isOver) return;
      const ms = worker.stepMs();
      this.clock.stall(ms);
      this.ticks.at(-1)?.push({ worker, ms });
      if (worker.reads?.()) await nextTurn();
    }
  }
}

const steady = (kind: WorkKind): Worker => ({ kind, stepMs: () => 0.25 });

test.each(Array.from({ length: 40 }, (_, i) => i + 1))(
  "random background work stays within its time budget, and no worker starves: seed %i",
  async (seed) => {
    const random = new Prng(seed);
    const longestStepMs = [0.1, 0.5, 2][seed % 3] as number;
    const longestCommandMs = [0, 0.3, 4, 40][seed % 4] as number;
    const workers = Array.from({ length: 1 + random.nextBelow(40) }, (): Worker => {
      const readShare = random.nextBelow(3) * 0.1;
      return {
        kind: KINDS[random.nextBelow(KINDS.length)] as WorkKind,
        table: random.nextBelow(3),
        stepMs: () => longestStepMs * (0.1 + 0.9 * random.nextFloat()),
        reads: () => random.nextFloat() < readShare,
      };
    });
    const thread = await new Thread(workers).run(400, () => longestCommandMs * random.nextFloat());
    const { ticks, account } = thread;

    // The test's ticks are not aligned with those of `TimeAccount`, so n ticks here overlap n + 1 ticks there.
    const tickMs = TICK_MS + longestStepMs;
    // The workers' tables compete for the thread, so the time of a "command" worker counts as command time too.
    const commandMs = longestCommandMs + (workers.some(({ kind }) => kind === "command") ? tickMs : 0);
    const allowanceMs = Math.min(REPLAY_ALLOWANCE.mostMs, REPLAY_ALLOWANCE.factor * commandMs);
    for (const count of [1, 10]) {
      const windows = ticks.map((_, at) => ticks.slice(at, at + count).flat());
      const most = (isCounted: (worker: Worker) => boolean) =>
        Math.max(...windows.map((steps) => thread.msOf(isCounted, steps)));
      expect(most(({ kind }) => kind !== "replay")).toBeLessThanOrEqual((count + 1) * tickMs);
      expect(most(() => true)).toBeLessThanOrEqual((count + 1) * (tickMs + allowanceMs));
    }

    for (let from = 0; from < 400; from += 100) {
      const served = new Set(ticks.slice(from, from + 100).flatMap((steps) => steps.map(({ worker }) => worker)));
      expect(workers.filter((worker) => !served.has(worker))).toEqual([]);
    }

    await nextTurn();
    for (const kind of KINDS) expect(account.totalMsOf(kind)).toBeCloseTo(thread.msOf((one) => one.kind === kind));
    for (const table of [0, 1, 2])
      expect(account.tableMsOf(table)).toBeCloseTo(thread.msOf((one) => one.table === table));
  },
);

test.each(KINDS)("the only background task on an idle node gets a full time slice in every tick: %s", async (kind) => {
  const thread = await new Thread([steady(kind)]).run(50);
  const perTick = thread.ticks.slice(1, -1).map((steps) => thread.msOf(() => true, steps));
  expect(new Set(perTick)).toEqual(new Set([WORK_KINDS[kind].sliceMs]));
  expect(thread.msOf(() => true)).toBe(thread.clock.monotonicMs());
});

test("high-priority work gets three quarters of the background time, even against many low-priority workers", async () => {
  const low = KINDS.filter((kind) => WORK_KINDS[kind].priority === "low");
  const thread = await new Thread(
    [...low, ...low, "command", "eviction", "flush"].map((kind) => steady(kind as WorkKind)),
  ).run(400);
  const share = thread.msOf(({ kind }) => WORK_KINDS[kind].priority === "high") / thread.msOf(() => true);
  expect(share).toBeGreaterThan(0.7);
  expect(share).toBeLessThan(0.8);
});

test("under light client load, all low-priority work together takes half of the thread's time", async () => {
  const thread = await new Thread([steady("expiry"), steady("index"), steady("verify")]).run(600, () => 0.05);
  expect(thread.msOf(() => true) / thread.clock.monotonicMs()).toBeCloseTo(0.5, 1);
});

test("on a busy node, log replay for 100 slots gets about twice as much time as commands, without starving flushes", async () => {
  const slots = Array.from({ length: 100 }, () => steady("replay"));
  const thread = await new Thread([...slots, steady("flush")]).run(100, () => 20);
  expect(thread.msOf(({ kind }) => kind === "replay")).toBeGreaterThan(2 * 20 * 95);
  expect(thread.msOf(({ kind }) => kind === "flush")).toBeGreaterThan(90);
});

test("paused background work resumes when the node stops serving clients, and leaves no timer behind", async () => {
  const { clock, account, foreground } = new Thread([]);
  const pace = new Pace(account, "garbage");
  await pace.nextSlice();
  foreground.answeredCount++;
  clock.stall(10);
  const next = pace.nextSlice();
  expect(clock.pendingCount).toBe(1);
  account.useForeground(undefined);
  await next;
  await nextTurn();
  expect(clock.pendingCount).toBe(0);
});

test("keepTables drops the time totals of a deleted table", async () => {
  const { account } = await new Thread([1, 2].map((table) => ({ ...steady("flush"), table }))).run(3);
  account.keepTables((table) => table === 2);
  expect([account.tableMsOf(1), account.tableMsOf(2) > 0]).toEqual([0, true]);
});
