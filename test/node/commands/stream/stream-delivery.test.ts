import { expect, onTestFinished, test, vi } from "vitest";
import { StreamGroup } from "../../../../node/datatypes/stream/consumer-group.ts";
import { ReadPath } from "../../../../node/engine/reads/read-path.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";

const COUNT = 1000;
const MIB = 1024 * 1024;
const READ = ["XREADGROUP", "GROUP", "billing", "worker", "COUNT", COUNT, "STREAMS", "events"];

test.each([
  ["new entries", ">"],
  ["a consumer's history", "0"],
])("XREADGROUP of %s writes each pending entry once, however often it waits for the disk", async (_name, id) => {
  const first = await new TestDataPlane(new TestDisk(), { cacheBytes: 32 * MIB, segmentBytes: 8 * MIB }).lead(1);
  for (let i = 1; i <= COUNT; i++) await first.run(0, "XADD", "events", i, "page", "x".repeat(600));
  await first.run(0, "XGROUP", "CREATE", "events", "billing", 0);
  if (id === "0") await first.run(0, ...READ, ">");
  await first.endTurn();
  await first.plane.save();
  const node = await new TestDataPlane(await first.die(), { cacheBytes: 32 * MIB }).lead(1);
  // XPENDING loads the pending entries into the cache, so only the stream's own entries remain uncached.
  await node.run(0, "XPENDING", "events", "billing", "-", "+", COUNT, "worker");
  const miss = vi.spyOn(ReadPath.prototype, "shouldMiss").mockImplementation((isForcedSync) => !isForcedSync);
  const put = vi.spyOn(StreamGroup.prototype, "putPending");
  onTestFinished(() => void vi.restoreAllMocks());
  const reply = await node.run(0, ...READ, id);
  expect(miss.mock.calls.length).toBeGreaterThan(2);
  expect(put.mock.calls.length).toBe(COUNT);
  expect(reply.endsWith(await node.run(0, "XRANGE", "events", "-", "+"))).toBe(true);
});
