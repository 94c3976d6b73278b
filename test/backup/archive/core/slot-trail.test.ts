/** Tests how a slot's checkpoint that moves backwards is classified: as a failover, or as an archiver that merely lags. */

import { expect, test } from "vitest";
import { SlotTrail } from "../../../../backup/archive/core/slot-trail.ts";
import type { SlotCheckpoint } from "../../../../backup/archive/objects.ts";
import { MAX_CLOCK_OFFSET_MS } from "../../../../node/meta/reports/clock-report.ts";

const NEWEST = { term: 2, index: 11 };

test.each([
  { what: "older term, within the allowed clock skew", term: 1, laterMs: MAX_CLOCK_OFFSET_MS, isVoid: false },
  { what: "older term, beyond the allowed clock skew", term: 1, laterMs: MAX_CLOCK_OFFSET_MS + 1, isVoid: true },
  { what: "the same term, at the entry's time", term: 2, laterMs: 0, isVoid: false },
  { what: "the same term, at a later time", term: 2, laterMs: 1, isVoid: true },
])(
  "another archiver's checkpoint that lacks the newest entry means a failover only if it is clearly later: $what",
  ({ term, laterMs, isVoid }) => {
    const trail = new SlotTrail({ newest: NEWEST, end: NEWEST, newestMs: 1000, completeMs: 999, archiver: "first" });
    const { rewind } = trail.takeCheckpoint(
      { position: { term, index: 10, crc: 0 }, timeMs: 1000 + laterMs } as SlotCheckpoint,
      "second",
    );
    expect(rewind).toEqual(isVoid ? { afterIndex: 10, untilTerm: 2 } : undefined);
  },
);
