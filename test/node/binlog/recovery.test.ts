import { basename } from "node:path";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { crc32 } from "../../../node/base/bytes/crc32.ts";
import { encodeDurable, type LogPlace } from "../../../node/binlog/local-record.ts";
import { frameRecord, parseSegmentName } from "../../../node/binlog/segment.ts";
import type { FsyncPolicy } from "../../../node/binlog/syncer.ts";
import type { NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import { budget } from "../../support/random-budget.ts";
import {
  appendSet,
  LOG_DIRECTORY,
  LOG_IDENTITY,
  REPLICA,
  readValues,
  TABLE,
  TestLog,
} from "../../support/storage/test-log.ts";

function fileNamed(machine: TestLog, index: number) {
  const name = machine.files.list(LOG_DIRECTORY)[index] as string;
  const path = `${LOG_DIRECTORY}/${name}`;
  const file = machine.files.files.get(path);
  if (!file) throw new Error(`no file ${path}`);
  return { path, file };
}

function writeTurns(machine: TestLog, count: number, options: { fsync: FsyncPolicy; segmentBytes?: number }) {
  const log = machine.open({ segmentBytes: 100_000, ...options });
  const offsets: number[] = [];
  for (let i = 0; i < count; i++) {
    offsets.push(log.index.segments.at(-1)?.sizeBytes as number);
    appendSet(log, 0, i);
    log.writer.endTurn();
  }
  return { log, offsets };
}

const COUNTING = Array.from({ length: 100 }, (_, i) => String(i));

test("recovery truncates a torn last record of any length, and the log accepts new entries", () => {
  const sizeBytes = () => {
    const machine = new TestLog();
    const { offsets } = writeTurns(machine, 3, { fsync: "no" });
    return { offsets, size: fileNamed(machine, 0).file.sizeBytes };
  };
  const { offsets, size } = sizeBytes();
  for (let cut = offsets[0] as number; cut < size; cut++) {
    const machine = new TestLog();
    writeTurns(machine, 3, { fsync: "no" });
    fileNamed(machine, 0).file.sizeBytes = cut;
    const log = machine.open();
    const left = offsets.filter((offset) => offset <= cut).length - 1;
    expect(readValues(log, 0)).toEqual(COUNTING.slice(0, left));
    appendSet(log, 0, "more");
    log.writer.endTurn();
    expect(readValues(machine.open(), 0)).toEqual([...COUNTING.slice(0, left), "more"]);
  }
});

test("recovery fails and names the file if a bit is flipped in the synced part of the log", () => {
  const clean = new TestLog();
  const { offsets } = writeTurns(clean, 5, { fsync: "always" });
  for (let at = offsets[1] as number; at < (offsets[3] as number); at++) {
    const machine = new TestLog();
    writeTurns(machine, 5, { fsync: "always" });
    const { file, path } = fileNamed(machine, 0);
    file.bytes[at] = (file.bytes[at] as number) ^ 16;
    expect(() => machine.open()).toThrow(expect.objectContaining({ code: "BinlogCorrupt" }));
    try {
      machine.open();
    } catch (error) {
      expect((error as Error).message).toContain(path);
    }
  }
});

test("recovery truncates the log at corruption in unsynced data, even in an older segment", () => {
  const machine = new TestLog();
  writeTurns(machine, 20, { fsync: "no", segmentBytes: 600 });
  const { file } = fileNamed(machine, 1);
  file.bytes[file.sizeBytes - 1] = (file.bytes[file.sizeBytes - 1] as number) ^ 1;
  const log = machine.open();
  const values = readValues(log, 0) as string[];
  expect(values.length).toBeGreaterThan(2);
  expect(values).toEqual(COUNTING.slice(0, values.length));
  appendSet(log, 0, "more");
  log.writer.endTurn();
  expect(readValues(machine.open(), 0)).toEqual([...values, "more"]);
});

test("recovery ignores a forged durable-position record inside the value of a torn entry", () => {
  const machine = new TestLog();
  const log = machine.open();
  appendSet(log, 0, "kept");
  log.writer.endTurn();
  const forged = frameRecord(encodeDurable({ segment: 1, offset: 1e9 }, 0));
  appendSet(log, 0, Buffer.concat([forged, Buffer.alloc(1000)]));
  log.writer.endTurn();
  fileNamed(machine, 0).file.sizeBytes -= 500;
  expect(readValues(machine.open(), 0)).toEqual(["kept"]);
});

test("recovery detects corruption of synced data in an old-format segment, whose header has no seal", () => {
  const machine = new TestLog();
  const { offsets } = writeTurns(machine, 5, { fsync: "always" });
  const { bytes } = fileNamed(machine, 0).file;
  bytes.writeUInt32BE(0, 72);
  bytes.writeUInt32BE(crc32(bytes, 0, 76), 76);
  const at = (offsets[1] as number) + 20;
  bytes[at] = (bytes[at] as number) ^ 1;
  expect(() => machine.open()).toThrow(expect.objectContaining({ code: "BinlogCorrupt" }));
});

test("recovery fails if the first or a middle segment is missing", () => {
  for (const index of [1, 0]) {
    const machine = new TestLog();
    writeTurns(machine, 20, { fsync: "always", segmentBytes: 600 });
    const { path } = fileNamed(machine, index);
    machine.files.remove(path);
    expect(() => machine.open()).toThrow(/missing/);
  }
});

test("if a power cut shortened a segment at a record boundary, recovery discards the later segments", () => {
  for (const leftBytes of [undefined, 0]) {
    const machine = new TestLog();
    const { offsets } = writeTurns(machine, 20, { fsync: "no", segmentBytes: 600 });
    const first = offsets.findIndex((offset, turn) => turn > 0 && offset < (offsets[turn - 1] as number));
    fileNamed(machine, 1).file.sizeBytes = offsets[first + 1] as number;
    if (leftBytes !== undefined) fileNamed(machine, 2).file.sizeBytes = leftBytes;
    const log = machine.open();
    const left = COUNTING.slice(0, first + 1);
    expect(readValues(log, 0)).toEqual(left);
    appendSet(log, 0, "more");
    log.writer.endTurn();
    expect(readValues(machine.open(), 0)).toEqual([...left, "more"]);
  }
});

test("a failed recovery deletes no segment", () => {
  const machine = new TestLog();
  const { log } = writeTurns(machine, 20, { fsync: "no", segmentBytes: 600 });
  const { term, index, crc } = log.slot(TABLE, 0, REPLICA);
  machine.stored.set(0, { replica: REPLICA, term, index, crc });
  machine.files.remove(fileNamed(machine, 1).path);
  const names = machine.files.list(LOG_DIRECTORY);
  expect(() => machine.open()).toThrow(expect.objectContaining({ code: "BinlogBehindDatabase" }));
  expect(machine.files.list(LOG_DIRECTORY)).toEqual(names);
});

test("recovery fails if the log ends before the database's applied index", () => {
  const machine = new TestLog();
  const { log } = writeTurns(machine, 20, { fsync: "always", segmentBytes: 600 });
  const { term, index, crc } = log.slot(TABLE, 0, REPLICA);
  machine.stored.set(0, { replica: REPLICA, term, index, crc });
  machine.files.remove(fileNamed(machine, machine.files.list(LOG_DIRECTORY).length - 1).path);
  machine.files.remove(fileNamed(machine, machine.files.list(LOG_DIRECTORY).length - 1).path);
  expect(() => machine.open()).toThrow(expect.objectContaining({ code: "BinlogBehindDatabase" }));
});

test("recovery fails if the whole log is missing and the database has applied entries", () => {
  const machine = new TestLog();
  machine.stored.set(1, { replica: REPLICA, term: 0, index: 0, crc: 0 });
  machine.open();
  const { log } = writeTurns(machine, 20, { fsync: "always", segmentBytes: 600 });
  const { term, index, crc } = log.slot(TABLE, 0, REPLICA);
  machine.stored.set(0, { replica: REPLICA, term, index, crc });
  for (const name of machine.files.list(LOG_DIRECTORY)) machine.files.remove(`${LOG_DIRECTORY}/${name}`);
  expect(() => machine.open()).toThrow(expect.objectContaining({ code: "BinlogMissing" }));
});

test("recovery fails if the only segment has lost all its content and the database has applied entries", () => {
  const machine = new TestLog();
  const { log } = writeTurns(machine, 3, { fsync: "always" });
  const { term, index, crc } = log.slot(TABLE, 0, REPLICA);
  const { file } = fileNamed(machine, 0);
  for (const left of [0, 10]) {
    file.sizeBytes = left;
    machine.stored.set(0, { replica: REPLICA, term, index, crc });
    expect(() => machine.open()).toThrow(expect.objectContaining({ code: "BinlogMissing" }));
  }
  // With no applied entry, recovery succeeds: the process may have been killed while it created its first segment.
  machine.stored.set(0, { replica: REPLICA, term: 0, index: 0, crc: 0 });
  machine.open();
});

test("recovery rejects another node's log", () => {
  const machine = new TestLog();
  machine.open();
  const identity = { ...LOG_IDENTITY, node: "b".repeat(32) as NodeId };
  expect(() => machine.open({ identity })).toThrow(expect.objectContaining({ code: "BinlogOfAnother" }));
});

test("a slot without log entries gets its log position from the database", () => {
  const machine = new TestLog();
  machine.open();
  const stored = { replica: REPLICA, term: 3, index: 40, crc: 99 };
  machine.stored.set(1, stored);
  expect(machine.open().index.find(TABLE, 1)).toMatchObject(stored);
});

test("a snapshot's position record replaces earlier entries only if the database has switched to the snapshot", () => {
  const machine = new TestLog();
  const log = machine.open();
  appendSet(log, 0, "old");
  const slot = appendSet(log, 0, "older");
  log.writer.appendPosition(slot, 8 as ReplicaId, { term: 2, index: 50, crc: 77 });
  log.writer.endTurn();
  expect(readValues(machine.open(), 0)).toEqual(["old", "older"]);
  machine.stored.set(0, { replica: 8 as ReplicaId, term: 2, index: 50, crc: 77 });
  const switched = machine.open();
  expect(switched.index.find(TABLE, 0)).toMatchObject({ index: 50, crc: 77 });
  appendSet(switched, 0, "new");
  switched.writer.endTurn();
  expect(readValues(machine.open(), 0, 51)).toEqual(["new"]);
});

test("recovery ignores a snapshot that would rewind the log if the database never switched to it", () => {
  for (const index of [2, 3]) {
    const machine = new TestLog();
    const log = machine.open();
    for (const value of ["a", "b", "c"]) appendSet(log, 0, value);
    const slot = log.slot(TABLE, 0, REPLICA);
    const own = { replica: REPLICA, term: slot.term, index: slot.index, crc: slot.crc };
    const snapshot = { term: 2, index, crc: 77 };
    log.writer.appendPosition(slot, REPLICA, { ...snapshot, replacedCrc: own.crc });
    log.writer.endTurn();
    machine.stored.set(0, { replica: REPLICA, ...snapshot });
    expect(machine.open().index.find(TABLE, 0)).toMatchObject(snapshot);
    machine.stored.set(0, own);
    const again = machine.open();
    expect(readValues(again, 0)).toEqual(["a", "b", "c"]);
    // A second snapshot is logged, and the database does not switch to that one either.
    const second = { ...snapshot, crc: 78, replacedCrc: own.crc };
    again.writer.appendPosition(again.slot(TABLE, 0, REPLICA), REPLICA, second);
    again.writer.endTurn();
    const last = machine.open();
    const { term, index: lastIndex, crc } = appendSet(last, 0, "d");
    last.writer.endTurn();
    expect(readValues(machine.open(), 0)).toEqual(["a", "b", "c", "d"]);
    machine.stored.set(0, { replica: REPLICA, term, index: lastIndex, crc });
    expect(readValues(machine.open(), 0)).toEqual(["a", "b", "c", "d"]);
  }
});

test("recovery ignores an unfinished snapshot install if the database has since applied more of the old log", () => {
  const machine = new TestLog();
  const log = machine.open();
  const positions = ["a", "b", "c"].map((value) => {
    const { term, index, crc } = appendSet(log, 0, value);
    return { replica: REPLICA, term, index, crc };
  });
  const replacedCrc = positions[1]?.crc ?? 0;
  log.writer.appendPosition(log.slot(TABLE, 0, REPLICA), REPLICA, { term: 2, index: 1, crc: 77, replacedCrc });
  log.writer.endTurn();
  machine.stored.set(0, positions[2] as (typeof positions)[0]);
  expect(readValues(machine.open(), 0)).toEqual(["a", "b", "c"]);
});

test("recovery skips truncated entries even if the segment with the first of them was deleted", async () => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 600 });
  const positions = Array.from({ length: 10 }, (_, i) => {
    const { term, index, crc } = appendSet(log, 0, i);
    log.writer.endTurn();
    return { term, index, crc };
  });
  const slot = log.slot(TABLE, 0, REPLICA);
  log.writer.cutBehind(slot, positions[1] as (typeof positions)[0]);
  slot.leadTerm = 2;
  for (const value of ["a", "b", "c"]) {
    appendSet(log, 0, value);
    log.writer.endTurn();
    const { term, index, crc } = slot;
    if (value === "b") machine.stored.set(0, { replica: REPLICA, term, index, crc });
  }
  expect(await log.dropBefore(log.index.segments[1] as never)).toBe(1);
  expect(readValues(machine.open(), 0, 3)).toEqual(["a", "b", "c"]);
});

