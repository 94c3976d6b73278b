/** Tests BITCOUNT and BITPOS when they run in steps, on the real engine. */

import { expect, test } from "vitest";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { outcomeOf, runWhole, TestRun } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const ONES = 1_500_000;

function start(disk = new TestDisk()) {
  return new TestDataPlane(disk, { cacheBytes: MIB / 4, segmentBytes: 4 * MIB }).lead(1);
}

/**
 * Starts a node with two bitmaps that exceed its cache.
 * `ones` has set bits followed by a sparse hole, and `zeros` has stored zeros followed by one set bit.
 */
async function startFilled(): Promise<TestDataPlane> {
  const node = await start();
  await node.run(0, "SET", "zeros", "\0".repeat(ONES));
  await node.run(0, "BITOP", "NOT", "ones", "zeros");
  await node.run(0, "SETBIT", "ones", 2 ** 32 - 1, 0);
  await node.run(0, "SETBIT", "zeros", 8 * ONES + 5, 1);
  await node.endTurn();
  return node;
}

const SCANS = [
  ["BITCOUNT ones", 8 * ONES],
  [`BITCOUNT ones 3 ${8 * ONES - 3} BIT`, 8 * ONES - 5],
  ["BITPOS ones 0", 8 * ONES],
  [`BITPOS ones 0 7 ${ONES - 1}`, -1],
  ["BITPOS zeros 1 11 -1 BIT", 8 * ONES + 5],
] as const;

test("BITCOUNT and BITPOS on a large bitmap ignore writes that arrive after they have started", async () => {
  const node = await start(await (await startFilled()).die());
  const { shard } = node.replica(0);
  const runs: TestRun[] = [];
  for (const [line, answer] of SCANS) {
    const parts = line.split(" ");
    expect(await runWhole(shard, parts), line).toBe(`:${answer}\r\n`);
    expect(outcomeOf(shard, parts), line).toBe("long");
    runs.push(new TestRun(shard, parts));
  }
  for (const run of runs) await run.step();
  await node.run(0, "SETBIT", "ones", 4 * ONES, 0);
  await node.run(0, "DEL", "zeros");
  await node.endTurn();
  while (runs.some(({ isOver }) => !isOver)) for (const run of runs) if (!run.isOver) await run.step();
  expect(runs.map(({ parts }) => parts.join(""))).toEqual(SCANS.map(([, answer]) => `:${answer}\r\n`));
  // The commands need few steps, because uncached pages are read in batches and the sparse hole is skipped.
  for (const { parts } of runs) expect(parts.length).toSatisfy((steps: number) => steps >= 6 && steps <= 24);
  expect(node.fatals).toEqual([]);
  await node.plane.stop();
});

test("BITPOS and BITCOUNT finish in one step if they find a bit early or cover only unallocated space", async () => {
  const node = await startFilled();
  for (const line of ["BITPOS ones 1", "BITPOS zeros 0", `BITCOUNT ones ${ONES} -1`, `BITPOS ones 1 ${ONES}`]) {
    expect(outcomeOf(node.replica(0).shard, line.split(" ")), line).toBe("done");
  }
  await node.plane.stop();
});
