/**
 * `node test/bench/shapes/publish.ts [FILE…]` copies results from the `--json` files of run.ts into docs/benchmarks.md.
 * It also redraws the chart. It does not update the description of the method or the README's figures, so check those afterwards.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { CHART_FILE, drawChart, PAGE_FILE, updateTable } from "./chart.ts";

let page = readFileSync(PAGE_FILE, "utf8");
for (const file of process.argv.slice(2)) page = updateTable(page, JSON.parse(readFileSync(file, "utf8")));
writeFileSync(PAGE_FILE, page);
writeFileSync(CHART_FILE, drawChart(page));
