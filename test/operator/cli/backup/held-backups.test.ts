import { expect, test } from "vitest";
import { HeldBackups } from "../../../../operator/cli/backup/held-backups.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

test("a local PikaBackup keeps its id and time across restarts, but gets a new id if it is removed and added again", () => {
  const directory = makeFolder();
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
