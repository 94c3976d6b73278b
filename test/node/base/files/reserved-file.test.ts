import { link, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { replaceReservedFile } from "../../../../node/base/files/reserved-file.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

async function makePath(): Promise<string> {
  const directory = makeFolder();
  return join(directory, "file");
}

const read = async (path: string) => (await readFile(path, "utf8")).trimEnd();

test("replacing a file's text with a shorter one leaves no old text, and shrinks a file that is far too large", async () => {
  const path = await makePath();
  for (const length of [10, 500_000, 400_000, 300_000, 5, 3]) {
    await replaceReservedFile(path, "ä".repeat(length));
    expect(await read(path)).toBe("ä".repeat(length));
  }
  expect((await stat(path)).size).toBeLessThan(100_000);
});

test("a hard link left by a crash does not cause the current file to be overwritten in place", async () => {
  const path = await makePath();
  await replaceReservedFile(path, "first");
  await link(path, `${path}.old`);
  for (const text of ["second", "third"]) await replaceReservedFile(path, text);
  expect([await read(path), await read(`${path}.new`)]).toEqual(["third", "second"]);
});
