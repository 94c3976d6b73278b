/** Tests named backups against real data planes. A ready backup must restore exactly the state at the time of its request. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { latestEntryMs } from "../../../backup/archive/core/named-place.ts";
import { readNamedBackup } from "../../../backup/archive/documents.ts";
import { findMoment } from "../../../backup/archive/moments.ts";
import { basesFolder, namedBackupKey } from "../../../backup/archive/names.ts";
import { verifyTable } from "../../../backup/archive/verify-table.ts";
import { ArchiveReader } from "../../../backup/restore/archive-reader.ts";
import { Cut } from "../../../backup/restore/core/cut.ts";
import { present } from "../../../node/base/assert.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { Output } from "../../../operator/cli/output.ts";
import { ArchiverWorld, DAY_MS, FOLDER, ORDERS } from "../../support/backup/archiver-world.ts";
import { failStore, startWorld } from "../../support/backup/started-archiver.ts";
import { budget } from "../../support/random-budget.ts";
import { CLUSTER } from "../../support/topology-arbitrary.ts";

const HOUR_MS = 3_600_000;
const REQUEST = { id: "1", name: "x", isHeld: true };
const KEY = namedBackupKey(CLUSTER, REQUEST.name);

/** Requests a named backup as the manager does. Returns the log positions that the backup must restore. */
async function request(world: ArchiverWorld) {
  world.wanted = [{ ...REQUEST, ...world.recordMoment() }];
  return (await world.current()).positions;
}

async function finish(world: ArchiverWorld) {
  const stateOf = () => world.archivers.at(-1)?.archiver.report.backups[0];
  await world.until(() => (stateOf()?.state ?? "pending") !== "pending");
  const state = present(stateOf(), "a state");
  // The manager drops the log positions from its request once the backup is no longer pending.
  world.wanted = [{ ...REQUEST, timeMs: world.wanted?.[0]?.timeMs }];
  return state;
}

/**
 * Restores the named backup, checking every entry after the base copy, and returns each slot's final log position.
 * Also checks that `verify` agrees.
 */
async function restore(world: ArchiverWorld) {
  const { store, clock } = world;
  const output = new Output({ isTty: false, columns: 80, write: () => {} });
  const reader = new ArchiveReader(store, 1, { clock, output, random: () => 0, signal: new AbortController().signal });
  const plan = await reader.plan({ table: ORDERS.name, backup: REQUEST.name }, undefined);
  const spans = plan.slots.map(({ base, last }) => ({ base: base.position, last }));
  const cut = new Cut(spans, latestEntryMs(plan.moment));
  for await (const { slot, bodies } of reader.readLog(plan)) {
    for (const body of bodies) expect(cut.take(slot, body)).toBe("needed");
  }
  await Array.fromAsync(reader.readParts(plan.slots));
  expect(cut.findIncomplete()).toBe(-1);
  const backups = [present(await readNamedBackup(store, KEY), "the document")];
  const verdict = await verifyTable(store, { ...plan.moment, backups, onRead: () => {} });
  expect(verdict.backups).toMatchObject([{ isRestorable: true }]);
  return plan.slots.map(({ last }, slot) => ({ ...last, index: cut.endOf(slot) }));
}

async function expectRestores(world: ArchiverWorld, positions: unknown): Promise<void> {
  expect(await finish(world)).toMatchObject({ state: "ready" });
  expect(await restore(world)).toEqual(positions);
}

async function expectLost(world: ArchiverWorld, cause: string): Promise<void> {
  const problem = { reason: "MomentLost", message: expect.stringContaining(cause) };
  expect(await finish(world)).toMatchObject({ state: "failed", problem });
  expect(world.store.objects.has(KEY)).toBe(false);
}

