import * as fc from "fast-check";
import { expect, test } from "vitest";
import { formatSize, parseSize, suggestSize, toWholeSize } from "../../../../node/base/text/sizes.ts";
import { nanosOf } from "../../../../operator/kube/core/quantity.ts";

/** The pattern of the sizes that the CRDs of release 0.3.0 accept. */
const RELEASED = /^\d{1,15}(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi)?$/;

test("a fractional size is parsed as in Kubernetes, and converts to an integer size that release 0.3.0 accepts", async () => {
  const units = fc.constantFrom("k", "M", "G", "Ki", "Mi", "Gi");
  await fc.assert(
    fc.property(fc.nat(99_999), fc.stringMatching(/^\d{1,9}$/), units, (whole, fraction, unit) => {
      const text = `${whole}.${fraction}${unit}`;
      const bytes = Number(((nanosOf(text) ?? 0n) + 999_999_999n) / 1_000_000_000n);
      expect([parseSize(text), parseSize(toWholeSize(text))]).toEqual([bytes, bytes]);
      expect(toWholeSize(text)).toMatch(RELEASED);
    }),
  );
});

test("toWholeSize rewrites only sizes that have a fraction", () => {
  expect(["1024Mi", "020", "1.5Gi", "2.5G", "x.y"].map(toWholeSize)).toEqual([
    "1024Mi",
    "020",
    "1536Mi",
    "2500M",
    "x.y",
  ]);
  expect([0, 20, 2 ** 30, 1e9].map(formatSize)).toEqual(["0", "20", "1Gi", "1G"]);
});

test.each([
  ["20GB", "write 20Gi (powers of 1024) or 20G (powers of 1000)"],
  ["1.5 GiB", "write 1.5Gi"],
  ["64K", "write 64Ki (powers of 1024) or 64k (powers of 1000)"],
  ["500m", "m means thousandths, so write 500Mi (powers of 1024) or 500M (powers of 1000)"],
  ["1.5", "write a unit, such as 1.5Mi or 1.5Gi; a number alone means bytes"],
  ["-1Gi", undefined],
  [".5Gi", undefined],
])("an invalid size is rejected, with a suggestion where possible: %s", (text, advice) => {
  expect([parseSize(text), suggestSize(text)]).toEqual([undefined, advice]);
});
