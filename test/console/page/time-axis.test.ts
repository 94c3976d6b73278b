/** Tests the labels on the time axis of a chart. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { CHARACTER_PIXELS, listTimeLabels } from "../../../console/page/core/time-axis.ts";
import { budget } from "../../support/random-budget.ts";

const UNTIL_MS = new Date(2027, 8, 20, 10, 0, 7).getTime();

test.each([
  [60, ["09:59:30"]],
  [200, ["09:58", "09:59"]],
  [6 * 3600, ["06:00", "08:00"]],
])("a 160 px time axis is labelled with round times (span of %i seconds)", (seconds, texts) => {
  const labels = listTimeLabels({ fromMs: UNTIL_MS - 1000 * seconds, untilMs: UNTIL_MS, widthPixels: 160 });
  expect(labels.map(({ text }) => text)).toEqual(texts);
});

test("time labels stay within the axis and do not overlap, at any span and width", async () => {
  const span = fc.double({ min: 0, max: 11, noNaN: true }).map((power) => Math.round(10 ** power));
  const property = fc.property(span, fc.nat(3000), fc.nat(40), (spanMs, widthPixels, endPixels) => {
    const labels = listTimeLabels({ fromMs: UNTIL_MS - spanMs, untilMs: UNTIL_MS, widthPixels, endPixels });
    const edges = labels.flatMap(({ text, position }) =>
      [-0.5, 0.5].map((side) => position * widthPixels + side * text.length * CHARACTER_PIXELS),
    );
    const all = labels.length === 0 ? [] : [0, ...edges, widthPixels - endPixels];
    expect(all).toEqual(all.toSorted((a, b) => a - b));
  });
  await fc.assert(property, { numRuns: budget(300) });
});
