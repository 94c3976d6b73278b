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
  await machine.start({ fsync, hasSyncMark: true });
  for (const step of steps) {
    if (step === "caughtUp") machine.plane.syncMark?.clearSuspicion();
    else if (step === "always" || step === "everysec" || step === "no") {
      machine.plane.useFsync(step);
      await machine.plane.log.syncer.sync();
    } else {
      if (step === "stop" || step === "reboot") await machine.plane.stop();
      const isDark = step === "powerCut" || step === "reboot";
      await machine.crash(isDark ? "powerCut" : "kill");
      await machine.start({ fsync, hasSyncMark: true });
    }
  }
  return machine.plane.syncMark?.isSuspect;
}

test.each<[FsyncPolicy, Step[], boolean]>([
  ["everysec", [], false],
  ["everysec", ["kill"], true],
  ["everysec", ["stop"], false],
  ["everysec", ["reboot"], false],
  ["everysec", ["powerCut"], true],
  ["everysec", ["stop", "powerCut"], true],
  ["everysec", ["powerCut", "kill"], true],
  ["everysec", ["powerCut", "reboot"], true],
  ["everysec", ["powerCut", "always", "stop"], true],
  ["everysec", ["powerCut", "caughtUp", "stop"], false],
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

test.each([
  ["", true],
  ["unsynced 0e9c2f4e-6b1d-4c57-9a55-0c1f6f1f7a42/2049", true],
  ["suspect", true],
  ["synced", false],
])("with the mark %j of an earlier release, the log is suspect: %s", (state, isSuspect) => {
  const files = new MemoryFileSystem();
  const bytes = Buffer.from(state && `${state.padEnd(127)}\n`);
  files.open("/data/sync-mark", "create").write(bytes, { start: 0, end: bytes.length }, 0);
  expect(new SyncMark("/data", { files, logger: silentLogger, fatal: () => expect.unreachable() }).isSuspect).toBe(
    isSuspect,
  );
});

test("a change of suspicion needs no sync while the log is unsynced, because the next start suspects it anyway", () => {
  const files = new MemoryFileSystem();
  const open = () => new SyncMark("/data", { files, logger: silentLogger, fatal: () => expect.unreachable() });
  const mark = open();
  mark.setSynced(true);
  mark.setSynced(false);
  mark.setIncomplete(true);
  mark.setIncomplete(false);
  files.losePower(1);
  expect([files.syncCount, open().isSuspect]).toEqual([2, true]);
});

test("a failed sync of the mark stops the node, and the next start writes the mark again", () => {
  const files = new MemoryFileSystem();
  const fatals: unknown[] = [];
  const open = () => new SyncMark("/data", { files, logger: silentLogger, fatal: (error) => fatals.push(error) });
  const mark = open();
  mark.setSynced(true);
  files.failSyncWith = "EIO";
  mark.setSynced(false);
  expect(fatals).toMatchObject([{ code: "BinlogSyncFailed" }]);
  files.failSyncWith = undefined;
  open().setSynced(false);
  files.losePower(1);
  expect(open().isSuspect).toBe(true);
});
