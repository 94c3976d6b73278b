import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { arcsine, cosine, sine } from "../../../../node/datatypes/geo/portable-trigonometry.ts";
import { budget, seedOr } from "../../../support/random-budget.ts";

/** Returns random numbers from 0 to 1. Some are uniform, and the others are close to 0, 0.5 or 1. */
function fractions(seed: number, count: number): number[] {
  const random = new Prng(seed);
  const draw = () => random.nextFloat() * (1 - random.nextFloat() / 1e9);
  const small = () => draw() / (1 << random.nextBelow(30)) / 2;
  return Array.from({ length: count }, () => [draw(), small(), 1 - small(), 0.5 - small(), 0.5 + small()]).flat();
}

const FUNCTIONS = [
  { name: "sine", ours: sine, engines: Math.sin, scale: -Math.PI },
  { name: "cosine", ours: cosine, engines: Math.cos, scale: Math.PI },
  { name: "arcsine", ours: arcsine, engines: Math.asin, scale: 1 },
];

test.each(FUNCTIONS)(
  "the portable $name differs from the built-in Math function only in the last digit",
  ({ ours, engines, scale }) => {
    const inputs = [0, 0.5, 1, ...fractions(seedOr(1), budget(4000))].map((fraction) => fraction * scale);
    const isFar = (x: number) => !(Math.abs(ours(x) - engines(x)) <= Math.abs(engines(x)) * Number.EPSILON);
    expect(inputs.filter(isFar)).toEqual([]);
  },
);

test("the portable trigonometry's results do not change, because replaying existing binlogs depends on them", () => {
  const results = FUNCTIONS.flatMap(({ ours, scale }) => fractions(7, 1000).map((fraction) => ours(fraction * scale)));
  expect(createHash("sha256").update(results.join()).digest("hex").slice(0, 16)).toBe("a0911501492c75d7");
});

test.each(["portable-trigonometry", "point", "area"])(
  "%s.ts uses no Math function whose result may differ between JavaScript engines",
  (name) => {
    const source = readFileSync(new URL(`../../../../node/datatypes/geo/${name}.ts`, import.meta.url), "utf8");
    expect(source.match(/Math\.(?!(abs|floor|trunc|min|max|sqrt|PI)\b)\w+\(| \*\* /g)).toBeNull();
  },
);
