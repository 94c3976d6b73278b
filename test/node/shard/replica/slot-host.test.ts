import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { ReplicaId, TableId } from "../../../../node/meta/ids.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { REPLICA, TABLE } from "../../../support/storage/test-log.ts";

const placement = { table: TABLE, slot: 0, replica: 5 as ReplicaId };
const noRoom = () => Promise.reject(new OperatingError("StoreFull", "no room"));

test("a new replica starts as an empty follower, and survives a power cut", async () => {
  const node = new TestDataPlane(new TestDisk());
  await node.plane.start();
  await node.plane.replicas.create([placement]);
  expect(node.replica(0)).toMatchObject({ role: "follower", replica: 5, last: { index: 0 }, firstIndex: 1 });
  const again = new TestDataPlane(await node.die(1));
  await again.plane.start();
  expect(again.replica(0)).toMatchObject({ role: "recovering", replica: 5 });
});

test("a replica is not created if its log record cannot be written", async () => {
  const node = new TestDataPlane(new TestDisk());
  await node.plane.start();
  node.disk.files.failWriteWith = "ENOSPC";
  node.disk.store.faults.beforeWrite = noRoom;
  await expect(node.plane.replicas.create([placement])).rejects.toMatchObject({ code: "ReplicaNotMade" });
  node.disk.files.failWriteWith = undefined;
  node.disk.store.faults.beforeWrite = async () => {};
  expect(node.plane.replicas.find(TABLE, 0)).toBeUndefined();
  await node.plane.replicas.create([placement]);
  expect(node.replica(0).replica).toBe(5);
});

test("drop() leaves a slot's replica alone if the replica id does not match", async () => {
  const node = await new TestDataPlane(new TestDisk()).lead(1);
  await node.plane.replicas.drop([{ ...placement, replica: 99 as ReplicaId }]);
  expect(node.replica(0).role).toBe("leader");
});

test("a new replica does not inherit the term and vote of a dropped replica, even after a crash", async () => {
  let node = await new TestDataPlane(new TestDisk()).lead(1);
  await node.replica(0).promise(7, 12 as ReplicaId);
  await node.plane.replicas.drop([{ ...placement, replica: 1 as ReplicaId }]);
  node = new TestDataPlane(await node.die(1));
  await node.plane.start();
  await node.plane.replicas.create([placement]);
  expect([node.replica(0).term, node.replica(0).promised]).toEqual([0, undefined]);
});

test("a drop whose log write failed succeeds when it is retried", async () => {
  let node = await new TestDataPlane(new TestDisk()).lead(1);
  const dropped = { ...placement, replica: 1 as ReplicaId };
  node.disk.files.failWriteWith = "ENOSPC";
  await expect(node.plane.replicas.drop([dropped])).rejects.toMatchObject({ code: "ReplicaNotDropped" });
  node.disk.files.failWriteWith = undefined;
  await node.plane.replicas.drop([dropped]);
  expect(node.plane.replicas.find(TABLE, 0)).toBeUndefined();
  node = new TestDataPlane(await node.die(1));
  await node.plane.start();
  expect(node.plane.replicas.find(TABLE, 0)).toBeUndefined();
});

test("a drop that failed on a full database succeeds when it is retried, and leaves no data", async () => {
  const first = await new TestDataPlane(new TestDisk()).lead(2);
  for (let i = 0; i < 20; i++) await first.run(0, "SET", `k${i}`, i);
  await first.endTurn();
  await first.plane.stop();
  const node = await new TestDataPlane(first.disk).lead(2);
  const { faults } = node.disk.store;
  const { engine, replicas } = node.plane;
  const pass = async () => {
    for (let ms = 0; ms < 5000; ms += 250) await node.clock.advanceAsync(250);
  };
  /** Drops whatever replica of slot 0 the host still lists, as `ReplicaRoles` does with unwanted replicas. */
  const drop = () => replicas.drop([...replicas.all()].filter(({ slot }) => slot === 0));
  faults.beforeWrite = faults.beforeOpen = noRoom;
  await expect(drop()).rejects.toMatchObject({ code: "StoreFull" });
  await pass();
  await expect(drop()).rejects.toMatchObject({ code: "StoreFull" });
  faults.beforeWrite = faults.beforeOpen = async () => {};
  await pass();
  await drop();
  expect(replicas.find(TABLE, 0)).toBeUndefined();
  await replicas.create([placement]);
  await pass();
  expect([engine.garbage.deletedCount, node.fatals]).toEqual([20, []]);
});

