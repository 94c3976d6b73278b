import { randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import type { Binlog } from "../../../node/binlog/binlog.ts";
import { PreparedCommands, STEP_BYTES } from "../../../node/binlog/prepared-commands.ts";
import { appendSet, REPLICA, readValues, TABLE, TestLog } from "../../support/storage/test-log.ts";

const STAMP = { nowMs: 1_700_000_000_000, seed: 5, level: 1 };
const LONG = Argv.of("SET", "key", randomBytes(3 * STEP_BYTES + 5));
const MANY = Argv.of("RPUSH", "key", "", ...Array.from({ length: 3000 }, (_, i) => randomBytes(i)));

function appendLong(log: Binlog): void {
  log.writer.appendPrepared(log.slot(TABLE, 0, REPLICA), STAMP, new PreparedCommands([LONG]));
}
const sizesIn = (log: Binlog) => readValues(log, 0)?.map((value) => value.length);

test.each([
  ["one long argument", [LONG]],
  ["many arguments", [MANY]],
  ["several commands", [MANY, LONG, Argv.of("DEL", "a")]],
])("an entry that is encoded in bounded steps equals the entry from a plain append: %s", (_what, commands) => {
  const machine = new TestLog();
  const [stepped, plain] = [machine.open(), new TestLog().open()];
  const prepared = new PreparedCommands(commands);
  for (let isDone = false; !isDone;) {
    const before = prepared.sizeBytes;
    isDone = prepared.step();
    expect(prepared.sizeBytes - before).toBeLessThan(2.5 * STEP_BYTES);
  }
  stepped.writer.appendPrepared(appendSet(stepped, 0, "before"), STAMP, prepared);
  plain.writer.appendAll(appendSet(plain, 0, "before"), STAMP, { commands: commands.map((argv) => ({ argv })) });
  appendSet(stepped, 0, "behind");
  stepped.writer.endTurn();
  const { index, crc } = machine.open().slot(TABLE, 0, REPLICA);
  expect([index, crc]).toEqual([3, appendSet(plain, 0, "behind").crc]);
});

test("a long argument is not copied", () => {
  const prepared = new PreparedCommands([LONG]);
  while (!prepared.step());
  expect(Buffer.concat(prepared.pieces.filter((piece) => piece.buffer !== LONG.buf.buffer)).length).toBeLessThan(100);
});

test.each([0, 1024 * 1024])("a failed write after a large entry leaves the log intact: tailBytes %i", (tailBytes) => {
  const machine = new TestLog();
  const log = machine.open({ tailBytes });
  appendSet(log, 0, "a");
  appendLong(log);
  appendLong(log);
  log.writer.endTurn();
  appendSet(log, 0, "lost");
  appendLong(log);
  machine.files.freeBytes = 2 * STEP_BYTES;
  expect(() => log.writer.endTurn()).toThrow(/ENOSPC/);
  log.writer.forgetTurn();
  appendSet(log, 0, "bb");
  log.writer.endTurn();
  const sizes = [1, LONG.lengthOf(2), LONG.lengthOf(2), 2];
  expect([sizesIn(log), sizesIn(machine.open())]).toEqual([sizes, sizes]);
});
