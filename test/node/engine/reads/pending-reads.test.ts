import * as fc from "fast-check";
import { expect, test } from "vitest";
import { type PendingRead, PendingReads } from "../../../../node/engine/reads/pending-reads.ts";

/** Returns an entry with a colliding hash: all keys fall into two buckets, and some have exactly the same hash. */
const entryOf = (key: number) => ({ hash: (key % 2) + 2 ** 20 * (key % 3), databaseKey: Buffer.from(`k${key}`) });

test("PendingReads finds exactly the reads that were added and not removed", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(11), { minLength: 1, maxLength: 60 }), (toggled) => {
      const pending = new PendingReads<PendingRead>();
      const model = new Map<number, PendingRead>();
      for (const key of toggled) {
        const read = model.get(key) ?? { entry: entryOf(key) };
        if (model.delete(key)) pending.remove(read);
        else {
          pending.add(read);
          model.set(key, read);
        }
        expect(pending.count).toBe(model.size);
        for (let other = 0; other <= 11; other++) expect(pending.find(entryOf(other))).toBe(model.get(other));
      }
    }),
  );
});

test("a read that was never added cannot be removed", () => {
  expect(() => new PendingReads().remove({ entry: entryOf(1) })).toThrow("a read is removed once");
});
