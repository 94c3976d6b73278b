import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { formatTypedTime, parseTime, resolveTime } from "../../../../node/base/text/typed-time.ts";

const HALF_PAST_NINE_MS = Date.UTC(2026, 11, 27, 9, 30);
const SPELLINGS = [
  "2026-12-27T09:30:00Z",
  "2026-12-27t09:30z",
  "2026-12-27 09:30:00.000999 UTC",
  "2026-12-27 10:30 +0100",
  "2026-12-27T10:30:00,0+01",
  "2026-12-27 04:00-05:30",
  "90m ago",
  "1h30m",
  "1 hour 30 minutes ago",
];

test.each(SPELLINGS)("parseTime accepts %s", (text) => {
  const time = parseTime(text);
  expect(time.ok && resolveTime(time.value, HALF_PAST_NINE_MS + 5_400_000)).toBe(HALF_PAST_NINE_MS);
});

test.each([
  ["2026-12-27T09:30:00", "has no time zone"],
  ["2026-12-27 09:30", "has no time zone"],
  ["2026-12-27", "has no time of day"],
  ["2026-12-27 09:30 CET", "names the time zone CET"],
  ["2100-02-29T00:00Z", "does not exist"],
  ["2026-12-27T24:00Z", "does not exist"],
  ["2026-12-27T09:30+2500", "does not exist"],
  ...["", "10", "-5m", "10ms ago", "1 month ago", "in 5m", "5m ago\n"].map((text) => [text, "is not a time"]),
])("parseTime rejects an invalid time and gives the reason: %j", (text, cause) => {
  expect(parseTime(text)).toMatchObject({ ok: false, message: expect.stringContaining(cause) });
});

test("parseTime accepts a date only if it exists in the calendar, with any UTC offset", () => {
  const random = new Prng(1);
  const pad = (value: number) => String(value).padStart(2, "0");
  for (let round = 0; round < 5000; round++) {
    const [year, month, day] = [1896 + random.nextBelow(300), 1 + random.nextBelow(12), 26 + random.nextBelow(7)];
    const [hour, minute, sign, zone] = [
      random.nextBelow(24),
      random.nextBelow(60),
      random.nextBelow(2),
      random.nextBelow(24 * 60),
    ];
    const offset = `${"+-"[sign]}${pad(Math.floor(zone / 60))}${random.nextBelow(2) ? ":" : ""}${pad(zone % 60)}`;
    const text = `${year}-${pad(month)}-${day}${"T "[random.nextBelow(2)]}${pad(hour)}:${pad(minute)}${offset}`;
    const localMs = Date.UTC(year, month - 1, day, hour, minute);
    const timeMs = localMs + (sign ? zone : -zone) * 60_000;
    const time = parseTime(text);
    expect(time.ok && time.value, text).toEqual(new Date(localMs).getUTCDate() === day && { timeMs });
  }
});

test("a randomly edited time string is either rejected, or round-trips through formatting and parsing", () => {
  const random = new Prng(2);
  const alphabet = "0123456789 :-+.,TZsmhd\n\0é";
  let acceptedCount = 0;
  for (let round = 0; round < 20_000; round++) {
    const marks = [...(SPELLINGS[random.nextBelow(SPELLINGS.length)] as string)];
    for (let edits = 1 + random.nextBelow(3); edits > 0; edits--) {
      marks.splice(
        random.nextBelow(marks.length),
        random.nextBelow(2),
        alphabet[random.nextBelow(alphabet.length + 3)] ?? "",
      );
    }
    const time = parseTime(marks.join(""));
    if (!time.ok) continue;
    acceptedCount++;
    expect(parseTime(formatTypedTime(time.value)), marks.join("")).toEqual(time);
  }
  expect(acceptedCount).toBeGreaterThan(1000);
});
