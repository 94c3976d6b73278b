import fc from "fast-check";
import { expect, it } from "vitest";
import { findLastWhole } from "../../../../../node/replication/consensus/core/broken-links.ts";

const tail = (commitIndex, terms, links = {}) => ({
  commitIndex,
  terms,
  links: Object.entries(links).map(([index, [slot, term, to]]) => ({
    index: Number(index),
    to: { slot, term, index: to },
  })),
});

it("keeps a whole ring, and a link to a committed entry", () => {
  const tails = [tail(5, [2], { 6: [1, 2, 1] }), tail(0, [2, 2], { 1: [0, 2, 6], 2: [0, 1, 3] })];
  expect(findLastWhole(tails)).toEqual([6, 2]);
});

it("cuts all parts of a ring that lacks one, and what lies behind them", () => {
  const tails = [tail(0, [2, 2, 2], { 2: [1, 2, 1] }), tail(0, [2, 2], { 1: [2, 2, 1] }), tail(0, [])];
  expect(findLastWhole(tails)).toEqual([1, 0, 0]);
});

it("does not take an entry of another term for the one that is named", () => {
  expect(findLastWhole([tail(0, [2], { 1: [1, 2, 1] }), tail(0, [3])])).toEqual([0, 1]);
});

it("leaves the longest prefix of the table's history that the logs have", () => {
  const anyHistory = fc.array(fc.nat(3), { maxLength: 40 });
  fc.assert(
    fc.property(anyHistory, fc.array(fc.nat(12), { minLength: 4, maxLength: 4 }), (slots, survivors) => {
      const tails = survivors.map(() => ({ commitIndex: 0, terms: [], links: [] }));
      const counts = [0, 0, 0, 0];
      const expected = [0, 0, 0, 0];
      let isWhole = true;
      let previous = { slot: slots[0], term: 1, index: 0 };
      for (const slot of slots) {
        const index = ++counts[slot];
        isWhole &&= index <= survivors[slot];
        if (isWhole) expected[slot] = index;
        if (index <= survivors[slot]) tails[slot].terms.push(1);
        if (index <= survivors[slot] && previous.slot !== slot) tails[slot].links.push({ index, to: previous });
        previous = { slot, term: 1, index };
      }
      expect(findLastWhole(tails)).toEqual(expected);
    }),
  );
});
