/** Tests how the console formats numbers, especially near the boundary between two units. */

import { expect, test } from "vitest";
import {
  formatArguments,
  formatBytes,
  formatCount,
  formatLatency,
  formatShare,
} from "../../../console/page/core/format.ts";

test("an unknown number is formatted as a dash, not as zero", () => {
  for (const format of [formatBytes, formatCount, formatLatency, formatShare]) {
    expect(format(null)).toBe("–");
    expect(format(0)).toMatch(/^0/);
  }
});

test("sizes, counts and latencies are formatted with at most three significant digits", () => {
  expect([999, 1000, 1024, 1536, 2 ** 40].map(formatBytes)).toEqual(["999 B", "1 KiB", "1 KiB", "1.5 KiB", "1 TiB"]);
  expect([0.04, 0.44, 12.6, 12_345, 999_999].map(formatCount)).toEqual(["<0.1", "0.4", "13", "12.3K", "1M"]);
  expect([0.0001, 0.25, 0.9999, 12.34, 999.9].map(formatLatency)).toEqual(["1 µs", "250 µs", "1 ms", "12.3 ms", "1 s"]);
});

test("formatShare never rounds up to 100%", () => {
  expect([0.001, 0.29, 0.999, 1, 1.5].map(formatShare)).toEqual(["<1%", "29%", "99%", "100%", "150%"]);
});

test("formatArguments quotes arguments that are empty or contain spaces", () => {
  expect(formatArguments(["SET", "a b", "", "\\x00"])).toBe('SET "a b" "" \\x00');
});
