import assert from "node:assert/strict";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { KeyList } from "../../../../node/commands/keys/key-list.ts";
import type { KeyPiece } from "../../../../node/commands/keys/key-piece.ts";
import { bytesOf, END, type KeySearch, searchFrom, slotsOfSearch } from "../../../../node/commands/keys/key-search.ts";
import {
  type KeyMerge,
  type MergeRequest,
  mergeLeaders,
  mergeSlots,
  type PieceQuestion,
} from "../../../../node/commands/multi-slot/key-merge.ts";
import { hashLayout, type SlotLayout, slotOf } from "../../../../node/meta/slot.ts";
import { KeyRanges } from "../../../../node/meta/tables/key-ranges.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { budget } from "../../../support/random-budget.ts";

const ALL: KeySearch = { low: "", high: END, isReverse: false, pattern: undefined, type: undefined };
const ENDLESS = Number.POSITIVE_INFINITY;
const rangesOf = (firstKeys: readonly string[]) => ({
  slots: firstKeys.length,
  ranges: new KeyRanges(firstKeys.map(bytesOf)),
});
const numbered = (count: number) => Array.from({ length: count }, (_, i) => `k${100_000 + i}`);

/** A fake table whose slots are sorted lists of keys, led by three nodes. Scans filter out the keys that end with `x`. */
class Table {
  readonly rounds: (readonly PieceQuestion[])[] = [];
  leaderQuestionCount = 0;
  seenCount = 0;
  /** The most keys that a slot examines for one request, whatever count the request asks for. */
  mostSeen = ENDLESS;
  readonly #layout: SlotLayout;
  readonly #slots: Map<number, string[]>;

  constructor(layout: SlotLayout, keys: readonly string[]) {
    this.#layout = layout;
    this.#slots = Map.groupBy(keys.toSorted(), (key) => slotOf(bytesOf(key), 0, key.length, layout));
  }

