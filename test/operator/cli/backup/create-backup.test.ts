import { expect, test } from "vitest";
import { messageOf, OperatingError } from "../../../../node/base/errors.ts";
import type { BackupStatus, NamedBackup } from "../../../../node/meta/api/backup-api.ts";
import { runCreateBackup } from "../../../../operator/cli/backup/create-backup.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const HEALTHY: BackupStatus = { health: "healthy", archiverCount: 1, tables: [], notes: [] };
const FAILING: BackupStatus = { ...HEALTHY, health: "failing", problem: { reason: "X", message: "wrong credentials" } };
const READY = { state: "ready", timeMs: 1500, sizeBytes: 2000 } as const;

/** What the verb prints, and its error. @param at the backup's state after so many ms. */
async function create(backup: BackupStatus | undefined, at: (ms: number) => Partial<NamedBackup>, waits = true) {
  const clock = new VirtualClock();
  const startMs = clock.monotonicMs();
  const lines: string[] = [];
  const ids = new Set<string>();
  const output = new Output({ isTty: false, columns: 80, write: (text) => lines.push(text) });
  const done = runCreateBackup(
    {
      status: async () => ({ backup }),
      createBackup: async (request) => {
        ids.add(request.id);
        return { ...request, isHeld: false, state: "pending", requestedMs: 0, ...at(clock.monotonicMs() - startMs) };
      },
    },
    { name: "b", tables: [], waits },
    { clock, output, signal: new AbortController().signal },
  ).catch((error: unknown) => lines.push(`failed: ${messageOf(error)}`));
  await clock.advanceAsync(120_000);
  await done;
  expect(ids.size).toBeLessThan(2);
  return lines.join("");
}

test("waits for a long first base copy, and through a change of manager", async () => {
  const text = await create({ ...HEALTHY, health: "starting" }, (ms) => {
    if (ms > 1000 && ms < 5000) throw new OperatingError("NoLeader", "no manager leads");
    return ms < 90_000 ? {} : READY;
  });
  expect(text).toMatch(/no manager leads.*backup b is ready: it restores 1970-01-01T00:00:01.500Z, from 2 KiB\n$/s);
});

test("gives up on an archiver that keeps failing, and says why", async () => {
  expect(await create(FAILING, () => ({}))).toContain(
    "failed: backup b is not ready, and stays requested: wrong credentials",
  );
});

test("fails with the cause of a failed backup", async () => {
  const failed = { state: "failed", problem: { reason: "X", message: "the name is taken" } } as const;
  expect(await create(HEALTHY, (ms) => (ms > 0 ? failed : {}))).toContain(
    "failed: backup b has failed: the name is taken",
  );
});

test("without --wait it warns of a failing archiver", async () => {
  expect(await create(FAILING, () => ({}), false)).toMatch(
    /is requested.*warning: the backup is failing: wrong credentials/s,
  );
});

test("names spec.backup where there is none", async () => {
  expect(await create(undefined, () => READY)).toContain("failed: this cluster has no backup: set spec.backup");
});