test("a truncation at the end of the log survives recovery after the segment with the first truncated entries is deleted", async () => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 400 });
  const positions = Array.from({ length: 8 }, (_, i) => {
    const { term, index, crc } = appendSet(log, 0, i);
    log.writer.endTurn();
    return { term, index, crc };
  });
  const kept = positions[0] as (typeof positions)[0];
  log.writer.cutBehind(log.slot(TABLE, 0, REPLICA), kept);
  log.writer.endTurn();
  machine.stored.set(0, { replica: REPLICA, ...kept });
  expect(await log.dropBefore(log.index.segments[1] as never)).toBe(1);
  expect(machine.open().index.find(TABLE, 0)).toMatchObject(kept);
});

test("a replica that was never flushed is recovered even after the segment that recorded its creation is deleted", async () => {
  const machine = new TestLog();
  machine.stored.clear();
  const log = machine.open({ segmentBytes: 400 });
  const slot = log.slot(TABLE, 5, 9 as ReplicaId);
  log.writer.appendPosition(slot, 9 as ReplicaId, { term: 0, index: 0, crc: 0 });
  log.writer.endTurn();
  machine.unstored = [{ table: TABLE, slot: 5, replica: 9 as ReplicaId, term: 0, index: 0, crc: 0 }];
  for (let i = 0; i < 10; i++) {
    appendSet(log, 6, i);
    log.writer.endTurn();
  }
  await log.dropBefore(log.index.segments.at(-1) as never);
  const again = machine.open();
  expect(again.index.find(TABLE, 5)).toMatchObject({ replica: 9, index: 0 });
  expect(again.index.find(TABLE, 6)).toBeUndefined();
  slot.leadTerm = 1;
  appendSet(again, 5, "a");
  again.writer.endTurn();
  const { term, index, crc } = again.index.find(TABLE, 5) as never;
  machine.unstored = [{ table: TABLE, slot: 5, replica: 9 as ReplicaId, term, index, crc }];
  expect(readValues(machine.open(), 5)).toEqual(["a"]);
  expect(readValues(machine.open(), 5)).toEqual(["a"]);
});