  overSlots(request: Partial<MergeRequest>, slots?: readonly number[]): KeyPiece {
    const full = this.#complete(request);
    const met = slotsOfSearch(this.#layout, full.search).filter((slot) => slots?.includes(slot) ?? true);
    return drive(mergeSlots(full, met), (questions) => {
      this.rounds.push(questions);
      return questions.map((question) => this.#read(question));
    });
  }

  overLeaders(request: Partial<MergeRequest>): KeyPiece {
    const full = this.#complete(request);
    const slots = slotsOfSearch(this.#layout, full.search);
    const shares = Map.groupBy(slots, (slot, index) => (this.#layout.ranges ? index >>> 1 : slot % 3));
    return drive(mergeLeaders(full, [...shares.values()]), (questions) => {
      this.leaderQuestionCount += questions.length;
      return questions.map((question) => this.overSlots(question, question.slots));
    });
  }

  #complete(request: Partial<MergeRequest>): MergeRequest {
    return { search: ALL, count: ENDLESS, maxSkipped: ENDLESS, ...request, memory: testMemory, layout: this.#layout };
  }

  #read({ search, count, slots }: PieceQuestion): KeyPiece {
    assert.ok(Number.isInteger(count) && count > 0 && search.low < search.high);
    const within = this.#slots.get(slots[0] as number)?.filter((key) => key >= search.low && key < search.high) ?? [];
    const limit = Math.min(count, this.mostSeen);
    const seen = (search.isReverse ? within.reverse() : within).slice(0, limit);
    const keys = seen.filter((key) => !key.endsWith("x"));
    const next = seen.length < limit ? undefined : `${seen.at(-1)}${search.isReverse ? "" : "\0"}`;
    const isOver = next === undefined || next === (search.isReverse ? search.low : search.high);
    this.seenCount += seen.length;
    return { keys, next: isOver ? undefined : next, skippedCount: seen.length - keys.length };
  }
}

function drive(merge: KeyMerge, answer: (questions: readonly PieceQuestion[]) => KeyPiece[]): KeyPiece {
  let step = merge.next();
  while (!step.done) step = merge.next(answer(step.value));
  const { keys }: { keys: KeyList } = step.value;
  return { ...step.value, keys: [...keys.batches()].flat() };
}

test("a paged merge over slots or leaders returns each matching key once, in order", async () => {
  const name = fc.string({ unit: fc.constantFrom("a", "b", "x", "\0", "\xff", "\n"), maxLength: 4 });
  const cases = fc.record({
    keys: fc.uniqueArray(name, { maxLength: 150, size: "max" }),
    layout: fc.oneof(
      fc.constantFrom(1, 4, 256).map(hashLayout),
      fc.uniqueArray(name, { maxLength: 7 }).map((keys) => rangesOf([...new Set([...keys, ""])])),
    ),
    search: fc.record({
      low: fc.oneof(fc.constant(""), name),
      high: fc.oneof(fc.constant(END), name),
      isReverse: fc.boolean(),
    }),
    limits: fc.record({
      count: fc.constantFrom(2, 9, 60, ENDLESS),
      maxSkipped: fc.constantFrom(1, 10, ENDLESS),
      maxBytes: fc.constantFrom(50, ENDLESS),
    }),
    mostSeen: fc.constantFrom(1, 3, ENDLESS),
    level: fc.constantFrom("overSlots" as const, "overLeaders" as const),
  });
  await fc.assert(
    fc.property(cases, ({ keys, layout, search: bounds, limits, mostSeen, level }) => {
      const table = Object.assign(new Table(layout, keys), { mostSeen });
      const found: string[] = [];
      let search: KeySearch | undefined = { ...ALL, ...bounds };
      for (let pageCount = 0; search !== undefined; pageCount++) {
        assert.ok(pageCount <= keys.length + layout.slots, "each page moves on");
        const page: KeyPiece = table[level]({ ...limits, search });
        const isShort = page.next !== undefined && page.keys.length < limits.count;
        assert.ok(page.keys.length <= limits.count);
        assert.ok(!isShort || page.skippedCount >= limits.maxSkipped || limits.maxBytes < ENDLESS);
        found.push(...page.keys);
        search = page.next === undefined ? undefined : searchFrom(search, page.next);
      }
      const wanted = keys.filter((key) => key >= bounds.low && key < bounds.high && !key.endsWith("x")).sort();
      assert.deepEqual(found, bounds.isReverse ? wanted.reverse() : wanted);
    }),
    { numRuns: budget(120) },
  );
});

test.each([false, true])(
  "a key that equals another slot's resume position appears on only one page (reverse: %s)",
  (isReverse) => {
    // Each key is the immediate successor of the previous one in byte order.
    const keys = Array.from({ length: 40 }, (_, i) => `a${"\0".repeat(i)}`);
    const table = Object.assign(new Table(hashLayout(256), keys), { mostSeen: 1 });
    const found: string[] = [];
    for (let search: KeySearch | undefined = { ...ALL, isReverse }; search && found.length <= keys.length;) {
      const page: KeyPiece = table.overSlots({ search, count: 2 });
      found.push(...page.keys);
      search = page.next === undefined ? undefined : searchFrom(search, page.next);
    }
    expect(found).toEqual(isReverse ? keys.toReversed() : keys);
  },
);

test("a page over hundreds of slots reads a few keys of each, and asks each leader once", () => {
  const table = new Table(hashLayout(256), numbered(10_000));
  expect(table.overLeaders({ count: 100 }).keys).toEqual(numbered(100));
  expect(table.leaderQuestionCount).toBe(3);
  expect(table.seenCount).toBeLessThanOrEqual(256 * 8);
});

test("scanning a prefix with 100 keys in 64 slots takes one round of requests", () => {
  const table = new Table(hashLayout(64), numbered(1000));
  expect(table.overSlots({ search: { ...ALL, low: "k1001", high: "k1002" } }).keys).toHaveLength(100);
  expect([table.rounds.length, table.seenCount]).toEqual([1, 100]);
});

test("if one slot has all the keys, a merge takes few rounds of requests and asks the other slots only once", () => {
  const table = new Table(
    hashLayout(64),
    numbered(1000).map((key) => `{a}${key}`),
  );
  expect(table.overSlots({ count: 500 }).keys).toHaveLength(500);
  expect(table.rounds.flat().length).toBeLessThan(64 + 8);
});

test("a merge of 40,000 keys reads each key once, in few rounds of requests of bounded size", () => {
  const table = new Table(hashLayout(1024), numbered(40_000));
  assert.deepEqual(table.overSlots({}).keys, numbered(40_000));
  expect(table.seenCount).toBe(40_000);
  expect(table.rounds.length).toBeLessThan(100);
  expect(Math.max(...table.rounds.map((round) => round.reduce((sum, { count }) => sum + count, 0)))).toBeLessThan(2600);
});

test("a filter that rejects everything ends the page after a bounded number of keys", () => {
  const table = new Table(
    hashLayout(16),
    numbered(10_000).map((key) => `${key}x`),
  );
  const page = table.overSlots({ count: 10, maxSkipped: 1000 });
  expect(page.keys).toEqual([]);
  expect((page.next as string) > "k100500").toBe(true);
  expect(table.seenCount).toBeLessThan(2500);
});

test("a merge reads ranges in key order, and stops once the page is full", () => {
  const layout = rangesOf(["k100030", "", "k100020", "k100010"]);
  const slotsAsked = (isReverse: boolean) => {
    const table = new Table(layout, numbered(40));
    table.overLeaders({ count: 15, search: { ...ALL, isReverse } });
    return table.rounds.map((round) => round.flatMap(({ slots }) => slots));
  };
  expect(slotsAsked(false)).toEqual([[1], [3]]);
  expect(slotsAsked(true)).toEqual([[0], [2]]);
});
