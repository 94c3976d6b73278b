import { expect, test } from "vitest";
import { type Clock, SystemClock } from "../../../../node/base/clock.ts";
import type { LogEndsReply } from "../../../../node/meta/api/insight-api.ts";
import { findArchiveGap } from "../../../../operator/cli/backup/archive-gap.ts";
import type { ArchivedEnd } from "../../../../operator/cli/backup/archive-queries.ts";
import { Output } from "../../../../operator/cli/output.ts";

const NOW_MS = 1_000_000;
const at = (index: number, term = 1) => ({ term, index });
const stored = (...positions: ArchivedEnd["positions"]): ArchivedEnd => ({ untilMs: NOW_MS - 1, positions });

/** Looks for a gap with scripted replies. Each list of replies is returned in order, and its last reply is then repeated. */
function findGap(ends: LogEndsReply["ends"][], archived: ArchivedEnd[]): Promise<string | undefined> {
  let elapsedMs = 0;
  const clock: Clock = {
    wallMs: () => NOW_MS + elapsedMs,
    monotonicMs: () => elapsedMs,
    after: (delayMs, run) => {
      elapsedMs += delayMs;
      return new SystemClock().after(0, run);
    },
  };
  const next = async <T>(answers: T[]) => (answers.length > 1 ? answers.shift() : answers[0]);
  const output = new Output({ isTty: false, columns: 80, write: () => {} });
  const sources = { readLogEnds: async () => (await next(ends)) ?? [], readArchivedEnd: () => next(archived) };
  return findArchiveGap(sources, 3000, { clock, output, signal: new AbortController().signal });
}

test("the wait for the archive targets the first log position that each slot reports, so later writes do not prolong it", async () => {
  const ends = [
    [at(5), null],
    [at(90), at(7)],
    [at(99), at(99)],
  ];
  expect(await findGap(ends, [stored(at(1), at(1)), stored(at(5), at(6)), stored(at(5), at(7))])).toBeUndefined();
});

test("no gap in the archive is reported for a table without log entries", async () => {
  expect(await findGap([[at(0, 0)]], [])).toBeUndefined();
});

test.each<[string, LogEndsReply["ends"], ArchivedEnd[], string]>([
  ["log entries that are newer than the archive", [at(300), at(210)], [stored(at(5), at(5))], "lacks 500 log entries"],
  ["an entry of a later term with a lower index", [at(4, 2)], [stored(at(9))], "lacks 1 log entry"],
  ["a slot without a base copy", [at(4)], [stored(undefined)], "lacks 4 log entries"],
  ["an empty archive", [at(4)], [], "has no restorable moment"],
  ["a slot whose leader does not answer", [at(1), null], [stored(at(1), at(1))], "no leader of slot 1"],
])("a gap in the archive is reported for %s", async (_, ends, archived, text) => {
  expect(await findGap([ends], archived)).toContain(text);
});