test("a dropped replica is not recovered, and the slot's next replica starts with an empty log", () => {
  const machine = new TestLog();
  const { log } = writeTurns(machine, 5, { fsync: "no" });
  const slot = log.slot(TABLE, 0, REPLICA);
  const start = { term: 0, index: 0, crc: 0 };
  log.writer.appendPosition(slot, 0 as ReplicaId, start);
  log.writer.endTurn();
  expect(machine.open().index.find(TABLE, 0)).toBeUndefined();
  machine.stored.delete(0);
  expect(machine.open().index.find(TABLE, 0)).toBeUndefined();
  const last = machine.open();
  const next = last.slot(TABLE, 0, 8 as ReplicaId);
  last.writer.appendPosition(next, 8 as ReplicaId, start);
  appendSet(last, 0, "new");
  last.writer.endTurn();
  expect(machine.open().index.find(TABLE, 0)).toMatchObject({ replica: 8, index: 1 });
  expect(readValues(machine.open(), 0)).toEqual(["new"]);
});

test("recovery skips the entries of a slot that this node no longer holds", () => {
  const machine = new TestLog();
  writeTurns(machine, 5, { fsync: "no" });
  machine.stored.delete(0);
  expect(machine.open().index.find(TABLE, 0)).toBeUndefined();
});

