import { expect, test } from "vitest";
import { TableShare } from "../../../node/base/time/table-shares.ts";
import { Reader } from "../../../node/engine/reads/readers.ts";
import { ReadLoad } from "../../../node/member/read-load.ts";
import { readReportSchema } from "../../../node/meta/reports/read-report.ts";

test("the report follows the work that reads most, and forgets it on an idle node", () => {
  const load = new ReadLoad();
  const [commands, copy] = [new Reader("command", new TableShare(7)), new Reader("copy")];
  const sample = {
    nowMs: 0,
    hits: 0,
    misses: 0,
    readers: [commands, copy],
    hasBacklog: false,
    isDelayingWrites: false,
  };
  const run = (commandReads: number, copyReads: number) =>
    Array.from({ length: 6000 }, () => {
      sample.nowMs += 100;
      sample.hasBacklog = commandReads > 0;
      sample.hits += 3 * commandReads;
      sample.misses += commandReads;
      commands.readMs += 100 * commandReads;
      copy.readMs += 100 * copyReads;
      return readReportSchema.parse(load.report(sample));
    }).at(-1);
  expect(run(9, 1)).toEqual({
    inFlight: 10,
    backlogPercent: 100,
    hitPercent: 75,
    main: { kind: "command", table: 7, percent: 90 },
  });
  expect(run(0, 1)).toEqual({ inFlight: 1, backlogPercent: 0, main: { kind: "copy", percent: 100 } });
  expect(load.report({ ...sample, isDelayingWrites: true }).hasDelayedWrites).toBe(true);
  expect(run(0, 0)).toEqual({ inFlight: 0, backlogPercent: 0 });
});

test("the report adds up a table's recent overwrites by commands and by the replay, as a share of all reads' time", () => {
  const load = new ReadLoad();
  const share = new TableShare(7);
  const [commands, replay] = [new Reader("command", share), new Reader("replay", share)];
  const other = new Reader("command", new TableShare(8));
  const readers = [other, commands, replay];
  let nowMs = 0;
  const run = (overwriteCounts: readonly number[]) =>
    Array.from({ length: 600 }, () => {
      nowMs += 1000;
      for (const [i, reader] of readers.entries()) {
        reader.readCount += 100;
        reader.overwriteCount += overwriteCounts[i] ?? 0;
        reader.readMs += reader === other ? 1000 : 2000;
      }
      const sample = { nowMs, hits: 0, misses: 0, readers, hasBacklog: false, isDelayingWrites: false };
      return readReportSchema.parse(load.report(sample)).overwrites;
    }).at(-1);
  expect(run([100, 50, 100])).toEqual({ table: 7, percent: 60 });
  expect(run([])).toBeUndefined();
});
