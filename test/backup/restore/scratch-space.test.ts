import { tmpdir } from "node:os";
import { expect, test } from "vitest";
import type { PlannedSlot } from "../../../backup/restore/archive-reader.ts";
import { checkScratchSpace } from "../../../backup/restore/scratch-space.ts";
import { startBench } from "../../support/backup/restore-bench.ts";

test("a restore fails up front if the log exceeds the scratch space, and only warns if the space might be too small", async () => {
  const bench = await startBench();
  await bench.source.copy();
  await bench.source.client.askAll(Array.from({ length: 100 }, (_, i) => ["SET", `k${i}`, "v".repeat(100)]));
  await bench.source.seal();
  for (const match of [[], ["*"]]) {
    await expect(bench.restore({ scratchBytes: 1000, match })).rejects.toMatchObject({
      code: "ScratchFull",
      message: expect.stringMatching(/needs from .+ of scratch space, and .+ may take 1/),
    });
  }
  expect(await bench.client.ask("DBSIZE")).toBe(0);
  // 20,000 bytes hold the log, but are less than the estimated maximum that the restore may need.
  await bench.restore({ scratchBytes: 20_000 });
  expect(bench.output).toContain("warning: the restore may need up to");
  expect(await bench.client.ask("DBSIZE")).toBe(100);
});

test("without a configured size, checkScratchSpace uses the free space of the file system", () => {
  const slotsOf = (logBytes: number) => [{ base: { sizeBytes: 0 }, logBytes } as PlannedSlot];
  expect(() => checkScratchSpace(tmpdir(), slotsOf(2 ** 52))).toThrow("has room for");
  expect(checkScratchSpace(tmpdir(), slotsOf(1))).toBeUndefined();
});
