import { expect, test } from "vitest";
import { WarmSchedule } from "../../../../node/replication/warming/warm-schedule.ts";

test.each([
  { warming: "that is ahead pauses for its batch at 4 MB/s", leftMs: 60_000, nowMs: 1000, share: 0.5, pauseMs: 32 },
  { warming: "that is barely ahead uses up only its lead", leftMs: 60_000, nowMs: 14_990, share: 0.5, pauseMs: 10 },
  { warming: "that is behind does not pause", leftMs: 60_000, nowMs: 16_000, share: 0.5, pauseMs: 0 },
  { warming: "with a short deadline does not pause", leftMs: 10_000, nowMs: 0, share: 0.9, pauseMs: 0 },
  { warming: "without a known deadline does not pause", leftMs: undefined, nowMs: 0, share: 0.9, pauseMs: 0 },
  { warming: "under heavy writes does not pause", leftMs: 60_000, nowMs: 0, share: 0.5, writtenShare: 0.1, pauseMs: 0 },
])("a warming $warming", ({ leftMs, nowMs, share, writtenShare = 0, pauseMs }) => {
  const schedule = new WarmSchedule(0);
  schedule.noteLeft(0, leftMs);
  expect(schedule.pauseMs(nowMs, { share, writtenShare, sizeBytes: 128_000 })).toBe(pauseMs);
});
