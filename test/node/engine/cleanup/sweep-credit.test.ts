import { expect, test } from "vitest";
import { SweepCredit } from "../../../../node/engine/cleanup/sweep-credit.ts";

const MIB = 2 ** 20;

test.each([
  { what: "the keys that the node had at first", counts: [5000], keyBytes: 20, paidCount: 0 },
  { what: "100 new keys", counts: [5000, 5060, 5100], keyBytes: 20, paidCount: 200 },
  { what: "100 new keys after a deletion", counts: [5000, 0, 100], keyBytes: 20, paidCount: 200 },
  { what: "100 new keys with long names", counts: [0, 100], keyBytes: 1024, paidCount: 50 },
  { what: "more new keys than the dirty limit allows", counts: [0, 1e6], keyBytes: 20, paidCount: 1024 },
])("$what pay for $paidCount removals", ({ counts, keyBytes, paidCount }) => {
  const credit = new SweepCredit();
  for (const count of counts) credit.earn(count, MIB);
  const recordsOf = (length: number) => Array(length).fill({ key: Buffer.alloc(keyBytes) });
  const answers = [paidCount + 1, paidCount, 1].map((length) => credit.pay(recordsOf(length), length));
  expect(answers).toEqual([false, true, false]);
});

test("the credit is kept until a step finds 40 % of its records expired", () => {
  const credit = new SweepCredit();
  for (const count of [0, 200]) credit.earn(count, MIB);
  const due = Array(400).fill({ key: Buffer.alloc(20) });
  expect([credit.pay(due, 1001), credit.pay(due, 1000)]).toEqual([false, true]);
});
