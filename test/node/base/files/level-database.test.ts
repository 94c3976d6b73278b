import { expect, onTestFinished, test } from "vitest";
import { createLevelDatabase, explainLevelError } from "../../../../node/base/files/level-database.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

test("explainLevelError includes LevelDB's own message and code, which the npm package wraps", async () => {
  const location = makeFolder();
  const first = createLevelDatabase(location);
  onTestFinished(() => first.close());
  await first.open();
  const explained = await createLevelDatabase(location).open().catch(explainLevelError);
  expect(explained).toEqual({ text: expect.stringContaining(location), code: expect.stringContaining("LEVEL_LOCKED") });
});
