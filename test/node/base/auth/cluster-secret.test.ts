import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { readSecrets, SecretFile, secretIdOf, secretsOf } from "../../../../node/base/auth/cluster-secret.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

let directory: string;
let file: string;
beforeEach(() => {
  directory = makeFolder();
  file = join(directory, "secret");
});

test.each<[string, readonly string[] | RegExp]>([
  ["one\n", ["one"]],
  ["  one  ", ["one"]],
  ["one\r\n\n two\n", ["one", "two"]],
  ["\n \n", /has 0 secrets; expected one, or two during a rotation/],
  ["a\nb\nc", /has 3 secrets/],
])("readSecrets returns one secret per line, or rejects an invalid file: %j", (text, expected) => {
  writeFileSync(file, text);
  if (expected instanceof RegExp) expect(() => readSecrets(file)).toThrow(expected);
  else expect(readSecrets(file)).toEqual(expected);
});

test("readSecrets explains the error when --secret-file is not set or the file does not exist", () => {
  expect(() => readSecrets("")).toThrow("--secret-file is missing");
  expect(() => readSecrets(file)).toThrow(/cannot read the secret: .*ENOENT/);
});

test("SecretFile reloads a changed file, and keeps the last valid secrets while the file is invalid", async () => {
  const clock = new VirtualClock();
  const reported: string[] = [];
  const note = (_: object, message: string) => void reported.push(message);
  const logger = { debug: note, info: note, warn: note, error: note, child: () => logger };
  writeFileSync(file, "old\n");
  const followed = new SecretFile(file, { clock, logger });
  await followed.start();
  const after = async (text: string) => {
    writeFileSync(file, text);
    await clock.advanceAsync(2000);
    return followed.secrets;
  };
  expect(await after("old\n")).toEqual(["old"]);
  expect(reported).toEqual([]);
  expect(await after("old\nnew\n")).toEqual(["old", "new"]);
  expect(await after("new\nold\n")).toEqual(["new", "old"]);
  expect(await after("")).toEqual(["new", "old"]);
  expect(await after("")).toEqual(["new", "old"]);
  expect(await after("new\n")).toEqual(["new"]);
  expect(reported.map((text) => text.split(":")[0])).toEqual([
    "the cluster's secret has changed",
    "the cluster's secret has changed",
    "the cluster's secret cannot be read",
    "the cluster's secret has changed",
  ]);
  await followed.stop();
  writeFileSync(file, "later\n");
  await clock.advanceAsync(10_000);
  expect(followed.secrets).toEqual(["new"]);
});

test("different secrets get different ids of 16 hex digits", () => {
  expect(secretIdOf("a")).toMatch(/^[0-9a-f]{16}$/);
  expect(secretIdOf("a")).not.toBe(secretIdOf("b"));
  expect(secretsOf("a")).toEqual(["a"]);
  expect(secretsOf({ secrets: ["b", "a"] })).toEqual(["b", "a"]);
});