test("Raft terms and votes are recovered from their records, or from a checkpoint once those are deleted", async () => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 300 });
  const state = { table: TABLE, slot: 2, term: 9, vote: 4, commit: 3 };
  log.writer.appendRaftState({ ...state, term: 8 });
  log.writer.appendRaftState(state);
  for (let i = 0; i < 10; i++) {
    appendSet(log, 0, i);
    log.writer.endTurn();
  }
  expect(machine.open().raftStates.find(TABLE, 2)).toEqual(state);
  machine.stored.set(0, { replica: REPLICA, term: 1, index: 10, crc: log.slot(TABLE, 0, REPLICA).crc });
  await log.dropBefore(log.index.segments.at(-1) as never);
  expect(machine.open().raftStates.find(TABLE, 2)).toEqual(state);
});

test("after a power cut, the log holds a prefix of the writes that includes every synced entry", async () => {
  const step = fc.oneof(
    fc.record({ kind: fc.constant("append" as const), slot: fc.nat(2), size: fc.nat(400) }),
    fc.constant({ kind: "turn" as const }),
    fc.constant({ kind: "sync" as const }),
    fc.record({ kind: fc.constant("power" as const), seed: fc.nat() }),
  );
  const policy = fc.constantFrom<FsyncPolicy>("always", "everysec", "no");
  await fc.assert(
    fc.property(policy, fc.array(step, { maxLength: 60 }), async (fsync, steps) => {
      const machine = new TestLog();
      let log = machine.open({ fsync, segmentBytes: 400, tailBytes: 0 });
      // Make the first segment durable, because recovery rejects a log that has lost its first file but not the next.
      // Real file systems do not lose files in that order.
      await log.syncer.sync();
      const written: string[][] = [[], [], []];
      const pending: string[][] = [[], [], []];
      let durable = [0, 0, 0];
      let count = 0;
      const endTurn = () => {
        log.writer.endTurn();
        for (const [slot, values] of pending.entries()) written[slot]?.push(...values.splice(0));
        if (fsync === "always") durable = written.map((values) => values.length);
      };
      for (const at of steps) {
        if (at.kind === "append") {
          const value = String(count++).padEnd(at.size, ".");
          appendSet(log, at.slot, value);
          pending[at.slot]?.push(value);
        } else if (at.kind === "turn") endTurn();
        else if (at.kind === "sync") {
          endTurn();
          await log.syncer.sync();
          durable = written.map((values) => values.length);
        } else {
          machine.files.losePower(at.seed);
          log = machine.open({ fsync, segmentBytes: 400, tailBytes: 0 });
          for (const slot of [0, 1, 2]) {
            const values = readValues(log, slot) as string[];
            const before = written[slot] as string[];
            expect(values.length).toBeGreaterThanOrEqual(durable[slot] as number);
            // The entries of an unfinished turn are lost. Those of a written turn may survive completely or in part.
            expect(values).toEqual(before.slice(0, values.length));
            written[slot] = values;
            pending[slot] = [];
          }
          durable = written.map((values) => values.length);
        }
      }
    }),
    { numRuns: budget(300) },
  );
});

