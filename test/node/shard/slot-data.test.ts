import { beforeEach, expect, test } from "vitest";
import { SlotData, type SlotState } from "../../../node/shard/slot-data.ts";
import { readText, writeText } from "../../contract/transaction.contract.ts";
import { EngineHarness } from "../../support/storage/engine-harness.ts";

const STAMP = { nowMs: 1000, seed: 1, level: 1, mayMiss: false };
const stateAt = (index: number): SlotState => ({ index, term: 2, crc: 70 + index, nowMs: 1000 + index });

function set(data: SlotData, index: number, key: string): void {
  data.begin(STAMP);
  writeText(data.tx, key, `${index}`);
  data.commit(stateAt(index));
}

function get(data: SlotData, key: string): string | undefined {
  data.begin(STAMP);
  const value = readText(data.tx, key);
  data.rollback();
  return value;
}

let data: SlotData;
let flush: () => Promise<void>;
beforeEach(async () => {
  const { engine, space } = await EngineHarness.open();
  data = new SlotData(engine, space);
  flush = () => engine.flusher.flushAll();
});

test("a transaction uses the given time, lists the keys that it changes, and leaves no trace after a rollback", () => {
  set(data, 1, "a");
  data.begin({ ...STAMP, nowMs: 5000 });
  expect([data.tx.nowMs, readText(data.tx, "a"), data.hasChanges()]).toEqual([5000, "1", false]);
  writeText(data.tx, "b", "2");
  data.tx.deleteRecord(Buffer.from("a"), 0, 1);
  const touched: string[] = [];
  expect(data.visitTouched((buf, start, end) => touched.push(buf.toString("latin1", start, end)))).toBe(true);
  expect([touched.sort(), data.hasChanges()]).toEqual([["a", "b"], true]);
  data.tx.flushAll();
  expect(data.visitTouched(() => {})).toBe(false);
  data.rollback();
  expect([get(data, "a"), get(data, "b"), data.recordCount]).toEqual(["1", undefined, 1]);
});

test("dropUnflushed reverts the slot to its last flushed state", async () => {
  set(data, 1, "a");
  expect(data.storedIndex).toBe(0);
  await flush();
  set(data, 2, "a");
  set(data, 3, "b");
  expect([data.storedIndex, data.recordCount]).toEqual([1, 2]);
  expect(await data.dropUnflushed(2)).toEqual(stateAt(1));
  expect([get(data, "a"), get(data, "b"), data.recordCount]).toEqual(["1", undefined, 1]);
});

test("dropUnflushed does nothing if the flushed index is already past the given index", async () => {
  set(data, 1, "a");
  await flush();
  set(data, 2, "a");
  expect(await data.dropUnflushed(0)).toEqual(stateAt(2));
  expect(get(data, "a")).toBe("2");
});

test("a flush stores the log position of a commit that changed no data", async () => {
  data.begin(STAMP);
  data.commit(stateAt(1));
  await flush();
  expect(data.storedIndex).toBe(1);
  expect(await data.dropUnflushed(1)).toEqual(stateAt(1));
});
