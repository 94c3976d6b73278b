/**
 * `node test/bench/shapes/publish.ts [FILE…]` puts the `--json` files of run.ts into docs/benchmarks.md, and draws the chart.
 * Check the method and the README's figures afterwards, because it does not change them.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { CHART_FILE, drawChart, PAGE_FILE, updateTable } from "./chart.ts";

let page = readFileSync(PAGE_FILE, "utf8");
for (const file of process.argv.slice(2)) page = updateTable(page, JSON.parse(readFileSync(file, "utf8")));
writeFileSync(PAGE_FILE, page);
writeFileSync(CHART_FILE, drawChart(page));
