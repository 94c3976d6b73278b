import { expect, test } from "vitest";
import type { BufferRange } from "../../../../node/base/bytes/bytes.ts";
import { NO_BYTES, Shortlist } from "../../../../node/datatypes/zset/shortlist.ts";
import { seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";

const bytesOf = (text: string): BufferRange => ({ buf: Buffer.from(`<${text}>`), start: 1, end: 1 + text.length });
const textOf = ({ buf, start, end }: BufferRange) => buf.toString("latin1", start, end);
const compare = <T>(one: T, other: T) => (one < other ? -1 : one > other ? 1 : 0);

test.each(seeds({ first: 1, count: 40 }))(
  "a Shortlist keeps the same first rows as a stable sort (seed %i)",
  (seed) => {
    const random = new RandomSource(seed);
    const [isDescending, ordersPayloads] = [random.chance(0.5), random.chance(0.5)];
    const limit = random.pick([1, 2, 9, 50, Number.POSITIVE_INFINITY]);
    const rows = Array.from({ length: random.integer(0, 300) }, (_, note) => ({
      score: random.pick([Number.NEGATIVE_INFINITY, -1, 0, 2.5, Number.POSITIVE_INFINITY]),
      name: random.pick(["", "a", "ab", "b".repeat(200)]),
      payload: random.pick(["", "x", "y"]),
      note,
    }));
    const list = new Shortlist({ limit, isDescending, ordersPayloads, checkRoom: () => {} });
    for (const row of rows) list.offer({ ...row, name: bytesOf(row.name), payload: bytesOf(row.payload) });
    const kept = Array.from(list.order(), (index) => {
      list.stand(index);
      return { score: list.score, name: textOf(list.name), payload: textOf(list.payload), note: list.note };
    });
    rows.sort((a, b) => {
      const order =
        compare(a.score, b.score) || compare(a.name, b.name) || (ordersPayloads ? compare(a.payload, b.payload) : 0);
      return isDescending ? -order : order;
    });
    expect(kept).toEqual(rows.slice(0, limit));
  },
);

test("a Shortlist's memory is bounded by its row limit, even if each new row is the best so far", () => {
  const mostBytes = (limit: number) => {
    let most = 0;
    const list = new Shortlist({ limit, isDescending: true, checkRoom: (bytes) => (most = Math.max(most, bytes)) });
    const name = bytesOf("n".repeat(100));
    for (let score = 0; score < 5000; score++) list.offer({ score, name, payload: NO_BYTES, note: 0 });
    return most;
  };
  expect(mostBytes(10)).toBeLessThan(4000);
  expect(mostBytes(Number.POSITIVE_INFINITY)).toBeGreaterThan(500_000);
});
