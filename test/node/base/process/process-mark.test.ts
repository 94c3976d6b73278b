import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, test } from "vitest";
import { isRunning, markOf } from "../../../../node/base/process/process-mark.ts";
import { waitFor } from "../../../support/wait-for.ts";

test("isRunning compares the start time, so it does not mistake a reused PID for the original process", async () => {
  const own = markOf(process.pid);
  expect(isRunning(own)).toBe(true);
  expect(isRunning({ ...own, startTime: "1" })).toBe(process.platform !== "linux");
  for (const pid of [0, -1, 2 ** 30, Number.NaN]) expect(isRunning(markOf(pid)), `${pid}`).toBe(false);
});

test("isRunning becomes false when the process exits", async () => {
  const child = spawn("sleep", ["60"]);
  await once(child, "spawn");
  const mark = markOf(child.pid ?? 0);
  expect(isRunning(mark)).toBe(true);
  child.kill();
  await waitFor(() => !isRunning(mark));
});
