import { expect, test } from "vitest";
import { inlineStringOf, openStoredKey, setCommandOf, treeBytesOf } from "../../../../node/commands/keys/stored-key.ts";
import { measureRecord } from "../../../../node/engine/reads/record-sampler.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";

const KEY = Buffer.from("k");
const NO_PAGES = { hashKey: { k0: 1, k1: 2 }, readPage: () => undefined };

/** Runs one command on an empty node, and returns the record that it stores in the database. */
async function recordAfter(...command: (string | number)[]) {
  const node = await new TestDataPlane(new TestDisk()).lead(1);
  await node.run(0, ...command);
  await node.endTurn();
  const stored = await node.replica(0).openStored();
  const [entry] = (await stored.databases[0]?.next(1)) ?? [];
  await stored.close();
  return { key: KEY, value: entry?.value as Buffer };
}

test("the stored record of a small string converts to a SET command with the same expiry", async () => {
  const record = await recordAfter("SET", "k", "text", "PXAT", 9e12);
  const command = setCommandOf(record, inlineStringOf(record.value) as Buffer);
  expect(command.map(String)).toEqual(["SET", "k", "text", "PXAT", "9000000000000"]);
});

test("the size of a large value is known without reading its pages", async () => {
  const record = await recordAfter("SETRANGE", "k", 999_999, "x");
  expect(inlineStringOf(record.value)).toBeUndefined();
  expect(treeBytesOf(openStoredKey(record, NO_PAGES).record)).toBe(1_000_000);
});

test("a Bloom filter's unallocated pages do not count towards its size for eviction or large-key reports", async () => {
  const { value } = await recordAfter("BF.RESERVE", "k", "0.01", 10_000_000);
  expect(treeBytesOf(openStoredKey({ key: KEY, value }, NO_PAGES).record)).toBeGreaterThan(10_000_000);
  expect(measureRecord(1, { buf: value, start: 0, end: value.length })).toBeLessThan(20_000);
});
