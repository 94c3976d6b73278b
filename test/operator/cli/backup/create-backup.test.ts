import { expect, test } from "vitest";
import { messageOf, OperatingError } from "../../../../node/base/errors.ts";
import type { BackupRequest, BackupStatus, NamedBackup } from "../../../../node/meta/api/backup-api.ts";
import { runCreateBackup } from "../../../../operator/cli/backup/create-backup.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const HEALTHY: BackupStatus = { health: "healthy", archiverCount: 1, tables: [], notes: [] };
const FAILING: BackupStatus = { ...HEALTHY, health: "failing", problem: { reason: "X", message: "wrong credentials" } };
const READY = { state: "ready", timeMs: 1500, sizeBytes: 2000 } as const;

const RECORDED = { recordedMs: 10, timeMs: 1500 };

/**
 * Runs `pika backup create`, and returns its output and its error.
 * @param at returns the backup's state after `ms` milliseconds, or undefined if the backup has been deleted.
 */
async function create(
  backup: BackupStatus | undefined,
  at: (ms: number) => Partial<NamedBackup> | undefined,
  { waits = true } = {},
) {
  const clock = new VirtualClock();
  const startMs = clock.monotonicMs();
  const lines: string[] = [];
  const requests: BackupRequest[] = [];
  const output = new Output({ isTty: false, columns: 80, write: (text) => lines.push(text) });
  const list = (): NamedBackup[] => {
    const state = at(clock.monotonicMs() - startMs);
    return state ? requests.map((one) => ({ ...one, isHeld: false, state: "pending", requestedMs: 0, ...state })) : [];
  };
  const done = runCreateBackup(
    {
      status: async () => ({ backup }),
      createBackup: async (request) => {
        requests.push(request);
        return list()[0] as NamedBackup;
      },
      backups: async () => ({ backups: list() }),
      deleteBackup: async (name) => lines.push(`deleted ${name}\n`),
    },
    { name: "b", tables: [], waits },
    { clock, output, signal: new AbortController().signal },
  ).catch((error: unknown) => lines.push(`failed: ${messageOf(error)}`));
  await clock.advanceAsync(120_000);
  await done;
  expect(requests.length).toBeLessThan(2);
  return lines.join("");
}

test("backup create waits through a long first base copy and a change of the leading manager", async () => {
  const text = await create({ ...HEALTHY, health: "starting" }, (ms) => {
    if (ms > 1000 && ms < 5000) throw new OperatingError("NoLeader", "no manager leads");
    return ms < 90_000 ? {} : READY;
  });
  expect(text).toMatch(
    /no manager leads.*backup b is ready: it restores 1970-01-01T00:00:01.500Z, from 2 KiB\nnote: its moment is 1.5 s after its request/s,
  );
});

test("backup create gives up on an archiver that keeps failing, and says why", async () => {
  expect(await create(FAILING, () => RECORDED)).toContain(
    "failed: backup b is not ready, and stays requested: wrong credentials",
  );
});

test("backup create fails with the cause of a failed backup", async () => {
  const failed = { state: "failed", problem: { reason: "X", message: "the name is taken" } } as const;
  expect(await create(HEALTHY, (ms) => (ms > 0 ? failed : {}))).toContain(
    "failed: backup b has failed: the name is taken",
  );
});

test("backup create without --wait warns of a failing archiver", async () => {
  expect(await create(FAILING, () => RECORDED, { waits: false })).toMatch(
    /is requested.*no later write gets into it.*warning: the backup is failing: wrong credentials/s,
  );
});

test("backup create points to spec.backup if the cluster has no backup", async () => {
  expect(await create(undefined, () => READY)).toContain("failed: this cluster has no backup: set spec.backup");
});

test("`backup create` without --wait returns once the backup's point in time is recorded, even while archiving is failing", async () => {
  const text = await create(FAILING, (ms) => (ms < 5000 ? {} : RECORDED), { waits: false });
  expect(text).toMatch(
    /its moment is 1970-01-01T00:00:01.500Z, and no later write gets into it\nwarning: the backup is/,
  );
});

test("backup create without --wait still fails if the name is taken in the archive", async () => {
  const failed = { state: "failed", problem: { reason: "NameTaken", message: "the name is taken" } } as const;
  const text = await create(HEALTHY, (ms) => (ms < 2000 ? RECORDED : failed), { waits: false });
  expect(text).toContain("failed: backup b has failed: the name is taken");
});

test("`backup create` fails and deletes the pending backup if the manager cannot record the backup's point in time", async () => {
  const waiting = { problem: { reason: "LeaderUnreachable", message: "no leader" } };
  expect(await create(FAILING, () => waiting, { waits: false })).toMatch(
    /deleted b\nfailed: the moment of backup b cannot be recorded: no leader; the request is withdrawn/,
  );
});

test("`backup create` reports that its pending backup was deleted, instead of requesting the backup again", async () => {
  expect(await create(HEALTHY, (ms) => (ms > 0 ? undefined : RECORDED))).toContain("backup b was deleted");
});

test("backup create prints a note if the backup was taken long after the request, or if it omits tables", async () => {
  const late = { ...READY, recordedMs: 40_000, omittedTables: ["clone"] };
  expect(await create(HEALTHY, () => late)).toMatch(/40.0 s after its request\n.*restored: clone/);
  expect(await create(HEALTHY, () => ({ ...READY, ...RECORDED }))).not.toContain("note");
});
