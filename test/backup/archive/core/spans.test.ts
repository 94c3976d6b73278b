import * as fc from "fast-check";
import { expect, test } from "vitest";
import { covers, intersect, type Spans, subtract, unite } from "../../../../backup/archive/core/spans.ts";

const anySpans = fc.array(fc.tuple(fc.nat(30), fc.nat(5)), { maxLength: 5 }).map((pairs) =>
  unite(
    [],
    pairs.map(([fromMs, length]) => ({ fromMs, untilMs: fromMs + length })),
  ),
);

test("unite, subtract and intersect act as set operations on time spans, and return sorted, disjoint spans", async () => {
  await fc.assert(
    fc.property(anySpans, anySpans, (a, b) => {
      const results: Spans[] = [unite(a, b), subtract(a, b), intersect(a, b)];
      for (let ms = 0; ms < 40; ms++) {
        const [inA, inB] = [covers(a, ms), covers(b, ms)];
        expect(results.map((spans) => covers(spans, ms))).toEqual([inA || inB, inA && !inB, inA && inB]);
      }
      for (const spans of results) expect(unite(spans, [])).toEqual(spans);
    }),
  );
});
