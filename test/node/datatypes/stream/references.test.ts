/**
 * Compares the deletion policies with a model, on streams of many pages. test/differential compares small streams with Redis 8.
 */

import { expect, it } from "vitest";
import { checkStreams, StreamRunner } from "../../../support/commands/stream-runner.ts";
import { seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";

const LENGTH = 600;
const GROUPS = ["g", "h"];

function idsOf(rows: unknown): number[] {
  return (rows as [string][]).map(([id]) => Number.parseInt(id, 10));
}

/** Builds a stream whose two groups have read and acknowledged random entries. Some pending entries are deleted. */
function randomStream(random: RandomSource) {
  const runner = new StreamRunner({ compareMisses: false });
  for (let id = 1; id <= LENGTH; id++) runner.run(`XADD s ${id} field ${"v".repeat(40)}`);
  const someIds = (count: number) => Array.from({ length: count }, () => random.integer(1, LENGTH)).join(" ");
  const readCounts = GROUPS.map((group) => {
    const count = random.integer(LENGTH / 2, LENGTH);
    runner.run(`XGROUP CREATE s ${group} 0`);
    runner.run(`XREADGROUP GROUP ${group} c COUNT ${count} STREAMS s >`);
    runner.run(`XACK s ${group} ${someIds(random.pick([600, 3000]))}`);
    return count;
  });
  runner.run(`XDEL s ${someIds(60)}`);
  const readState = () => ({
    entries: idsOf(runner.run("XRANGE s - +")),
    pending: GROUPS.map((group) => idsOf(runner.run(`XPENDING s ${group} - + ${LENGTH}`))),
  });
  return { runner, readState, readId: Math.min(...readCounts) };
}

it.each(seeds({ first: 1, count: 12 }))(
  "trimming with ACKED or DELREF removes exactly the entries that the option allows, seed %i",
  (seed) => {
    const random = new RandomSource(seed);
    const { runner, readState, readId } = randomStream(random);
    const { entries, pending } = readState();
    const policy = seed % 3 === 0 ? "DELREF" : "ACKED";
    const [isByLength, bound, limit] = [seed % 2 === 0, random.integer(0, LENGTH / 2), random.pick([0, 0, 25])];
    const isFree = (id: number) => policy === "DELREF" || (id <= readId && !pending.some((ids) => ids.includes(id)));
    const removed = entries
      .filter((id) => isFree(id) && (isByLength || id < 2 * bound))
      .slice(0, Math.min(limit || LENGTH, isByLength ? entries.length - bound : LENGTH));
    const without = (ids: number[]) => ids.filter((id) => !removed.includes(id));
    const threshold = isByLength ? `MAXLEN ~ ${bound}` : `MINID ~ ${2 * bound}`;
    expect(runner.run(`XTRIM s ${threshold} LIMIT ${limit} ${policy}`)).toBe(removed.length);
    expect(readState()).toEqual({ entries: without(entries), pending: pending.map(without) });
    checkStreams(runner.tx);
  },
);

it("XACKDEL ACKED deletes an entry when the last group acknowledges it", () => {
  const runner = new StreamRunner();
  runner.run("XADD s 1 f v");
  for (const group of GROUPS) runner.run(`XGROUP CREATE s ${group} 0`);
  runner.run("XREADGROUP GROUP g c STREAMS s >");
  expect(runner.run("XACKDEL s g ACKED IDS 2 1 1")).toEqual([2, -1]);
  runner.run("XREADGROUP GROUP h c STREAMS s >");
  expect(runner.run("XDELEX s ACKED IDS 1 1")).toEqual([2]);
  expect(runner.run("XACKDEL s h ACKED IDS 1 1")).toEqual([1]);
  expect(runner.run("XLEN s")).toBe(0);
});

it("XTRIM and XADD refuse KEEPREF and DELREF at feature level 2", () => {
  const runner = new StreamRunner();
  runner.run("XADD s 1 f v");
  runner.level = 2;
  expect(runner.run("XTRIM s MAXLEN 0 KEEPREF")).toHaveProperty("error");
  expect(runner.run("XADD s DELREF 2 f v")).toHaveProperty("error");
  expect(runner.run("XLEN s")).toBe(1);
});
