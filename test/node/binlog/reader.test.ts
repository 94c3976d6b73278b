import { expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { appendSet, LOG_DIRECTORY, REPLICA, readValues, TABLE, TestLog } from "../../support/storage/test-log.ts";

test("reading from an index that the log no longer holds returns undefined", async () => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 400 });
  for (let i = 0; i < 10; i++) {
    appendSet(log, 0, i);
    log.writer.endTurn();
  }
  await log.dropBefore(log.index.segments.at(-2) as never);
  const slot = log.slot(TABLE, 0, REPLICA);
  const first = slot.firstIndex();
  expect(first).toBeGreaterThan(1);
  expect(readValues(log, 0, first - 1)).toBeUndefined();
  expect(readValues(log, 0, first)?.length).toBe(11 - first);
  expect(readValues(log, 0, 11)).toEqual([]);
  expect(log.reader.positionAt(slot, first - 1)).toBeUndefined();
});

test("positionAt returns the term, index and CRC of each entry", () => {
  const log = new TestLog().open({ tailBytes: 0 });
  const positions = Array.from({ length: 20 }, (_, i) => {
    const { term, index, crc } = appendSet(log, 0, i);
    log.writer.endTurn();
    return { term, index, crc };
  });
  const slot = log.slot(TABLE, 0, REPLICA);
  for (const position of positions) expect(log.reader.positionAt(slot, position.index)).toEqual(position);
  expect(log.reader.positionAt(slot, 0)).toEqual({ term: 0, index: 0, crc: 0 });
});

test("reading the entries of one slot out of 512 reads less than a third of the log", () => {
  const machine = new TestLog();
  const log = machine.open({ tailBytes: 0 });
  const value = "x".repeat(100);
  for (let i = 0; i < 40; i++) {
    for (let slot = 0; slot < 512; slot++) appendSet(log, slot, value);
    log.writer.endTurn();
  }
  const open = machine.files.open.bind(machine.files);
  let readBytes = 0;
  machine.files.open = (path, mode) => {
    const file = open(path, mode);
    const read = file.read.bind(file);
    file.read = (buf, position) => {
      const count = read(buf, position);
      readBytes += count;
      return count;
    };
    return file;
  };
  expect(readValues(log, 300)).toHaveLength(40);
  expect(readBytes).toBeGreaterThan(0);
  expect(readBytes).toBeLessThan(log.sizeBytes() / 3);
});

test("a truncated entry stays void if the first write after the truncation fails", () => {
  const machine = new TestLog();
  const log = machine.open();
  const { term, index, crc } = appendSet(log, 0, "kept");
  const slot = appendSet(log, 0, "void");
  log.writer.endTurn();
  log.writer.cutBehind(slot, { term, index, crc });
  log.writer.endTurn();
  machine.files.failWriteWith = "ENOSPC";
  appendSet(log, 0, "refused");
  expect(() => log.writer.endTurn()).toThrow();
  machine.files.failWriteWith = undefined;
  appendSet(log, 0, "new");
  log.writer.endTurn();
  expect(readValues(log, 0)).toEqual(["kept", "new"]);
});

test("a read that ends at large entries does not take one of the current turn for damage", () => {
  const log = new TestLog().open();
  log.reader.onDamage = () => expect.unreachable("the log is intact");
  const slot = appendSet(log, 0, "small");
  log.writer.appendPrepared(
    slot,
    { nowMs: 1, seed: 0, level: 1 },
    log.writer.prepare([Argv.of("SET", "k", Buffer.alloc(1e6))]),
  );
  const seen: number[] = [];
  log.reader.read(slot, { from: 1, to: 2, endsAtMissing: "large" }, ({ index }) => seen.push(index) > 0);
  expect(seen).toEqual([1]);
});

test("reading stops when the visitor returns false", () => {
  const log = new TestLog().open();
  for (let i = 0; i < 5; i++) appendSet(log, 0, i);
  log.writer.endTurn();
  const seen: number[] = [];
  log.reader.read(log.slot(TABLE, 0, REPLICA), { from: 2, to: 5 }, (entry) => {
    seen.push(entry.index);
    return entry.index < 3;
  });
  expect(seen).toEqual([2, 3]);
});

test("reading a record that was corrupted after recovery fails with the file name and offset", () => {
  const machine = new TestLog();
  const log = machine.open({ tailBytes: 0, segmentBytes: 300 });
  for (let i = 0; i < 10; i++) {
    appendSet(log, 0, "x".repeat(100));
    log.writer.endTurn();
  }
  const path = `${LOG_DIRECTORY}/${machine.files.list(LOG_DIRECTORY)[0]}`;
  const file = machine.files.files.get(path);
  if (file) file.bytes[file.sizeBytes - 5] = 0;
  expect(() => readValues(log, 0)).toThrow(new RegExp(`${path}: no valid record at offset \\d+`));
});
