import { expect, test } from "vitest";
import { hash32 } from "../../../../node/base/bytes/hash.ts";
import { finishSteps } from "../../../../node/base/steps.ts";
import { ByteRange } from "../../../../node/datatypes/collections/collection.ts";
import { DuplicateNames } from "../../../../node/datatypes/collections/duplicate-names.ts";

const KEY = { k0: 1, k1: 2 };

function hasDuplicates(names: readonly string[]): boolean {
  const duplicates = new DuplicateNames(KEY);
  const range = new ByteRange();
  const walk = function* (visit: (name: ByteRange) => void) {
    for (const name of names) {
      range.set(Buffer.from(name), 0, name.length);
      yield visit(range);
    }
  };
  finishSteps(walk((name) => duplicates.add(name)));
  return finishSteps(duplicates.hasAny(walk));
}

function findCollision(): [string, string] {
  const seen = new Map<number, string>();
  for (let number = 0; ; number++) {
    const name = String(number);
    const hash = hash32(KEY, Buffer.from(name), 0, name.length);
    const other = seen.get(hash);
    if (other !== undefined) return [other, name];
    seen.set(hash, name);
  }
}

test("a hash collision between two names neither counts as a duplicate nor hides a real duplicate", () => {
  const [one, other] = findCollision();
  const many = Array.from({ length: 100 }, (_, i) => `name ${i}`);
  expect(hasDuplicates([one, ...many, other])).toBe(false);
  expect(hasDuplicates([one, ...many, other, one])).toBe(true);
  expect(hasDuplicates([one, other, ...many, "name 0"])).toBe(true);
});
