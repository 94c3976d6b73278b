import { expect, test } from "vitest";
import { formatMoment, formatTime } from "../../../../node/base/text/format-time.ts";

test("formatTime prints an ISO date, a dash for undefined, and milliseconds for an out-of-range time", () => {
  expect([1500, undefined, 9e15].map(formatTime)).toEqual(["1970-01-01T00:00:01.500Z", "-", "9000000000000000 ms"]);
});

test("formatMoment truncates to whole seconds", () => {
  expect(formatMoment(1999)).toBe("1970-01-01T00:00:01Z");
});
