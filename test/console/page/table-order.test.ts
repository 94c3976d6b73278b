/** Tests how the console sorts and filters its list of tables. */

import { expect, test } from "vitest";
import type { TableRow } from "../../../console/api/views.ts";
import { filterTables, parseOrder, sortTables } from "../../../console/page/core/table-order.ts";

const ROWS = [
  { name: "t10", level: "ok", state: "ready", mode: "consistent", p99Ms: 1 },
  { name: "t2", level: "ok", state: "ready", mode: "asynchronous", p99Ms: null },
  { name: "t3", level: "warning", state: "degraded", mode: "consistent", p99Ms: 9 },
  { name: "t4", level: "error", state: "unavailable", mode: "asynchronous", p99Ms: 0 },
] as TableRow[];

test.each([
  [undefined, "t4 t3 t2 t10"],
  ["constructor", "t4 t3 t2 t10"],
  ["name", "t2 t3 t4 t10"],
  ["-name", "t10 t4 t3 t2"],
  ["p99", "t3 t10 t4 t2"],
  ["-p99", "t4 t10 t3 t2"],
])("sort=%s orders the tables as %s", (sort, names) => {
  expect(sortTables(ROWS, parseOrder(sort)).map(({ name }) => name)).toEqual(names.split(" "));
});

test("the table filter keeps only the tables that match all of its words", () => {
  expect(filterTables(ROWS, " Consistent  ready").map(({ name }) => name)).toEqual(["t10"]);
  expect(filterTables(ROWS, "")).toEqual(ROWS);
});
