/** Runs before each test file. It attaches the processes' logs to each failed test, and closing-line.ts prints them. */

import { afterAll, beforeEach, TestRunner } from "vitest";
import { describeLogs } from "./process-logs.ts";

declare module "vitest" {
  interface TaskMeta {
    /** Excerpts of the logs of the processes that ran during a failed test, or during a file with a failed hook. */
    processLogs?: string;
  }
}

interface Task {
  readonly result?: { readonly errors?: readonly unknown[] | undefined } | undefined;
  readonly tasks?: readonly Task[];
}

const { file } = TestRunner.getCurrentSuite();
const fileStartMs = Date.now();

beforeEach(({ task, onTestFailed }) => {
  const startMs = Date.now();
  onTestFailed(() => {
    task.meta.processLogs = describeLogs(startMs);
  });
});

afterAll(() => {
  if (hasFailedHook(file)) file.meta.processLogs = describeLogs(fileStartMs);
});

function hasFailedHook({ result, tasks }: Task): boolean {
  return tasks !== undefined && (Boolean(result?.errors?.length) || tasks.some(hasFailedHook));
}
