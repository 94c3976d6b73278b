/**
 * The nightly part `coverage`: runs the unit tests under V8's coverage, and prints the share of executed code for each folder.
 * Code that runs only in other processes or threads, as in the end-to-end tests, is not counted. The figures fail no run.
 * Arguments are passed to vitest. The report for each file is written to coverage/index.html.
 */

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { ROOT } from "../support/processes/program.ts";

const KINDS = ["lines", "branches", "functions"] as const;
type Summary = Readonly<Record<(typeof KINDS)[number], { readonly total: number; readonly covered: number }>>;

function formatRow(name: string, cells: readonly string[]): string {
  return `${name.padEnd(28)}${cells.map((cell) => cell.padStart(11)).join("")}\n`;
}

function formatShares(summaries: readonly Summary[]): string[] {
  return KINDS.map((kind) => {
    const sumOf = (count: "total" | "covered") => summaries.reduce((sum, summary) => sum + summary[kind][count], 0);
    return sumOf("total") === 0 ? "-" : `${((100 * sumOf("covered")) / sumOf("total")).toFixed(1)} %`;
  });
}

const vitest = [
  "node_modules/vitest/vitest.mjs",
  "run",
  "--project=quick",
  "--project=slow",
  "--maxWorkers=2",
  "--coverage",
];
const { status } = spawnSync(process.execPath, [...vitest, ...process.argv.slice(2)], { cwd: ROOT, stdio: "inherit" });
if (status !== 0) process.exit(status ?? 1);

const { total, ...files }: Record<string, Summary> = JSON.parse(
  readFileSync(join(ROOT, "coverage/coverage-summary.json"), "utf8"),
);
const folderOf = (path: string) => dirname(relative(ROOT, path)).split("/").slice(0, 2).join("/");
const folders = Map.groupBy(Object.entries(files), ([path]) => folderOf(path));
process.stdout.write(formatRow("folder", KINDS));
for (const [folder, own] of [...folders].sort(([one], [other]) => one.localeCompare(other)))
  process.stdout.write(formatRow(folder, formatShares(own.map(([, summary]) => summary))));
process.stdout.write(formatRow("total", formatShares(total ? [total] : [])));
