import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, test } from "vitest";
import { isRunning, markOf } from "../../../../node/base/process/process-mark.ts";
import { waitFor } from "../../../support/wait-for.ts";

test("a process is known by its id and its start: another with the same id is not it", async () => {
  const own = markOf(process.pid);
  expect(isRunning(own)).toBe(true);
  expect(isRunning({ ...own, startTime: "1" })).toBe(process.platform !== "linux");
  for (const pid of [0, -1, 2 ** 30, Number.NaN]) expect(isRunning(markOf(pid)), `${pid}`).toBe(false);
});

test("a process that has ended does not run", async () => {
  const child = spawn("sleep", ["60"]);
  await once(child, "spawn");
  const mark = markOf(child.pid ?? 0);
  expect(isRunning(mark)).toBe(true);
  child.kill();
  await waitFor(() => !isRunning(mark));
});