/** Writes entries of several pages, whose sync fails once. Returns the values of all entries. */
async function failOneSync(machine: TestLog, segmentBytes: number): Promise<string[]> {
  const { log } = writeTurns(machine, 3, { fsync: "no", segmentBytes });
  await log.syncer.sync();
  const values = COUNTING.slice(3, 9).map((value) => value.padEnd(3000, "."));
  for (const value of values) {
    appendSet(log, 0, value);
    log.writer.endTurn();
  }
  machine.files.failSyncWith = "EIO";
  await expect(log.syncer.sync()).rejects.toMatchObject({ code: "BinlogSyncFailed" });
  machine.files.failSyncWith = undefined;
  return [...COUNTING.slice(0, 3), ...values];
}

test.each([100_000, 5000])(
  "entries whose sync has failed are on the disk after a recovery: segments of %i bytes",
  async (segmentBytes) => {
    const machine = new TestLog();
    const values = await failOneSync(machine, segmentBytes);
    const log = machine.open({ fsync: "always", segmentBytes });
    appendSet(log, 0, "more");
    log.writer.endTurn();
    machine.files.losePower(1);
    expect(readValues(machine.open(), 0)).toEqual([...values, "more"]);
  },
);

test("recovery fails if the pages of a failed sync are evicted while it runs, and the next one truncates them", async () => {
  const machine = new TestLog();
  await failOneSync(machine, 100_000);
  machine.files.onBlockingCall = (name) => name === "read" && machine.files.dropPageCache();
  expect(() => machine.open()).toThrow(expect.objectContaining({ code: "BinlogChanged" }));
  expect(readValues(machine.open(), 0)).toEqual(COUNTING.slice(0, 3));
});

