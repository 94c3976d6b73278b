import { afterEach, beforeEach, expect, test } from "vitest";
import { silentLogger } from "../../../../node/base/log.ts";
import { SpaceReclaimer } from "../../../../operator/manager/member/space-reclaimer.ts";
import type { StoreMembers } from "../../../../operator/manager/store/store-members.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const MINUTE_MS = 60_000;

let clock: VirtualClock;
let reclaimer: SpaceReclaimer;
let isFull: boolean;
let canBeAsked: boolean;
let canReclaim: boolean;
let madeRoom: number[];
/** Whether old revisions are what fills etcd, so that compacting them frees the space. */
let isHistory: boolean;

beforeEach(async () => {
  clock = new VirtualClock();
  [isFull, canBeAsked, madeRoom, isHistory] = [false, true, [], true];
  canReclaim = true;
  const members = {
    isFull: async () => {
      if (!canBeAsked) throw new Error("unavailable");
      return isFull;
    },
    makeRoom: async () => {
      madeRoom.push(clock.monotonicMs());
      if (!canReclaim) throw new Error("timed out");
      if (isHistory) isFull = false;
      return 3 * 2 ** 20;
    },
  } as unknown as StoreMembers;
  reclaimer = new SpaceReclaimer({ members, clock, logger: silentLogger });
  await reclaimer.start();
});
afterEach(() => reclaimer.stop());

test("if old revisions fill etcd's quota, the reclaimer frees the space and reports no error", async () => {
  await clock.advanceAsync(MINUTE_MS);
  expect(madeRoom).toHaveLength(0);
  isFull = true;
  await clock.advanceAsync(MINUTE_MS);
  expect(madeRoom).toHaveLength(1);
  expect(reclaimer.fault).toBeUndefined();
});

test("while live data fills etcd's quota, the reclaimer reports an error and retries every minute", async () => {
  [isFull, isHistory] = [true, false];
  await clock.advanceAsync(5 * MINUTE_MS);
  expect(reclaimer.fault).toMatch(/used up by live data \(3 MiB\): raise spec.etcd.managed.storage.size/);
  expect(madeRoom.length).toBeGreaterThanOrEqual(4);
  expect(madeRoom.length).toBeLessThanOrEqual(5);
  isFull = false;
  await clock.advanceAsync(MINUTE_MS / 2);
  expect(reclaimer.fault).toBeDefined();
  await clock.advanceAsync(MINUTE_MS);
  expect(reclaimer.fault).toBeUndefined();
});

test("a failed check of etcd's space is retried", async () => {
  [isFull, canBeAsked] = [true, false];
  await clock.advanceAsync(MINUTE_MS);
  expect([madeRoom.length, reclaimer.fault]).toEqual([0, undefined]);
  canBeAsked = true;
  await clock.advanceAsync(MINUTE_MS);
  expect(madeRoom).toHaveLength(1);
});

test("a failed attempt to reclaim etcd's space is reported with its error, and is retried after a minute", async () => {
  [isFull, canReclaim] = [true, false];
  await clock.advanceAsync(MINUTE_MS / 2);
  expect(reclaimer.fault).toBe("etcd's quota is used up, and reclaiming space failed: timed out");
  expect(madeRoom).toHaveLength(1);
  canReclaim = true;
  await clock.advanceAsync(MINUTE_MS);
  expect([madeRoom.length, reclaimer.fault]).toEqual([2, undefined]);
});
