/** Compares the size that a restore's preview reports with the size of the real restore. */

import { readdirSync } from "node:fs";
import { expect, test } from "vitest";
import { previewRestore } from "../../../backup/restore/preview-restore.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import type { ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import { MAX_SIZE_OVERESTIMATE } from "../../../operator/cli/backup/archive-queries.ts";
import { Output } from "../../../operator/cli/output.ts";
import { type RestoreBench, startBench } from "../../support/backup/restore-bench.ts";
import type { Words } from "../../support/clients/resp-client.ts";

const VALUE = "v".repeat(100);
const many = (command: (i: number) => Words): Words[] => Array.from({ length: 3000 }, (_, i) => command(i));

async function archive(inBase: readonly Words[], inLog: readonly Words[]): Promise<RestoreBench> {
  const bench = await startBench();
  await bench.source.client.askAll([["PING"], ...inBase]);
  await bench.source.copy();
  await bench.source.client.askAll([["PING"], ...inLog]);
  await bench.source.seal();
  return bench;
}

async function measure({ source, scratchDir }: RestoreBench, expiries?: ExpiryMode, laterMs = 0): Promise<number> {
  const location = { url: source.url, endpoint: "", region: "", caFile: "" };
  const choice = { table: "orders", clusterId: "", time: "", backup: "", patience: 10, expiries };
  const output = new Output({ isTty: false, columns: 80, write: () => {} });
  const clock = Object.assign(new SystemClock(), { wallMs: () => Date.now() + laterMs });
  const deps = { clock, output, random: () => 0, signal: new AbortController().signal };
  const { neededBytes } = await previewRestore({ ...location, ...choice, scratchDir, measuresSize: true }, deps);
  expect(readdirSync(scratchDir)).toEqual([]);
  return Number(neededBytes);
}

test.each<[string, Words[], Words[]]>([
  ["overwritten strings", [], many((i) => ["SET", `k${i % 500}`, VALUE])],
  ["deleted strings", many((i) => ["SET", `k${i}`, VALUE]), many((i) => ["DEL", `k${i + 500}`])],
  ["copies of a large string", [["SET", "{a}", VALUE.repeat(3000)]], [1, 2, 3].map((i) => ["COPY", "{a}", `{a}${i}`])],
  ["a hash", many((i) => ["HSET", "k", i, VALUE]), []],
  ["a set of short members", [], many((i) => ["SADD", "k", `member:${i}`])],
  ["a sorted set", many((i) => ["ZADD", "k", i, `member:${i}`]), []],
  ["a list", many(() => ["RPUSH", "k", VALUE]), []],
  ["a stream", many(() => ["XADD", "k", "*", "f", VALUE]), []],
])("the previewed size of a restore is a close upper bound of the real size: %s", async (_, inBase, inLog) => {
  const bench = await archive(inBase, inLog);
  const neededBytes = await measure(bench);
  await bench.restore();
  const usedBytes = [...bench.target.plane.replicas.all()].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  expect(neededBytes / usedBytes).toBeGreaterThanOrEqual(1);
  expect(neededBytes / usedBytes).toBeLessThan(MAX_SIZE_OVERESTIMATE);
});

test("the previewed size of a restore includes expired keys with --expiries shift, but not with keep", async () => {
  const bench = await archive([["SET", "k", VALUE.repeat(1000), "EX", 3600]], []);
  expect(await measure(bench, "keep", 7_200_000)).toBeLessThan(2000);
  expect(await measure(bench, "shift", 7_200_000)).toBeGreaterThan(100_000);
});
