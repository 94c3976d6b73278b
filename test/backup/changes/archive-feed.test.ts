/** Tests the change feed that an import reads from an archive, with a model archive and fake managers. */

import { afterEach, expect, test } from "vitest";
import { packDocument } from "../../../backup/archive/container.ts";
import { namedBackupKey } from "../../../backup/archive/names.ts";
import { ArchiveFeed } from "../../../backup/changes/feed/archive-feed.ts";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { BackupRequest, NamedBackup } from "../../../node/meta/api/backup-api.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { MemoryObjectStore } from "../../support/backup/memory-object-store.ts";
import { ModelArchive } from "../../support/backup/model-archive.ts";
import { waitFor } from "../../support/wait-for.ts";

const NODE = "a".repeat(32);
const system = new SystemClock();
/** A clock whose timers and monotonic time run 100 times faster than real time. */
const clock: Clock = {
  wallMs: () => system.wallMs(),
  monotonicMs: () => 100 * system.monotonicMs(),
  after: (delayMs, run) => system.after(delayMs / 100, run),
};
let feed: ArchiveFeed;

afterEach(() => feed.stop());

async function start({ login = "orders_reader", node = NODE, copiesStore = false, consistency = "Asynchronous" } = {}) {
  const archive = new ModelArchive({ consistency });
  await archive.passHour();
  const { table, folder } = archive;
  const archiver = { isDown: false };
  const world = { archive, term: 1, hasTable: true, backupCount: 0, heard: [] as string[], waits: [] as string[] };
  const store = copiesStore ? new MemoryObjectStore(archive.store.objects) : archive.store;
  const topology = async () =>
    ({
      clusterId: table.clusterId,
      nodes: new Map([[NODE, {}]]),
      tables: new Map(world.hasTable ? [[table.id, { ...table, isArchived: true }]] : []),
      assignments: new Map([[table.id, [{ term: world.term }, { term: 1 }]]]),
    }) as unknown as Topology;
  const createBackup = async ({ id, name }: BackupRequest) => {
    if (archiver.isDown) return { state: "pending" } as NamedBackup;
    const tables = [{ name: table.name, folder, log: await archive.catchUp(archive.first) }];
    const backup = packDocument({ id, name, timeMs: archive.nowMs, sizeBytes: 0, tables });
    await archive.store.put(namedBackupKey(table.clusterId, name), backup);
    world.backupCount++;
    return { state: "ready" } as NamedBackup;
  };
  feed = new ArchiveFeed({
    clock,
    openStore: async () => store,
    onWait: (cause) => world.waits.push(cause),
    identifySource: async () => ({ nodeName: node.padEnd(40, "0"), login }),
    managers: { topology, createBackup, deleteBackup: async () => {}, close: () => {} },
  });
  await feed.start({
    onKeys: (keys, database) => world.heard.push(`${database ?? "any"}:${keys}`),
    onRevertedKeys: (keys, database) => world.heard.push(`reverted ${database ?? "any"}:${keys}`),
    onReset: (reason) => world.heard.push(`reset: ${reason}`),
    onFailure: ({ code }) => world.heard.push(code),
  });
  const failOver = (lostCount: number) => {
    archive.failOver(0, lostCount);
    world.term++;
  };
  const barrier = async () => {
    await feed.barrier();
    return world.heard.splice(0);
  };
  return { world, archive, archiver, failOver, barrier };
}

test("a barrier of the archive feed delivers all earlier writes, and leaves no named backup in the archive", async () => {
  const { archive, barrier, failOver } = await start();
  archive.write(0, "SET a v");
  archive.write(1, "MOVE b 2");
  expect(await barrier()).toEqual(["0:a", "0:b", "2:b"]);
  failOver(1);
  expect(await barrier()).toEqual(["reverted 0:a"]);
  expect([...archive.store.objects.keys()].filter((key) => key.includes("/backups/"))).toEqual([]);
});

test("the archive feed emits a single reset for a FLUSHALL, a SWAPDB or a gap in the archive", async () => {
  const { archive, barrier } = await start();
  for (const command of ["FLUSHALL", "SWAPDB 0 1"]) {
    for (const slot of [0, 1]) archive.write(slot, command);
    expect(await barrier()).toEqual([`reset: the source ran ${command.split(" ")[0]}`]);
  }
  archive.write(0, "SET a v");
  archive.loseLog(archive.first, 0);
  expect(await barrier()).toEqual([expect.stringContaining("reset: the archive has a gap")]);
});

test("after a failover, the archive feed reports a key that the import read before its last write was archived", async () => {
  const { archive, barrier, failOver } = await start();
  archive.write(0, "SET a v");
  feed.noteRead(Buffer.from("a"));
  failOver(1);
  expect(await barrier()).toEqual(["reverted any:a"]);
});

test("a failover of the source forces a new scan only until the writes that the last scan saw are archived", async () => {
  const { world, barrier, failOver } = await start();
  feed.noteScan(true);
  await barrier();
  failOver(0);
  expect(await barrier()).toEqual([expect.stringContaining("reset: a leader of the source changed")]);
  const { backupCount } = world;
  feed.noteScan(false);
  await waitFor(() => world.backupCount > backupCount);
  await barrier();
  failOver(0);
  expect(await barrier()).toEqual([]);
});

test("a failover of a consistent source forces no new scan, unless the table has just become asynchronous", async () => {
  const { archive, barrier, failOver } = await start({ consistency: "Consistent" });
  feed.noteScan(true);
  failOver(0);
  expect(await barrier()).toEqual([]);
  Object.assign(archive.table, { consistency: "Asynchronous" });
  failOver(0);
  expect(await barrier()).toEqual([expect.stringContaining("reset: a leader of the source changed")]);
});

test("the archive feed survives an outage of the object store, and fails when the source table is deleted", async () => {
  const { world, archive } = await start();
  archive.store.before = (operation) => {
    if (operation === "list") throw new OperatingError("StoreUnreachable", "the store is down");
  };
  archive.write(0, "SET a v");
  await archive.catchUp(archive.first);
  await waitFor(() => world.waits.length > 0);
  expect(feed.problem).toBe("the store is down");
  archive.store.before = () => undefined;
  await waitFor(() => world.heard.length > 0);
  await waitFor(() => feed.problem === undefined);
  world.hasTable = false;
  await expect(feed.confirmSource()).rejects.toThrow("table orders was deleted");
  expect([world.heard, feed.isIntact]).toEqual([["0:a", "SourceLost"], false]);
});

test("the archive feed reports a problem while a barrier waits for an archiver that is down", async () => {
  const { world, archiver, barrier } = await start();
  for (const outageCount of [1, 2]) {
    archiver.isDown = true;
    const passed = barrier();
    await waitFor(() => world.waits.length === outageCount);
    expect(feed.problem).toContain("the source's archiver has not stored a backup yet");
    archiver.isDown = false;
    await passed;
    expect(feed.problem).toBeUndefined();
  }
});

test.each([
  [{ node: "b".repeat(32) }, "the source is not a node of cluster"],
  [{ login: "carts" }, "is not archived"],
  [{ copiesStore: true }, "did not appear in"],
])("the archive feed refuses an archive that does not belong to the source table: %o", async (options, message) => {
  await expect(start(options)).rejects.toThrow(message);
});
