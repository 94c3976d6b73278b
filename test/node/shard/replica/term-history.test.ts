import * as fc from "fast-check";
import { expect, test } from "vitest";
import { findFirstLost, readHistory } from "../../../../node/shard/replica/term-history.ts";

/** The history of a log whose entries have these terms, of which the first `appliedCount` are applied. */
function historyOf(terms: readonly number[], appliedCount: number) {
  const positionAt = (index: number) => ({ term: terms[index - 1] ?? 0, index });
  const ends = Array.from({ length: appliedCount }, (_, index) => positionAt(index)).filter(
    ({ term, index }) => term !== terms[index],
  );
  return readHistory(ends, {
    applied: positionAt(appliedCount),
    last: positionAt(terms.length),
    termAt: (index) => positionAt(index).term,
  });
}

test("findFirstLost finds the first diverging entry from two term histories, however much of each log is applied", async () => {
  const termsIn = (...terms: number[]) => fc.array(fc.constantFrom(...terms)).map((some) => some.toSorted());
  const logs = fc.tuple(termsIn(1, 2, 3), termsIn(4, 6), termsIn(5, 7), fc.nat(), fc.nat());
  await fc.assert(
    fc.property(logs, ([shared, ownTail, otherTail, a, b]) => {
      const [ours, theirs] = [shared.concat(ownTail), shared.concat(otherTail)];
      const found = findFirstLost(historyOf(ours, a % (ours.length + 1)), historyOf(theirs, b % (theirs.length + 1)));
      expect(found).toBe(shared.length + 1);
    }),
  );
});

test("findFirstLost assumes no loss if the other replica's short history starts after the local last term", () => {
  expect(findFirstLost([{ term: 2, index: 9 }], [{ term: 3, index: 20 }])).toBe(10);
  expect(findFirstLost([{ term: 4, index: 9 }], [{ term: 3, index: 20 }])).toBe("unknown");
});
