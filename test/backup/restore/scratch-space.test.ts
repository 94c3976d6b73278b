import { tmpdir } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import type { PlannedSlot } from "../../../backup/restore/archive-reader.ts";
import { checkScratchSpace } from "../../../backup/restore/scratch-space.ts";
import { RestoreBench } from "../../support/backup/restore-bench.ts";

test("a restore without enough scratch space is refused before its first key, and works with more", async () => {
  const bench = await RestoreBench.start();
  onTestFinished(() => bench.stop());
  await bench.source.copy();
  await bench.source.client.run(Array.from({ length: 100 }, (_, i) => ["SET", `k${i}`, "v".repeat(100)]));
  await bench.source.seal();
  await expect(bench.restore({ scratchBytes: 1000 })).rejects.toMatchObject({
    code: "ScratchFull",
    message: expect.stringMatching(/needs up to .+ of scratch space, and .+ may take 1/),
  });
  expect(await bench.client.ask("DBSIZE")).toBe(0);
  await bench.restore({ scratchBytes: 1_000_000 });
  expect(await bench.client.ask("DBSIZE")).toBe(100);
});

test("without a given size, the free space of the file system counts", () => {
  const slotsOf = (sizeBytes: number) => [{ base: { sizeBytes }, logBytes: 0 } as PlannedSlot];
  expect(() => checkScratchSpace(tmpdir(), slotsOf(2 ** 52))).toThrow("has room for");
  expect(() => checkScratchSpace(tmpdir(), slotsOf(1))).not.toThrow();
});
