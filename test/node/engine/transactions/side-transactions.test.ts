import { expect, onTestFinished, test, vi } from "vitest";
import { OverlayEntry } from "../../../../node/engine/transactions/overlay-entry.ts";
import { hashLayout } from "../../../../node/meta/slot.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { callOf } from "../../../support/storage/test-run.ts";

const SLOT_COUNT = 16;
const KEY_COUNT = 3200;
const MIB = 1024 * 1024;

test("after a large transaction across many slots, only about one slot's share of overlay entries stays pooled", async () => {
  const node = await new TestDataPlane(new TestDisk(), { cacheBytes: 32 * MIB }).lead(SLOT_COUNT);
  const reach = { ...hashLayout(SLOT_COUNT), hasOrderedKeys: false, isTogether: true };
  const batch = Array.from({ length: KEY_COUNT }, (_, i) => callOf(["SET", `key:${i}`, i]));
  const start = vi.spyOn(OverlayEntry.prototype, "startRecord");
  onTestFinished(() => start.mockRestore());
  const listUsedEntries = () => {
    start.mockClear();
    expect(node.shard(0).executeAll({ steps: batch, table: reach }, new ReplyWriter(testMemory))).toBe("done");
    return new Set(start.mock.contexts);
  };
  const first = listUsedEntries();
  expect(first.size).toBe(KEY_COUNT);
  expect(first.intersection(listUsedEntries()).size).toBeLessThan((2 * KEY_COUNT) / SLOT_COUNT);
});
