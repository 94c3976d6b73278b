import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { PIKA, run } from "../processes/program.ts";
import { references, surfaceReference } from "./references.ts";

const ROOT = join(import.meta.dirname, "../../..");

test.each([...references(), await surfaceReference()])(
  "the generated file is up to date (`make docs` regenerates it): %s",
  (path, text) => {
    expect(readFileSync(join(ROOT, path), "utf8")).toBe(text);
  },
);

test("surface.txt lists the same commands as `pika --help`", async () => {
  const { stdout } = await run(PIKA, ["--help"]);
  const verbs = [...stdout.matchAll(/^ {2}([a-z-]+) /gm)].map(([, verb]) => `verb ${verb}`);
  const listed = readFileSync(join(ROOT, "test/releases/surface.txt"), "utf8").match(/^verb [a-z-]+/gm);
  // Ignore `help`, which commander adds by itself and surface.txt does not list.
  expect(verbs.filter((verb) => verb !== "verb help").toSorted()).toEqual([...new Set(listed)]);
});
