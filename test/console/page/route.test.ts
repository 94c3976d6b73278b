/** Tests the conversion between the console's views and their URL fragments. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { indexParam, nodeLink, parseRoute, tableLink } from "../../../console/page/core/route.ts";
import { budget } from "../../support/random-budget.ts";

test.each([
  ["", "overview"],
  ["#/?q=a", "overview"],
  ["#/tables", "tables"],
  ["#/events?kind=move", "events"],
  ["#/tables/events", "table"],
  ["#/tables/a/b", "missing"],
  ["#/tables/%E0%A4%A", "missing"],
  ["#/nodes", "missing"],
  ["#/nodes/tables", "node"],
  ["#/nodes/%E0%A4%A", "missing"],
])("the URL fragment %j opens the view %s", (fragment, view) => {
  expect(parseRoute(fragment).view).toBe(view);
});

test("links to nodes and tables round-trip through parseRoute, whatever characters they contain", async () => {
  const text = fc.string({ minLength: 1, unit: "grapheme" });
  const property = fc.property(text, text, (table, q) => {
    expect(parseRoute(tableLink(table, { q, empty: "" }))).toEqual({ view: "table", table, params: { q } });
    expect(parseRoute(nodeLink(table))).toEqual({ view: "node", node: table, params: {} });
  });
  await fc.assert(property, { numRuns: budget(300) });
});

test("parseRoute returns a view for any URL fragment", async () => {
  const fragment = fc.string({ unit: fc.constantFrom("#", "/", "?", "%", "=", "&", "tables", "\n", "\ud800", "E0") });
  await fc.assert(
    fc.property(fragment, (text) => typeof parseRoute(text).view === "string"),
    { numRuns: budget(1000) },
  );
});

test("a slot number in the URL is ignored unless the table has that slot", () => {
  const texts = ["0", "63", "64", "-1", "1.5", "1e1", "", undefined];
  expect(texts.map((text) => indexParam(text, 64))).toEqual([0, 63, null, null, null, null, null, null]);
});
