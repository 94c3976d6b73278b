import { expect, test } from "vitest";
import { Progress } from "../../../backup/writer/progress.ts";

test("the rate is that of this run and this pass, and gives the time left", () => {
  const progress = new Progress(1_000_000, { atMs: 0, pass: "copy", keys: 100_000, bytes: 0 });
  expect(progress.describe({ atMs: 2000, pass: "copy", keys: 104_000, bytes: 5_000_000 })).toBe(
    "copying: 104,000 of 1,000,000 keys (10 %), 2,000 keys/s, 2.5 MB/s, 7 min left",
  );
  const check = { pass: "check", bytes: 5_000_000 } as const;
  expect(progress.describe({ ...check, atMs: 3000, keys: 0 })).toBe("checking: 0 of 1,000,000 keys (0 %)");
  expect(progress.describe({ ...check, atMs: 4000, keys: 100 })).toMatch(/, 100 keys\/s, 2 h 47 min left$/);
});

test("without a total there is no time left", () => {
  const progress = new Progress(0, { atMs: 0, pass: "copy", keys: 0, bytes: 0 });
  expect(progress.describe({ atMs: 1000, pass: "copy", keys: 10, bytes: 0 })).toBe("copying: 10 keys, 10 keys/s");
});
