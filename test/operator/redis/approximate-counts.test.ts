import { expect, test } from "vitest";
import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { awaitExactCounts, parseTableCounts, scanForDatabases } from "../../../operator/redis/approximate-counts.ts";
import type { Reply } from "../../../operator/redis/reply-parser.ts";

test("the wait for exact counts reports its progress, and ends at a limit that grows with the keys", async () => {
  let nowMs = 0;
  const clock: Clock = {
    wallMs: () => nowMs,
    monotonicMs: () => nowMs,
    after(delayMs, run) {
      nowMs += delayMs;
      queueMicrotask(run);
      return { cancel() {} };
    },
  };
  const lines: string[] = [];
  const wait = {
    clock,
    signal: new AbortController().signal,
    leastMs: 5000,
    report: (text: string) => lines.push(text),
  };
  const counts = parseTableCounts("db0:keys=50000,expires=0", false);
  expect(await awaitExactCounts("the target", async () => counts, wait)).toBe(counts);
  expect([nowMs, ...lines.map((line) => /\d+ s/.exec(line)?.[0])]).toEqual([20_000, "20 s", "10 s"]);
});

test("SCAN decides which databases have keys, and the count only where SCAN is refused", async () => {
  const counts = parseTableCounts("db1:keys=9,expires=0\r\ndb2:keys=9,expires=0", false);
  const askIn = async (database: number) => {
    if (database === 2 || database === 3) throw new OperatingError("Refused", "NOPERM");
    return async ([, cursor]: readonly unknown[]): Promise<Reply> =>
      cursor === "0" ? [Buffer.from("7"), []] : [Buffer.from("0"), database === 4 ? [Buffer.from("k")] : []];
  };
  expect(await scanForDatabases(counts, askIn)).toEqual({ found: [2, 4], unchecked: [3] });
});
