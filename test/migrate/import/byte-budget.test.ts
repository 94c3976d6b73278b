import { expect, test } from "vitest";
import { ByteBudget } from "../../../migrate/import/byte-budget.ts";
import { nextTurn } from "../../../node/base/clock.ts";

test("ByteBudget starts queued tasks in order as bytes are released, including by a failed task", async () => {
  const budget = new ByteBudget(10);
  const begun: number[] = [];
  const ends = [6, 3, 8, 1].map((sizeBytes) => {
    const end = Promise.withResolvers<void>();
    const work = () => {
      begun.push(sizeBytes);
      return end.promise;
    };
    budget.within(sizeBytes, work).catch(() => undefined);
    return end;
  });
  ends[0]?.resolve();
  await nextTurn();
  expect(begun).toEqual([6, 3]);
  ends[1]?.reject(new Error("failed"));
  await nextTurn();
  expect(begun).toEqual([6, 3, 8, 1]);
});