test("replicas of an unknown table stay closed and keep their log across restarts", async () => {
  let node = await new TestDataPlane(new TestDisk()).lead(1);
  await node.run(0, "SET", "a", 1);
  await node.endTurn();
  const known = new Set<TableId>();
  const hashKeyOf = (table: TableId) => (known.has(table) ? { k0: 1, k1: 2 } : undefined);
  for (let i = 0; i < 3; i++) {
    node = new TestDataPlane(await node.die(1), { hashKeyOf });
    await node.plane.start();
    expect(node.plane.replicas.closedCount).toBe(1);
    expect(node.plane.replicas.find(TABLE, 0)).toBeUndefined();
    for (let ms = 0; ms < 5000; ms += 1000) await node.clock.advanceAsync(1000);
  }
  known.add(TABLE);
  node = await new TestDataPlane(await node.die(1), { hashKeyOf }).lead(1);
  expect(await node.run(0, "GET", "a")).toBe("$1\r\n1\r\n");
});

test.each([false, true])(
  "closed replicas are opened with their data once their table is known (flushed: %s)",
  async (isFlushed) => {
    let node = await new TestDataPlane(new TestDisk()).lead(1);
    await node.run(0, "SET", "a", 1);
    await node.endTurn();
    for (let ms = 0; isFlushed && ms < 10_000; ms += 250) await node.clock.advanceAsync(250);
    const known = new Set<TableId>();
    node = new TestDataPlane(await node.die(1), {
      hashKeyOf: (table) => (known.has(table) ? { k0: 1, k1: 2 } : undefined),
    });
    await node.plane.start();
    const { replicas } = node.plane;
    known.add(TABLE);
    await expect(replicas.create([{ table: TABLE, slot: 0, replica: REPLICA }])).rejects.toThrow("at most one replica");
    replicas.openKnown();
    expect(replicas.closedCount).toBe(0);
    await node.replica(0).becomeLeader(9);
    expect(await node.run(0, "GET", "a")).toBe("$1\r\n1\r\n");
    expect(node.fatals).toEqual([]);
  },
);

test("closed replicas are dropped with their log once their table is known to be deleted", async () => {
  let node = await new TestDataPlane(new TestDisk()).lead(1);
  await node.run(0, "SET", "a", 1);
  await node.endTurn();
  const hashKeyOf = () => undefined;
  node = new TestDataPlane(await node.die(1), { hashKeyOf });
  await node.plane.start();
  const { replicas } = node.plane;
  expect([await replicas.dropUnknown(() => false), replicas.closedCount]).toEqual([0, 1]);
  const isDeleted = (table: TableId) => table === TABLE;
  node.disk.files.failWriteWith = "ENOSPC";
  await expect(replicas.dropUnknown(isDeleted)).rejects.toMatchObject({ code: "ReplicaNotDropped" });
  node.disk.files.failWriteWith = undefined;
  expect(replicas.closedCount).toBe(1);
  expect(await replicas.dropUnknown(isDeleted)).toBe(1);
  expect([replicas.closedCount, [...replicas.retention()]]).toEqual([0, []]);
  node = new TestDataPlane(await node.die(1), { hashKeyOf });
  await node.plane.start();
  expect(node.plane.replicas.closedCount).toBe(0);
  expect(node.plane.engine.storedSlots()).toEqual([]);
});

test("a leader retains its log for followers up to followerLogBytes", async () => {
  const node = await new TestDataPlane(new TestDisk(), { followerLogBytes: 25_000 }).lead(1);
  node.replica(0).setFollowerProgress({
    needFrom: 1,
    copiesNeedFrom: Number.POSITIVE_INFINITY,
    acknowledged: Number.POSITIVE_INFINITY,
  });
  for (let i = 0; i < 400; i++) {
    await node.run(0, "SET", `k${i % 10}`, "x".repeat(200));
    await node.endTurn();
  }
  for (let ms = 0; ms < 10_000; ms += 250) await node.clock.advanceAsync(250);
  const { firstIndex } = node.replica(0);
  expect(firstIndex).toBeGreaterThan(250);
  expect(firstIndex).toBeLessThan(380);
  expect(node.replica(0).entriesFrom(1, 1000)).toBeUndefined();
  expect(node.replica(0).entriesFrom(firstIndex, 1000)?.length).toBeGreaterThan(0);
});
