import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { geoCommands } from "../../../../node/commands/geo/geo.ts";
import { findCandidates, metersWithin } from "../../../../node/datatypes/geo/area.ts";
import { pointOfScore } from "../../../../node/datatypes/geo/point.ts";
import { Zset } from "../../../../node/datatypes/zset/zset.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { budget, seedOr } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { elements } from "../../../support/storage/test-run.ts";

const COUNT = 6000;

test.each([
  { longitude: 10, latitude: 45 },
  { longitude: 180, latitude: -60 },
])("a search near $longitude, $latitude reads all members of its area, and few others", (middle) => {
  const random = new RandomSource(seedOr(2));
  const near = (degrees: number) => ({
    longitude: ((middle.longitude + (2 * degrees * random.integer(-1e6, 1e6)) / 1e6 + 540) % 360) - 180,
    latitude: middle.latitude + (degrees * random.integer(-1e6, 1e6)) / 1e6,
  });
  const runner = new CommandRunner(geoCommands, { compareMisses: false });
  runner.call("GEOADD", "k", ...elements(COUNT, (i) => [...Object.values(near(1)), i]));
  const zset = new Zset();
  const totals = { found: 0, read: 0 };
  runner.tx.runToEnd(() => {
    zset.open(runner.tx, Argv.of("k"), 0);
    zset.seek(0);
    const points = Array.from({ length: COUNT }, () => zset.next() && pointOfScore(zset.score));
    for (let round = 0; round < budget(12); round++) {
      const [isBox, halfWidth] = [random.chance(0.5), random.integer(10, 40)];
      const halfHeight = isBox ? random.integer(10, 40) : halfWidth;
      const area = { centre: near(0.4), isBox, halfWidth, halfHeight, metersPerUnit: 1000 };
      const spans = findCandidates(zset, area);
      const inside = points.flatMap((point, at) => (point && metersWithin(area, point) !== undefined ? [at] : []));
      expect(inside.filter((at) => spans.filter(({ from, to }) => from <= at && at < to).length !== 1)).toEqual([]);
      totals.found += inside.length;
      totals.read += spans.reduce((sum, { from, to }) => sum + to - from, 0);
    }
  });
  expect(totals.found).toBeGreaterThan(COUNT / 10);
  expect(totals.read).toBeLessThan(2.5 * totals.found);
});
