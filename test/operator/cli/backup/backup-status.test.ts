import { expect, test } from "vitest";
import type { BackupStatus, NamedBackup } from "../../../../node/meta/api/backup-api.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { describeRestore, listProgress, printArchive } from "../../../../operator/cli/backup/backup-status.ts";
import { Output } from "../../../../operator/cli/output.ts";

const at = (seconds: number) => `1970-01-01T00:00:0${seconds}.000Z`;
const STATUS: BackupStatus = {
  health: "failing",
  problem: { reason: "X", message: "the bucket is missing: create it" },
  archiverCount: 1,
  tables: [
    {
      id: tableId(1),
      name: "orders",
      windows: [
        { fromMs: 1000, untilMs: 2000 },
        { fromMs: 4000, untilMs: 5000 },
      ],
      lastBaseCopyMs: 4000,
    },
    { id: tableId(2), name: "new", windows: [], copy: { doneSlots: 1, totalSlots: 8, copiedBytes: 5000 } },
  ],
  notes: ["the bucket is missing: create it", "a span is lost"],
};
const NAMED: NamedBackup = {
  id: "a",
  name: "first",
  isHeld: true,
  state: "ready",
  requestedMs: 0,
  timeMs: 5000,
  sizeBytes: 7,
};
const PROGRESS = {
  timeMs: 1000,
  doneSlots: 1,
  totalSlots: 4,
  doneBytes: 30,
  totalBytes: 100,
  keyCount: 9,
  bytesPerSecond: 2e6,
};

test("the backup status shows each window, base copies in progress and the newest named backups", () => {
  const rows: string[][] = [];
  const output = new Output({ isTty: false, columns: 80, write: (text) => rows.push(text.trim().split(/ {2,}/)) });
  printArchive(
    STATUS,
    Array.from({ length: 21 }, () => NAMED),
    output,
  );
  expect(rows.slice(2, 5)).toEqual([
    ["orders", at(1), at(2)],
    ["orders", at(4), at(5), at(4), "-"],
    ["new", "-", "-", "-", "1/8 slots, 4.9 KiB"],
  ]);
  expect(rows.slice(-2)).toEqual([
    ["first", "ready", at(5), "7 B", "yes", "all"],
    [expect.stringContaining("and 1 older backup:")],
  ]);
});

test("the progress list shows pending backups and restores, and omits failed backups", () => {
  const problem = { reason: "X", message: "why" };
  const named: NamedBackup[] = [
    NAMED,
    { ...NAMED, state: "failed", problem },
    { ...NAMED, name: "next", state: "pending", problem },
  ];
  expect(listProgress(named, [{ name: "t" }, { name: "clone", restore: { state: "restored" } }])).toEqual([
    "backup: next: why",
    "backup: first: its moment is 5.0 s after its request, because an earlier release recorded it only as a time",
    "restore: clone: restored; users made by ACL SETUSER are not restored",
  ]);
});

test.each([
  [{ secondsLeft: 600 }, `30% to ${at(1)}, 1/4 slots, 9 keys, 1.9 MiB/s, 10 min left`],
  [{ doneBytes: 100 }, `99% to ${at(1)}, 1/4 slots, 9 keys, 1.9 MiB/s`],
  [{ totalBytes: 0, problem: { reason: "X", message: "no such table" } }, "stopped at 0%: no such table"],
])("describeRestore formats a restore's progress as one line: %j", (over, text) => {
  expect(describeRestore({ state: "restoring", progress: { ...PROGRESS, ...over } })).toBe(text);
});