describe("a named backup with recorded log positions", () => {
  test.for([0, HOUR_MS, -HOUR_MS])(
    "excludes the writes right after its request, even if the nodes' clocks then jump by %i ms",
    async (stepMs) => {
      const { world } = await startWorld();
      await world.write(5);
      const positions = await request(world);
      world.offsetsMs.nodes.fill(stepMs);
      await world.write(5);
      await expectRestores(world, positions);
    },
  );

  test("includes earlier writes of a leader whose clock was ahead", async () => {
    const { world } = await startWorld();
    world.offsetsMs.nodes[0] = HOUR_MS;
    await world.write(5);
    await world.failOver(1);
    await world.write(5);
    const positions = await request(world);
    await world.write(5);
    await expectRestores(world, positions);
  });

  test("restores the data as of its request, although the archiver and the object store were down then", async () => {
    const { world, running } = await startWorld({ copyEveryMs: 5000 });
    running.kill();
    const repair = failStore(world);
    await world.write(5);
    const positions = await request(world);
    await world.write(5);
    world.startArchiver({ copyEveryMs: 5000 });
    await world.clock.advanceAsync(20_000);
    repair();
    await expectRestores(world, positions);
  });

  test("keeps archived writes that a later failover loses, even after newer base copies", async () => {
    const { world } = await startWorld({ copyEveryMs: 5000 });
    await world.write(5, { isReplicated: false });
    const positions = await request(world);
    const { wanted } = world;
    world.wanted = [];
    await world.archived();
    await world.failOver(1);
    const laterMs = await world.write(2);
    await world.until(() => (world.report?.lastBaseCopyMs ?? 0) > laterMs);
    world.wanted = wanted;
    await expectRestores(world, positions);
  });

  test.for([0, 9])("fails if a failover loses its writes before they are archived (%i later writes)", async (count) => {
    const { world, running } = await startWorld();
    await running.stop();
    await world.write(5, { isReplicated: false });
    await request(world);
    await world.failOver(1);
    if (count > 0) await world.write(count);
    world.startArchiver();
    await expectLost(world, "a failover lost them");
  });

  test("fails if its positions lie in a gap of the archived log", async () => {
    const { world, running } = await startWorld();
    await running.stop();
    await world.write(100);
    await request(world);
    await world.write(100);
    for (const machine of world.machines) await world.finish(machine.dropLog());
    world.startArchiver();
    await expectLost(world, "the archive has a gap");
  });

  test("can use a first base copy taken after its request only if nothing was written in between", async () => {
    for (const isWritten of [false, true]) {
      const world = await ArchiverWorld.create();
      await world.write();
      const positions = await request(world);
      if (isWritten) await world.write();
      await world.clock.advanceAsync(1000);
      world.startArchiver();
      await (isWritten ? expectLost(world, "begins later") : expectRestores(world, positions));
    }
  });

  test("fails if a part of its base copy is missing", async () => {
    const { world } = await startWorld();
    const { folder } = await findMoment(world.store, { table: ORDERS.name });
    const part = [...world.store.objects.keys()].find((key) => key.startsWith(basesFolder(folder)) && /\d$/.test(key));
    world.store.objects.delete(present(part, "a part"));
    await request(world);
    await expectLost(world, "is missing");
  });

  test("refers to the original table, even if that table is then deleted and recreated", async () => {
    for (const isArchived of [true, false]) {
      const { world, running } = await startWorld();
      if (!isArchived) await running.stop();
      await world.write();
      if (isArchived) await world.archived();
      const positions = await request(world);
      world.table = { ...ORDERS, hashSeed: "f".repeat(16) };
      world.epoch++;
      if (!isArchived) world.startArchiver();
      await (isArchived ? expectRestores(world, positions) : expectLost(world, "the table was deleted"));
    }
  });

  test("survives retention while it is held, even if its base copies were taken after its request", async () => {
    const world = await ArchiverWorld.create();
    await world.write();
    const positions = await request(world);
    await world.clock.advanceAsync(1000);
    world.startArchiver({ retentionMs: DAY_MS });
    await expectRestores(world, positions);
    const first = new Set(world.store.objects.keys());
    const seen = new Set<string>();
    // If the clock jumps a day during a retention pass, that pass still uses the previous day's time.
    // The number of days until old objects are deleted therefore varies.
    for (let day = 0; [...seen].every((key) => world.store.objects.has(key)); day++) {
      expect(day).toBeLessThan(20);
      await world.write();
      world.clock.stall(DAY_MS + HOUR_MS);
      const nowMs = world.clock.wallMs();
      await world.until(() => (world.report?.lastBaseCopyMs ?? 0) >= nowMs);
      for (const key of world.store.objects.keys()) if (key.includes("/base/") && !first.has(key)) seen.add(key);
    }
    expect(await restore(world)).toEqual(positions);
  });

  test("restores exactly its positions under random faults, or fails because writes were lost", async () => {
    const steps = fc.array(fc.constantFrom("write", "failOver", "loseTail", "kill", "outage", "clock"), {
      maxLength: 5,
    });
    const property = fc.property(fc.nat(), steps, steps, async (seed, before, after) => {
      const { world } = await startWorld({ copyEveryMs: 4000 });
      let repair = (): void => {};
      const play = async (story: readonly string[]) => {
        for (const [at, step] of story.entries()) {
          await world.write(1 + ((seed + at) % 9), { isReplicated: step !== "loseTail" });
          if (step === "failOver" || step === "loseTail") await world.failOver((world.leader + 1) % 3);
          if (step === "kill") world.archivers[0]?.kill();
          if (step === "kill") world.startArchiver({ copyEveryMs: 4000 });
          if (step === "outage") repair = failStore(world);
          if (step === "clock") world.offsetsMs.nodes[at % 3] = ((seed % 5) - 2) * 10_000;
          await world.clock.advanceAsync((seed * (at + 1)) % 1500);
        }
      };
      await play(before);
      await world.write();
      const positions = await request(world);
      await play(after);
      repair();
      const { state } = await finish(world);
      if (state === "ready") expect(await restore(world)).toEqual(positions);
      else expect([...before, ...after]).toContain("loseTail");
      for (const running of [...world.archivers]) running.kill();
    });
    await fc.assert(property, { numRuns: budget(5), endOnFailure: true });
  });
});

test("the archiver does not take a named backup until the manager has recorded its log positions", async () => {
  const { world, running } = await startWorld();
  world.wanted = [REQUEST];
  await world.until(() => running.archiver.report.backups.length > 0);
  await world.write();
  await world.archived();
  await expectRestores(world, await request(world));
});

test("a named backup fails if it needs a base copy part that has the right size but corrupt bytes", async () => {
  const { world } = await startWorld({ verifyPeriodMs: HOUR_MS });
  await world.until(() => world.archivers[0]?.archiver.report.check?.last);
  const isBaseKey = (key: string) => key.startsWith(basesFolder(FOLDER));
  const parts = [...world.store.objects].filter(([key]) => isBaseKey(key) && !key.endsWith(".json"));
  const [key, bytes] = present(parts[0], "a part");
  bytes.writeUInt8(bytes.readUInt8(bytes.length - 1) ^ 1, bytes.length - 1);
  // Fail the uploads of base copies for now, so that the new ones begin only after the backup request and a later write.
  world.store.before = (operation, key) => {
    if (operation === "put" && isBaseKey(key)) throw new OperatingError("StoreUnreachable", "it is down");
  };
  world.clock.stall(HOUR_MS);
  await world.until(() => world.report?.damage);
  await request(world);
  await world.write();
  world.store.before = () => {};
  expect(await finish(world)).toMatchObject({
    state: "failed",
    problem: { reason: "MomentLost", message: expect.stringContaining(key) },
  });
});
