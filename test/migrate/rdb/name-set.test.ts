import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { NameSet } from "../../../migrate/rdb/name-set.ts";
import { Prng } from "../../../node/base/prng.ts";
import { seedOr } from "../../support/random-budget.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const SEED = seedOr(1);

test(`NameSet behaves like a Set before and after it spills to an unlinked file (seed ${SEED})`, () => {
  const folder = makeFolder();
  const names = new NameSet(join(folder, "dump.rdb"), 16 * 1024);
  const model = new Set<string>();
  const random = new Prng(SEED);
  const wrong: string[] = [];
  for (let i = 0; i < 40_000; i++) {
    const name = i % 1000 === 0 ? "" : String(random.nextBelow(40_000));
    if (names.add(Buffer.from(name)) === model.has(name)) wrong.push(name);
    model.add(name);
  }
  expect([wrong, readdirSync(folder)]).toEqual([[], []]);
  names.close();
});

test("NameSet throws if it must spill to disk and its directory is missing", () => {
  const names = new NameSet(join(makeFolder(), "missing/dump.rdb"), 2048);
  expect(() => {
    for (let i = 0; i < 200; i++) names.add(Buffer.from(String(i)));
  }).toThrow(/cannot be written: ENOENT/);
});
