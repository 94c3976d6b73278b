import { expect, test } from "vitest";
import { describeLayout, readLayout } from "../../../backup/archive/table-layout.ts";
import { ModelArchive } from "../../support/backup/model-archive.ts";

test("a table.json without the fields is that of a hash table, which needs no description", () => {
  const layout = readLayout(new ModelArchive().table);
  expect([layout, describeLayout(layout)]).toEqual([{ distribution: "Hash", orderedKeys: false }, undefined]);
});

test("the split keys are those of the newest bounds, in key order", () => {
  const bounds = [
    { fromMs: 0, firstKeys: ["", "bg=="] },
    { fromMs: 5, firstKeys: ["", "bg==", "Zw=="] },
  ];
  const { table } = new ModelArchive({ slots: 3, distribution: "Range", orderedKeys: true, bounds });
  expect(describeLayout(readLayout(table))).toBe('distribution Range, split keys "g", "n"');
});
