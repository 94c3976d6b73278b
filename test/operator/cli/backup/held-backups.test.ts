import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { HeldBackups } from "../../../../operator/cli/backup/held-backups.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";

test("a local PikaBackup keeps its id and time across restarts, but gets a new id if it is removed and added again", () => {
  const directory = mkdtempSync(join(tmpdir(), "held-backups-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const state = new StateDirectory(directory, "demo");
  state.prepare();
  const start = () => new HeldBackups(state);
  const planned = { id: "a1", name: "kept" };
  expect(start().declare([planned])).toEqual([planned]);
  start().noteMoments([{ ...planned, isHeld: true, state: "ready", requestedMs: 0, timeMs: 5 }]);
  expect(start().declare([planned])).toEqual([{ ...planned, timeMs: 5 }]);
  start().declare([]);
  const again = start().declare([planned]);
  expect(again).toEqual([{ id: expect.not.stringMatching(/^a1$/), name: "kept" }]);
  expect(start().declare([planned])).toEqual(again);
});
