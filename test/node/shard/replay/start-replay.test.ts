import { expect, test, vi } from "vitest";
import { settle } from "../../../support/clocks/virtual-clock.ts";
import { leadSlots, TestDataPlane } from "../../../support/storage/test-data-plane.ts";
import { waitFor } from "../../../support/wait-for.ts";

/** Returns a node with three slots, each of which has 1,000 log entries that are not in the database yet. */
async function filled(): Promise<TestDataPlane> {
  const node = await leadSlots();
  for (let n = 0; n < 1000; n++) for (const slot of [0, 1, 2]) node.execute(slot, "SET", `k${n % 7}`, `${slot}:${n}`);
  expect(await node.endTurn()).toBeUndefined();
  return node;
}

test("startup replays unflushed entries only for slots that have no other replicas", async () => {
  const twin = await filled();
  const after = await new TestDataPlane(await (await filled()).die(), { hasPeers: (_, slot) => slot === 1 }).open();
  expect(after.plane.report.replayedCount).toBe(2000);
  for (const slot of [0, 2]) expect(await after.replica(slot).digest()).toBe(await twin.replica(slot).digest());
  expect(after.shard(1).recordCount).toBe(0);
  expect(after.shard(0).state.index).toBe(twin.shard(0).state.index);
  await after.plane.save();
  expect((await after.restart()).plane.report.replayedCount).toBe(0);
});

test("startup replay pauses while the flusher is behind", async () => {
  const { plane, clock } = new TestDataPlane(await (await filled()).die());
  const asked = vi.spyOn(plane, "writeDelayMs").mockReturnValueOnce(50);
  const starting = plane.start();
  await waitFor(() => asked.mock.calls.length > 0);
  await settle();
  expect([asked.mock.calls.length, plane.report.replayedCount]).toEqual([1, 0]);
  expect(plane.countUnreplayed()).toBeGreaterThan(0);
  expect(plane.countUnreplayed()).toBeLessThan(3000);
  clock.advance(50);
  await starting;
  expect(plane.countUnreplayed()).toBe(0);
  expect(plane.report.replayedCount).toBe(3000);
});
