import { expect, test } from "vitest";
import { StubDemand } from "../../../../node/engine/stubs/stub-demand.ts";

const BORROWED = 1_000_000;

/** Events a second. `stray` are the avoidable reads of table 2, and `saved` and `avoidable` belong to table 1. */
type Rates = Partial<Record<"saved" | "avoidable" | "other" | "stray", number>>;

function setUp() {
  const demand = new StubDemand();
  let nowMs = 0;
  /** Lets stubs borrow all that they may, up to `mostBytes`, and returns what they have in the end. */
  const run = (seconds: number, { saved = 0, avoidable = 0, other = 0, stray = 0 }: Rates, mostBytes = BORROWED) => {
    const borrow = () => (demand.wantsStubs(1) ? Math.min(mostBytes, demand.borrowableBytes) : 0);
    for (let step = 0; step < 2 * seconds; step++) {
      demand.of(1).savedCount += saved / 2;
      demand.of(1).avoidableCount += avoidable / 2;
      demand.of(2).avoidableCount += stray / 2;
      demand.otherCount += other / 2;
      nowMs += 500;
      demand.update(nowMs, borrow());
    }
    return borrow();
  };
  return { demand, run };
}

test.each<[Rates, boolean]>([
  [{ avoidable: 3000 }, true],
  [{ avoidable: 1600, other: 1400 }, true],
  [{ avoidable: 1400, other: 1600 }, false],
  [{ other: 3000 }, false],
  [{ avoidable: 100 }, false],
])("with the reads %j a second, the table gets stubs: %s", (rates, isWanted) => {
  const { demand, run } = setUp();
  run(60, { ...rates, stray: 5 });
  expect([demand.wantsStubs(1), demand.wantsStubs(2)]).toEqual([isWanted, false]);
});

test("stubs stay while they are used, and go when they are not", () => {
  const { demand, run } = setUp();
  run(1, { avoidable: 3000 });
  expect([demand.wantsSweep(1), demand.coverage]).toEqual([true, 0]);
  expect(run(600, { saved: 30_000, other: 2000 })).toBe(BORROWED);
  expect([demand.wantsSweep(1), demand.coverage]).toEqual([false, 1]);
  expect([run(200, {}), run(200, {})]).toEqual([BORROWED, 0]);
});

test("stubs that cover few keys stay beside other reads that they have not caused", () => {
  const { demand, run } = setUp();
  run(1, { avoidable: 2000, other: 1000 });
  expect(run(600, { saved: 200, avoidable: 1800, other: 1000 })).toBe(BORROWED);
  expect(demand.coverage).toBeCloseTo(0.1);
});

test("stubs return the cache's memory when a load only reads, but not spare memory, and grow again later", () => {
  const { demand, run } = setUp();
  run(1, { avoidable: 3000 });
  run(60, { saved: 30_000 });
  run(30, { other: 3000 }, 0);
  expect(demand.wantsStubs(1)).toBe(true);
  run(60, { saved: 30_000 });
  expect(run(30, { other: 3000 })).toBeLessThan(BORROWED / 100);
  expect(run(40, { avoidable: 3000 })).toBe(BORROWED);
});

test("stubs that push hot records out of the cache give way, and try again less and less often", () => {
  const { run } = setUp();
  let [borrowedBytes, harmfulSeconds] = [0, 0];
  for (let second = 0; second < 3600; second++) {
    const isHarmful = borrowedBytes > BORROWED / 2;
    harmfulSeconds += Number(isHarmful);
    borrowedBytes = run(1, { saved: 200, avoidable: 800, other: isHarmful ? 2000 : 0 });
  }
  expect(harmfulSeconds).toBeLessThan(60);
});
