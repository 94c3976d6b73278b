import { randomBytes } from "node:crypto";
import { expect, test, vi } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import type { Binlog, BinlogOptions } from "../../../node/binlog/binlog.ts";
import { STAGED_FROM_BYTES } from "../../../node/binlog/staging.ts";
import { appendSet, LOG_DIRECTORY, REPLICA, readValues, TABLE, TestLog } from "../../support/storage/test-log.ts";

const LONG = STAGED_FROM_BYTES;
const SET = Argv.of("SET", "key", randomBytes(LONG));
const POSITION = { table: TABLE, slot: 9, replica: REPLICA, term: 0, index: 0, crc: 0 };

const sizesIn = (log: Binlog) => readValues(log, 0)?.map((value) => value.length);
const stagedIn = ({ files }: TestLog) => files.list(LOG_DIRECTORY).filter((name) => !name.endsWith(".log"));

function prepareLong(log: Binlog) {
  const prepared = log.writer.prepare([SET]);
  while (!prepared.step());
  const append = () =>
    log.writer.appendPrepared(log.slot(TABLE, 0, REPLICA), { nowMs: 1, seed: 0, level: 1 }, prepared);
  return { prepared, append };
}

/**
 * Opens a log with one written entry and one long, staged entry.
 * The returned `turn` appends the long entry between two short ones, and ends the turn.
 */
function staged(options: Partial<BinlogOptions> = {}, machine = new TestLog()) {
  const log = machine.open(options);
  const { prepared, append } = prepareLong(log);
  appendSet(log, 0, "a");
  log.writer.endTurn();
  log.syncer.syncNow();
  const turn = () => {
    appendSet(log, 0, "bb");
    append();
    prepared.discard();
    appendSet(log, 0, "ccc");
    log.writer.endTurn();
  };
  const expectSizes = (sizes: number[]) => {
    appendSet(log, 0, "last");
    log.writer.endTurn();
    expect(stagedIn(machine)).toEqual([]);
    for (const one of [log, machine.open()]) expect(sizesIn(one)).toEqual([...sizes, 4]);
  };
  return { machine, log, prepared, append, turn, expectSizes };
}

test("appending a large entry that was staged in a file does not write its body again", () => {
  const { machine, turn, expectSizes } = staged();
  machine.files.freeBytes = 1000;
  turn();
  expectSizes([1, 2, LONG, 3]);
});

test.each([
  ["shrunk", [POSITION], [], 2],
  ["grown", [], [POSITION], 1],
])(
  "a staged entry is logged correctly if the size of a segment's opening records changes during staging: %s",
  (_how, before, after, segmentCount) => {
    const machine = new TestLog();
    machine.unstored = before;
    const { log, turn, expectSizes } = staged({}, machine);
    machine.unstored = after;
    turn();
    expect(log.index.segments.length).toBe(segmentCount);
    expectSizes([1, 2, LONG, 3]);
  },
);

test("two staged entries can be appended in one tick, even if each fills a segment", () => {
  const { log, turn, expectSizes } = staged({ segmentBytes: LONG, tailBytes: 0 });
  prepareLong(log).append();
  turn();
  expectSizes([1, LONG, 2, LONG, 3]);
});

test.each(["write", "rename"])("a failed append of a staged entry leaves the log unchanged: %s fails", (what) => {
  const { machine, log, turn, expectSizes } = staged();
  if (what === "write") machine.files.failWriteWith = "EIO";
  vi.spyOn(machine.files, "rename").mockImplementation(() => {
    throw new Error("EIO");
  });
  expect(turn).toThrow(/EIO/);
  log.writer.forgetTurn();
  machine.files.failWriteWith = undefined;
  expectSizes([1]);
});

test("a large entry is written directly to the log if its staging failed or timed out", () => {
  const { machine, log, turn, expectSizes } = staged();
  machine.clock.advance(60_000);
  machine.files.freeBytes = LONG / 2;
  const { append } = prepareLong(log);
  expect(stagedIn(machine)).toEqual([]);
  machine.files.freeBytes = Number.POSITIVE_INFINITY;
  append();
  turn();
  expectSizes([1, LONG, 2, LONG, 3]);
});

test.each(["discard", "stop", "kill"])("an unused staging file is deleted after a %s", async (end) => {
  const { machine, log, prepared } = staged();
  expect(stagedIn(machine).length).toBe(1);
  if (end === "discard") prepared.discard();
  else if (end === "stop") await log.stop();
  else expect(sizesIn(machine.open())).toEqual([1]);
  expect(stagedIn(machine)).toEqual([]);
});

test.each(["always", "no"] as const)(
  "a power cut after a staged entry was appended loses no synced entry: fsync=%s",
  (fsync) => {
    for (let seed = 1; seed <= 8; seed++) {
      const { machine, turn } = staged({ fsync });
      turn();
      machine.files.losePower(seed);
      const sizes = sizesIn(machine.open()) ?? [];
      expect(sizes).toEqual([1, 2, LONG, 3].slice(0, fsync === "always" ? 4 : Math.max(1, sizes.length)));
    }
  },
);
