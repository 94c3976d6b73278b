import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { createLevelDatabase, explainLevelError } from "../../../../node/base/files/level-database.ts";

test("explainLevelError includes LevelDB's own message and code, which the npm package wraps", async () => {
  const location = mkdtempSync(join(tmpdir(), "pika-level-"));
  const first = createLevelDatabase(location);
  onTestFinished(() => first.close().then(() => rmSync(location, { recursive: true })));
  await first.open();
  const explained = await createLevelDatabase(location).open().catch(explainLevelError);
  expect(explained).toEqual({ text: expect.stringContaining(location), code: expect.stringContaining("LEVEL_LOCKED") });
});
