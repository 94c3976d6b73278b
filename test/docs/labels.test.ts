import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readSources } from "../support/tidy/source-files.ts";

const page = readFileSync(join(import.meta.dirname, "../../docs/reference/labels.md"), "utf8");

const keysIn = (text: string, pattern: RegExp) =>
  new Set([...text.matchAll(pattern)].map(([, key]) => key).filter((key) => key !== "pika.io/v1alpha1"));

test("the reference lists exactly the labels and annotations of the operator", () => {
  const source = readSources(["operator"]).map(({ text }) => text);
  expect(keysIn(page, /`(pika\.io\/[\w-]+)`/g)).toEqual(keysIn(source.join("\n"), /"(pika\.io\/[\w-]+)"/g));
});
