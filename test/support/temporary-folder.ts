/** Temporary folders that are removed for the test. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, onTestFinished } from "vitest";

/** Creates a folder that is removed after the current test and its `afterEach` hooks. Call it in a test or in `beforeEach`. */
export function makeFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "pika-folder-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Creates a folder that is removed after the current file or `describe` block. */
export function makeSuiteFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "pika-folder-"));
  afterAll(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}
