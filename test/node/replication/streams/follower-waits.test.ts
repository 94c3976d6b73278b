import { expect, test } from "vitest";
import { tableId } from "../../../../node/meta/ids.ts";
import { type FollowerProgressSource, waitForFollowers } from "../../../../node/replication/streams/follower-waits.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const TABLE = tableId(1);

/** A fake source of follower progress. For each slot that the node leads, it has the index that each follower acknowledged. */
class Followers implements FollowerProgressSource {
  readonly slots = new Map<number, number[]>();
  readonly listeners = new Set<() => void>();

  countFollowersAt({ slot, index }: { slot: number; index: number }): number | undefined {
    return this.slots.get(slot)?.filter((acknowledged) => acknowledged >= index).length;
  }

  onProgress(changed: () => void): () => void {
    this.listeners.add(changed);
    return () => this.listeners.delete(changed);
  }

  set(slot: number, acknowledged: readonly number[] | undefined): void {
    if (acknowledged) this.slots.set(slot, [...acknowledged]);
    else this.slots.delete(slot);
    for (const changed of [...this.listeners]) changed();
  }
}

function scene() {
  const clock = new VirtualClock();
  const source = new Followers();
  source.set(0, [5, 3]);
  source.set(1, [9, 9]);
  const leaving = new AbortController();
  const wait = (
    count: number,
    timeoutMs: number,
    targets: readonly [number, number][] = [
      [0, 5],
      [1, 9],
    ],
  ) =>
    waitForFollowers(
      targets.map(([slot, index]) => ({ table: TABLE, slot, index })),
      { count, timeoutMs, signal: leaving.signal },
      { source, clock },
    );
  return { clock, source, leaving, wait };
}

test("a WAIT that is already satisfied immediately returns the lowest follower count among its slots", async () => {
  const { wait, source } = scene();
  expect(await wait(0, 0)).toBe(1);
  expect(await wait(1, 0)).toBe(1);
  expect(await wait(-5, 0)).toBe(1);
  expect(await wait(2, 0, [[1, 9]])).toBe(2);
  expect(await wait(0, 0, [])).toBe(0);
  expect(source.listeners.size).toBe(0);
});

test("a WAIT ends when enough followers acknowledge, at its timeout, or when it is aborted", async () => {
  const { clock, source, leaving, wait } = scene();
  const first = wait(2, 0);
  source.set(0, [5, 4]);
  source.set(0, [6, 5]);
  expect(await first).toBe(2);
  const second = wait(3, 100);
  await clock.advanceAsync(100);
  expect(await second).toBe(2);
  const third = wait(3, 0);
  leaving.abort();
  expect(await third).toBe(2);
  expect([source.listeners.size, clock.pendingCount]).toEqual([0, 0]);
});

test("a WAIT returns 0 when the node stops leading one of its slots", async () => {
  const { source, wait } = scene();
  expect(await wait(1, 0, [[7, 0]])).toBe(0);
  const waiting = wait(2, 0);
  source.set(0, undefined);
  expect(await waiting).toBe(0);
});
