/** Restores from and into tables with `keyCount: Approximate`, while their counts are too high. */

import { expect, test } from "vitest";
import { type BenchShapes, failureOf, type RestoreBench, startBench } from "../../support/backup/restore-bench.ts";
import { readTable } from "../../support/clients/common-calls.ts";
import { addPhantomKeys, holdSweeps } from "../../support/nodes/phantom-keys.ts";
import { waitFor } from "../../support/wait-for.ts";

const KEYS = Array.from({ length: 200 }, (_, i) => `key-${i}`);
const WAITING = /waiting up to \d+ s until the target has corrected its approximate key counts/;

let bench: RestoreBench;

/** Archives the source with a log that must be replayed, and returns its contents. */
async function archive(shapes: BenchShapes): Promise<unknown> {
  bench = await startBench({ sourceSlots: 2, targetSlots: 1, ...shapes });
  const { source } = bench;
  if (shapes.isSourceApproximate) {
    holdSweeps(source.node);
    await addPhantomKeys(source.node);
  }
  await source.client.askAll([
    ...KEYS.map((key) => ["SET", key, key]),
    ["SET", "session", "v", "PXAT", 4_000_000_000_000],
    ["RPUSH", "list", ...KEYS.map((key) => key.repeat(20))],
  ]);
  await source.copy();
  await source.client.askAll([
    ["APPEND", "key-1", "+"],
    ["SET", "key-2", "new"],
    ["LPOP", "list"],
  ]);
  await source.seal();
  return await readTable(source.client);
}

test("a restore from an approximate table gives an exact table the right keys and counts", async () => {
  const expected = await archive({ isSourceApproximate: true });
  await bench.restore();
  expect(await readTable(bench.client)).toEqual(expected);
  expect(await bench.client.ask("INFO", "keyspace")).toContain("db0:keys=202,expires=1,");
  expect(bench.output).toMatch(/2 slots, keyCount Approximate.*restored 202 keys/s);
});

test("a restore waits until an empty approximate target has corrected its count, and then fills it", async () => {
  const expected = await archive({ isTargetApproximate: true });
  const resume = holdSweeps(bench.target);
  await addPhantomKeys(bench.target, 3);
  const restoring = failureOf(bench.restore());
  await Promise.race([restoring, waitFor(() => WAITING.test(bench.output))]);
  await resume();
  expect(await restoring).toBe("no failure");
  expect(await readTable(bench.client)).toEqual(expected);
});

test("a restore refuses an approximate target that has a key, without waiting for its counts", async () => {
  await archive({ isTargetApproximate: true });
  holdSweeps(bench.target);
  await addPhantomKeys(bench.target);
  await bench.client.askAll([
    ["SELECT", 15],
    ["SET", "mine", 1],
  ]);
  expect(await failureOf(bench.restore())).toMatch(/^2 TargetNotEmpty/);
});

test("a restore notices lost keys although an approximate target counts more keys than were written", async () => {
  const expected = await archive({ isTargetApproximate: true });
  const resume = holdSweeps(bench.target);
  let [hasWritten, hasLost] = [false, false];
  bench.filter = async (text) => {
    hasWritten ||= text.includes("key-7\r\n");
    if (hasLost || !hasWritten || !text.includes("KEYSPACE")) return text;
    hasLost = true;
    await addPhantomKeys(bench.target);
    await bench.client.ask("DEL", "key-7");
    return text;
  };
  const restoring = failureOf(bench.restore());
  await Promise.race([restoring, waitFor(() => WAITING.test(bench.output))]);
  await resume();
  expect(await restoring).toBe("no failure");
  expect(bench.output).toContain("the target has lost 1 key that it had acknowledged");
  expect(await readTable(bench.client)).toEqual(expected);
});
