/** The chart of docs/benchmarks.md shows the figures of that page, which come from the benchmark's results. */

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { CHART_FILE, drawChart, PAGE_FILE, updateTable } from "../bench/shapes/chart.ts";

const PAGE = readFileSync(PAGE_FILE, "utf8");

function resultsOf(phases: readonly string[]): unknown {
  const rows = phases.flatMap((phase, index) => [
    { shape: "feeds", phase, server: "pika", rate: 1000 * (index + 1), ratio: { median: 1 } },
    { shape: "feeds", phase, server: "Kvrocks", rate: 1, ratio: { median: 7.12 + index } },
  ]);
  return { flags: { servers: "pika,kvrocks" }, rows };
}

test("the page begins with the chart of its table of shapes", () => {
  expect(PAGE).toMatch(/^# Benchmarks\n!\[.+\]\(images\/shapes\.svg\)/);
  expect(readFileSync(CHART_FILE, "utf8"), "run node test/bench/shapes/publish.ts").toBe(drawChart(PAGE));
});

test("the results of one shape change only its row, and appear in the chart", () => {
  const updated = updateTable(PAGE, resultsOf(["fill", "write", "read"]));
  expect(updated).toBe(PAGE.replace(/^(\| feeds \|[^|]+).*/m, "$1| 2.0 | 8.1 | 3.0 | 9.1 | 7.1 |"));
  expect(drawChart(updated)).toMatch(/>lists of .*>8\.1<.*>9\.1</s);
});

test("results that lack a phase are refused", () => {
  expect(() => updateTable(PAGE, resultsOf(["fill", "write"]))).toThrow("feeds has no read of pika");
});
