import * as fc from "fast-check";
import { expect, it } from "vitest";
import type { GroupLink } from "../../../../../node/binlog/group-link.ts";
import { findLastWhole } from "../../../../../node/replication/consensus/core/broken-links.ts";

const tail = (commitIndex: number, terms: number[], links: Record<number, [number, number, number]> = {}) => ({
  commitIndex,
  terms,
  links: Object.entries(links).map(([index, [slot, term, to]]) => ({
    index: Number(index),
    to: { slot, term, index: to },
  })),
});

it("a multi-slot transaction is kept if all its linked entries are present or committed", () => {
  const tails = [tail(5, [2], { 6: [1, 2, 1] }), tail(0, [2, 2], { 1: [0, 2, 6], 2: [0, 1, 3] })];
  expect(findLastWhole(tails)).toEqual([6, 2]);
});

it("if one entry of a multi-slot transaction is missing, each log is truncated before that transaction", () => {
  const tails = [tail(0, [2, 2, 2], { 2: [1, 2, 1] }), tail(0, [2, 2], { 1: [2, 2, 1] }), tail(0, [])];
  expect(findLastWhole(tails)).toEqual([1, 0, 0]);
});

it("an entry with the right index but another term does not satisfy a link", () => {
  expect(findLastWhole([tail(0, [2], { 1: [1, 2, 1] }), tail(0, [3])])).toEqual([0, 1]);
});

it("findLastWhole keeps the longest prefix of the table's write history that is complete in the logs", async () => {
  const anyHistory = fc.array(fc.nat(3), { maxLength: 40 });
  await fc.assert(
    fc.property(anyHistory, fc.array(fc.nat(12), { minLength: 4, maxLength: 4 }), (slots, survivors) => {
      const history = slots.map((slot, i) => ({
        slot,
        term: 1,
        index: slots.slice(0, i + 1).filter((one) => one === slot).length,
      }));
      const isKept = ({ slot, index }: GroupLink) => index <= (survivors[slot] ?? 0);
      const tails = survivors.map((_, slot) => {
        const kept = history.filter((entry) => entry.slot === slot && isKept(entry));
        const links = kept.flatMap((entry) => {
          const to = history[history.indexOf(entry) - 1];
          return to === undefined || to.slot === slot ? [] : [{ index: entry.index, to }];
        });
        return { commitIndex: 0, terms: kept.map(({ term }) => term), links };
      });
      const prefix = history.filter((_, i) => history.slice(0, i + 1).every(isKept));
      expect(findLastWhole(tails)).toEqual(
        survivors.map((_, slot) => prefix.filter((one) => one.slot === slot).length),
      );
    }),
  );
});
