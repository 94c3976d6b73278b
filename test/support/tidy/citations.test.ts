import { expect, test } from "vitest";
import { findBrokenAnchors, findMissingFiles, findMissingHeadings, findWrongImplementers } from "./citations.ts";

const PATHS = ["a/here.ts", "a/b/deep.ts", "docs/page.md"];
const PAGE = { path: "docs/page.md", text: "# A `full` disk, again\n```\n# no heading\n```\n## Twice\n## Twice\n" };

test.each([
  ["a/x.ts", "/** See here.ts, b/deep.ts and gone.ts. */", "gone.ts"],
  ["a/x.ts", "run(); // see gone.ts", "gone.ts"],
  ["a/b/x.ts", "// ../here.ts and ../deep.ts", "../deep.ts"],
  ["a/x.ts", 'const glob = "a/*"; const name = "quoted.ts"; /* gone.sh */', "gone.sh"],
  ["chart/values.yaml", "name: value.ts # docs/page.md, docs/gone.md", "docs/gone.md"],
])("findMissingFiles detects a reference to a nonexistent file in %s: %s", (path, text, missing) => {
  expect(findMissingFiles([{ path, text }], PATHS)).toEqual([`${path}: ${missing}`]);
});

test("findWrongImplementers flags an 'Implemented by' comment if the named file does not import the interface", () => {
  const port = (name: string) => ({ path: "a/port.ts", text: `/** Implemented by ${name}. */`, imports: [] });
  const others = [
    { path: "a/old.ts", text: "", imports: [] },
    { path: "a/new.ts", text: "", imports: [{ target: "a/port.ts" }] },
  ];
  expect(findWrongImplementers([port("old.ts"), ...others])).toEqual(["a/port.ts: old.ts"]);
  expect(findWrongImplementers([port("new.ts"), ...others])).toEqual([]);
});

test("findBrokenAnchors detects links to missing headings, in Markdown and in other files", () => {
  const links = "# Own\n[a](../page.md#a-full-disk-again) [b](../page.md#twice-1) [c](#own) [d](../page.md#no-heading)";
  const files = [
    PAGE,
    { path: "docs/more/other.md", text: `${links} [e](#twice) [f](https://example.com/x.md#y)` },
    { path: "alerts.yaml", text: "see docs/page.md#twice, docs/page.md#once and docs/gone.md" },
  ];
  expect(findBrokenAnchors(files)).toEqual([
    "docs/more/other.md: ../page.md#no-heading",
    "docs/more/other.md: #twice",
    "alerts.yaml: docs/page.md#once",
    "alerts.yaml: docs/gone.md",
  ]);
});

test("findMissingHeadings detects a comment that quotes a nonexistent heading", () => {
  const source = { path: "a/x.ts", text: '/** (docs/page.md, "Twice") and (docs/page.md,\n * "Once") */' };
  expect(findMissingHeadings([PAGE, source])).toEqual(['a/x.ts: docs/page.md, "Once"']);
});
