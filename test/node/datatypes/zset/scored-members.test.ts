import * as fc from "fast-check";
import { expect, it } from "vitest";
import { finishSteps } from "../../../../node/base/steps.ts";
import { ScoredMembers } from "../../../../node/datatypes/zset/scored-members.ts";
import { budget } from "../../../support/random-budget.ts";

it("ScoredMembers sorts by score, then by member", async () => {
  const entry = fc.tuple(fc.string({ maxLength: 40 }), fc.constantFrom(0, -0, 1, -1, Number.POSITIVE_INFINITY, 2.5));
  const entries = fc.uniqueArray(entry, { selector: ([name]) => name, maxLength: 200, size: "max" });
  await fc.assert(
    fc.property(entries, (all) => {
      const members = new ScoredMembers(() => {});
      for (const [name, score] of all) {
        const bytes = Buffer.from(`__${name}`);
        members.add(bytes, 2, bytes.length, score);
      }
      const read = (order: Iterable<number>) =>
        Array.from(order, (index) => {
          members.stand(index);
          const { buf, start, end } = members.element;
          return { name: Buffer.from(buf.subarray(start, end)), score: members.score };
        });
      const given = all.map(([name, score]) => ({ name: Buffer.from(name), score }));
      const byScore = given.toSorted((a, b) =>
        a.score === b.score ? Buffer.compare(a.name, b.name) : a.score < b.score ? -1 : 1,
      );
      expect(members.count).toBe(all.length);
      expect(read(finishSteps(members.orderByScore()))).toEqual(byScore);
    }),
    { numRuns: budget(50) },
  );
});
