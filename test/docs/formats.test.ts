/** The table of docs/formats/README.md lists every version of every format, with the release that first wrote it. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readFormatRows } from "../releases/format-rows.ts";
import { releasePath, releasesWith } from "../releases/releases.ts";
import { listWrittenFormats } from "./written-formats.ts";

const ROOT = join(import.meta.dirname, "../..");
const UNRELEASED = "not released yet";

const rows = readFormatRows(readFileSync(join(ROOT, "docs/formats/README.md"), "utf8"));

const versionsIn = (path: string) =>
  [...readFileSync(path, "utf8").matchAll(/^format (.+)$/gm)].map(([, version = ""]) => version);

test("each version that the program writes has its row in docs/formats/README.md", async () => {
  expect([...rows.keys()]).toEqual(expect.arrayContaining([...(await listWrittenFormats())]));
});

test("each row names the oldest release that has its version, or says that it is not released yet", () => {
  const first = new Map<string, string>();
  for (const release of releasesWith("formats.txt")) {
    for (const version of versionsIn(releasePath(release, "formats.txt"))) {
      if (!first.has(version)) first.set(version, release);
    }
  }
  expect(rows).toEqual(new Map([...rows.keys()].map((version) => [version, first.get(version) ?? UNRELEASED])));
});
