/** Tests a command that runs in steps while its leader briefly stops serving. */

import { describe, expect, test } from "vitest";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { elements, longText, type Parts, runWhole, TestRun } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;

/** Starts the command, and lets the leader's lease expire after the command's first step. */
async function expireLeaseDuring(parts: Parts) {
  const node = await new TestDataPlane(new TestDisk(), { cacheBytes: 32 * MIB, segmentBytes: 8 * MIB }).lead(1);
  const { shard } = node.replica(0);
  const { lease } = node.plane.executors;
  await node.run(0, "SET", "text", longText(3 * MIB));
  await node.run(0, "ZADD", "scores", ...elements(9000, (i) => [i, `m${i}`]));
  const run = new TestRun(shard, parts);
  await run.step();
  lease.set(lease.nowMs());
  await node.endTurn();
  const stepAfter = (durationMs: number) => {
    node.clock.advance(durationMs);
    return run.step();
  };
  expect(await run.step()).toBe("miss");
  return { node, shard, lease, run, stepAfter };
}

describe.each<[string, Parts]>([
  ["a long read", ["GET", "text"]],
  ["a long write", ["SET", "new", longText(3 * MIB)]],
  ["a STORE command", ["ZUNIONSTORE", "new", 1, "scores"]],
])("%s whose leader's lease expires", (_name, parts) => {
  test("continues if the lease is renewed in time", async () => {
    const { shard, lease, run, stepAfter } = await expireLeaseDuring(parts);
    expect(await stepAfter(1900)).toBe("miss");
    lease.set(Number.POSITIVE_INFINITY);
    await stepAfter(500);
    expect((await run.finish()) === (await runWhole(shard, parts))).toBe(true);
  });

  test("is refused after 2 s, without an effect", async () => {
    const { node, lease, stepAfter } = await expireLeaseDuring(parts);
    expect(await stepAfter(2000)).toBe("refused");
    lease.set(Number.POSITIVE_INFINITY);
    expect(await node.run(0, "EXISTS", "new")).toBe(":0\r\n");
  });

  test("is refused at once when another node leads", async () => {
    const { shard, stepAfter } = await expireLeaseDuring(parts);
    shard.setRole("follower");
    expect(await stepAfter(10)).toBe("refused");
  });

  test("is refused if another node has led meanwhile", async () => {
    const { shard, lease, stepAfter } = await expireLeaseDuring(parts);
    shard.setRole("follower");
    shard.setRole("leader");
    shard.becomeReady();
    lease.set(Number.POSITIVE_INFINITY);
    expect(await stepAfter(10)).toBe("refused");
  });
});