test("recovery writes no byte that is known to be synced", async () => {
  const machine = new TestLog();
  const { log } = writeTurns(machine, 50, { fsync: "always", segmentBytes: 1000 });
  const { durable } = log.syncer;
  const starts: LogPlace[] = [];
  const open = machine.files.open.bind(machine.files);
  machine.files.open = (path, mode) => {
    const file = open(path, mode);
    const segment = parseSegmentName(basename(path)) as number;
    if (mode === "write") file.write = (_buf, _range, offset) => starts.push({ segment, offset });
    return file;
  };
  machine.open();
  expect(starts).toEqual([durable]);
});

test("recovery rejects an entry with a valid CRC that does not chain to the slot's previous entry", () => {
  const machine = new TestLog();
  const log = machine.open();
  const slot = appendSet(log, 0, "a");
  slot.crc ^= 1;
  log.writer.append(slot, { nowMs: 1, seed: 0, level: 1 }, Argv.of("SET", "key", "b"));
  log.writer.endTurn();
  expect(() => machine.open()).toThrow(/does not follow/);
});

test("recovery reports progress for each segment, so that a long log does not fail the node's liveness probe", () => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 400 });
  for (let value = 0; value < 20; value++) {
    appendSet(log, 0, value);
    log.writer.endTurn();
  }
  const { length } = log.index.segments;
  let count = 0;
  machine.open({ onProgress: () => count++ });
  expect([count, count > 1]).toEqual([length, true]);
});
