import { expect, test } from "vitest";
import { silentLogger } from "../../../node/base/log.ts";
import { SyncMark } from "../../../node/binlog/sync-mark.ts";
import type { FsyncPolicy } from "../../../node/binlog/syncer.ts";
import { ReplicaMachine } from "../../support/replication/replica-machine.ts";
import { MemoryFileSystem } from "../../support/storage/memory-file-system.ts";

type Step = "kill" | "powerCut" | "stop" | "reboot" | "caughtUp" | FsyncPolicy;

/** Runs the steps, and returns whether the log is then suspect. The node restarts after each step that ends its process. */
async function isSuspectAfter(fsync: FsyncPolicy, steps: readonly Step[]): Promise<boolean | undefined> {
  const machine = new ReplicaMachine();
  let boot = 0;
  await machine.start({ fsync, bootId: "0" });
  for (const step of steps) {
    if (step === "caughtUp") machine.plane.syncMark?.clearSuspicion();
    else if (step === "always" || step === "everysec" || step === "no") {
      machine.plane.useFsync(step);
      await machine.plane.log.syncer.sync();
    } else {
      if (step === "stop" || step === "reboot") await machine.plane.stop();
      const isDark = step === "powerCut" || step === "reboot";
      await machine.crash(isDark ? "powerCut" : "kill");
      await machine.start({ fsync, bootId: String(isDark ? ++boot : boot) });
    }
  }
  return machine.plane.syncMark?.isSuspect;
}

test.each<[FsyncPolicy, Step[], boolean]>([
  ["everysec", [], false],
  ["everysec", ["kill"], false],
  ["everysec", ["reboot"], false],
  ["everysec", ["powerCut"], true],
  ["everysec", ["stop", "powerCut"], true],
  ["everysec", ["powerCut", "kill"], true],
  ["everysec", ["powerCut", "reboot"], true],
  ["everysec", ["powerCut", "always", "stop"], true],
  ["everysec", ["powerCut", "caughtUp", "kill"], false],
  ["everysec", ["powerCut", "caughtUp", "powerCut"], true],
  ["always", ["powerCut"], false],
  ["always", ["no", "powerCut"], true],
  ["no", ["always", "powerCut"], false],
])(
  "the sync mark shows whether the log may have lost writes: fsync=%s, steps %j, suspect %s",
  async (fsync, steps, isSuspect) => {
    expect(await isSuspectAfter(fsync, steps)).toBe(isSuspect);
  },
);

test("an empty sync-mark file means that the log may have lost writes", () => {
  const files = new MemoryFileSystem();
  files.makeDirectory("/data");
  files.open("/data/sync-mark", "create").close();
  expect(new SyncMark({ directory: "/data", bootId: "0" }, { files, logger: silentLogger }).isSuspect).toBe(true);
});

test("a change of suspicion needs no sync while the log is unsynced, because a reboot makes it suspect anyway", () => {
  const files = new MemoryFileSystem();
  const open = (bootId: string) => new SyncMark({ directory: "/data", bootId }, { files, logger: silentLogger });
  const mark = open("0");
  mark.setSynced(true);
  mark.setSynced(false);
  mark.setIncomplete(true);
  expect([files.syncCount, open("0").isSuspect]).toEqual([2, true]);
  files.losePower(1);
  expect(open("1").isSuspect).toBe(true);
});
