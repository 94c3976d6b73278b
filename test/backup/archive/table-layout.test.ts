import { expect, test } from "vitest";
import { describeLayout, readLayout } from "../../../backup/archive/table-layout.ts";
import { ModelArchive } from "../../support/backup/model-archive.ts";

test("a table.json without layout fields is read as a Hash table, for which describeLayout returns nothing", () => {
  const layout = readLayout(new ModelArchive().table);
  expect([layout, describeLayout(layout)]).toEqual([{ distribution: "Hash", orderedKeys: false }, undefined]);
});

test("describeLayout lists a Range table's current split keys in key order", () => {
  const bounds = [
    { fromMs: 0, firstKeys: ["", "bg=="] },
    { fromMs: 5, firstKeys: ["", "bg==", "Zw=="] },
  ];
  const { table } = new ModelArchive({ slots: 3, distribution: "Range", orderedKeys: true, bounds });
  expect(describeLayout(readLayout(table))).toBe('distribution Range, split keys "g", "n"');
});
