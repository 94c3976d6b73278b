/** Tests that a flipped bit in a record that was reported as durable counts as damage, even in the log's last record. */

import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import type { Binlog } from "../../../node/binlog/binlog.ts";
import { recoverLog } from "../../../node/binlog/recovery.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { LinkedNodes } from "../../support/nodes/linked-nodes.ts";
import type { MemoryFileSystem } from "../../support/storage/memory-file-system.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";
import {
  appendSet,
  LOG_DIRECTORY,
  LOG_IDENTITY,
  REPLICA,
  readValues,
  TestLog,
} from "../../support/storage/test-log.ts";
import { CLUSTER } from "../../support/topology-arbitrary.ts";

const VALUE = "acknowledged";

/** Simulates a kill, flips a bit in the last occurrence of `bytes` in the log, and returns the outcome of recovery. */
function recoverFlipped(disk: MemoryFileSystem, bytes: string | Buffer, identity = LOG_IDENTITY): unknown {
  const files = disk.takeOver();
  const segments = files.list(LOG_DIRECTORY).map((name) => files.files.get(`${LOG_DIRECTORY}/${name}`)?.bytes);
  const segment = segments.findLast((one) => one?.includes(bytes)) as Buffer;
  const at = segment.lastIndexOf(bytes);
  segment[at] = (segment[at] as number) ^ 1;
  try {
    recoverLog({ directory: LOG_DIRECTORY, identity, storedSlots: [] }, files);
    return "torn";
  } catch (error) {
    return (error as { code: string }).code;
  }
}

function write(log: Binlog, value: string): void {
  appendSet(log, 0, value);
  log.writer.endTurn();
}

test("with fsync=always, corruption in the latest write is detected, at the cost of only one fsync per tick", () => {
  const machine = new TestLog();
  const log = machine.open({ fsync: "always" });
  const before = machine.files.syncCount;
  write(log, "first");
  write(log, VALUE);
  expect(recoverFlipped(machine.files, VALUE)).toBe("BinlogCorrupt");
  expect(machine.files.syncCount - before).toBe(2);
});

test("after a background fsync, corruption in the synced data is detected, without the need for a second fsync", async () => {
  const machine = new TestLog();
  const log = machine.open({ fsync: "everysec" });
  write(log, VALUE);
  expect(recoverFlipped(machine.files, VALUE)).toBe("torn");
  await log.syncer.sync();
  expect(recoverFlipped(machine.files, VALUE)).toBe("BinlogCorrupt");
  await log.syncer.sync();
  await machine.clock.advanceAsync(5000);
  expect(machine.files.syncCount).toBe(1);
});

test.each([undefined, "EIO"])(
  "an fsync that completes in mid-tick advances the durable position when the tick ends: write error %s",
  async (code) => {
    const machine = new TestLog();
    const log = machine.open();
    write(log, VALUE);
    const { written, durable } = log.syncer;
    const synced = log.syncer.sync();
    appendSet(log, 0, "open");
    await nextTurn();
    expect([machine.files.syncCount, log.syncer.durable]).toEqual([1, durable]);
    machine.files.failWriteWith = code;
    if (code === undefined) log.writer.endTurn();
    else expect(() => log.writer.endTurn()).toThrow(code);
    await synced;
    expect(log.syncer.durable).toEqual(written);
    if (code === undefined) expect(recoverFlipped(machine.files, VALUE)).toBe("BinlogCorrupt");
  },
);

test("if the disk is too full to record the durable position, the next write records it", async () => {
  const machine = new TestLog();
  const log = machine.open();
  write(log, VALUE);
  machine.files.freeBytes = 20;
  await log.syncer.sync();
  expect(machine.files.freeBytes).toBe(20);
  machine.files.freeBytes = Number.POSITIVE_INFINITY;
  write(log, "next");
  expect(recoverFlipped(machine.files, VALUE)).toBe("BinlogCorrupt");
  expect(readValues(machine.open(), 0)).toEqual([VALUE, "next"]);
});

test("a power cut that tears the record of the durable position loses no entry", () => {
  for (let seed = 0; seed < 60; seed++) {
    const machine = new TestLog();
    const log = machine.open({ fsync: "always", segmentBytes: 400 });
    const values = Array.from({ length: 1 + (seed % 6) }, (_, i) => String(i));
    for (const value of values) write(log, value);
    machine.files.losePower(seed);
    expect(readValues(machine.open(), 0)).toEqual(values);
  }
});

test("a clean stop syncs the record of the durable position, so corruption is detected even after a power cut", async () => {
  for (let seed = 0; seed < 5; seed++) {
    const machine = new TestLog();
    const log = machine.open();
    write(log, VALUE);
    await log.stop();
    machine.files.losePower(seed);
    expect(recoverFlipped(machine.files, VALUE)).toBe("BinlogCorrupt");
  }
});

test("once a Raft vote is persisted, its corruption is detected and not mistaken for a torn write", async () => {
  const node = await new TestDataPlane(new TestDisk(), { fsync: "no" }).lead(1);
  node.replica(0).becomeFollower(1);
  await node.replica(0).promise(0x0a0b0c0d, REPLICA);
  expect(recoverFlipped(node.disk.files, Buffer.from("0a0b0c0d", "hex"))).toBe("BinlogCorrupt");
  await node.plane.stop();
});

test("corruption of an acknowledged write to a consistent table is detected on both the leader and the follower", async () => {
  const nodes = await new LinkedNodes({ slots: 1, cacheBytes: 8 * 1024 * 1024, isConsistent: true }).start();
  const leader = await nodes.elected();
  const [follower, down] = [0, 1, 2].map((index) => nodes.node(index)).filter((node) => node !== leader);
  await nodes.stopNode(down as typeof leader);
  const client = new RespClient(leader.server.port);
  try {
    expect(await client.call(`set k ${VALUE}`)).toBe("OK");
    for (const { files, calls } of [leader, follower as typeof leader]) {
      expect(recoverFlipped(files, VALUE, { cluster: CLUSTER, node: calls.routes.self })).toBe("BinlogCorrupt");
    }
  } finally {
    client.socket.destroy();
    await nodes.stop();
  }
});
