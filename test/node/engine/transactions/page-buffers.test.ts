import { expect, test } from "vitest";
import { PageBuffers } from "../../../../node/engine/transactions/page-buffers.ts";

test("page buffers are distinct within a transaction, and are reused by the next transaction", () => {
  const buffers = new PageBuffers();
  const first = Array.from({ length: 100 }, () => buffers.take(3000));
  expect(new Set(first.map((buffer) => buffer.buffer)).size).toBe(100);
  for (const buffer of first) expect(buffer.length).toBeGreaterThanOrEqual(3000);
  buffers.giveBackAll();
  expect(buffers.take(10)).toBe(first[0]);
  expect(buffers.take(10_000).length).toBe(10_000);
});

test("a large transaction reuses about 16 MiB of the previous transaction's page buffers", () => {
  const buffers = new PageBuffers();
  const takeMany = () => Array.from({ length: 4200 }, () => buffers.take(100));
  const first = new Set(takeMany());
  buffers.giveBackAll();
  const second = new Set(takeMany());
  expect([first.size, second.size, first.intersection(second).size]).toEqual([4200, 4200, 64 + 4096]);
});
