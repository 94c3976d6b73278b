/** Tests how a restore handles an object store that is down or denies access. */

import { readFileSync } from "node:fs";
import { relative } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { ArchiveReader } from "../../../backup/restore/archive-reader.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { Output } from "../../../operator/cli/output.ts";
import { ArchivedNode } from "../../support/backup/archived-node.ts";
import { MemoryObjectStore } from "../../support/backup/memory-object-store.ts";
import { HastyClock } from "../../support/clocks/hasty-clock.ts";

const DOWN = new OperatingError("StoreUnavailable", "the server answers 503");
const FOREVER_SECONDS = 999_999;

let objects: (readonly [string, Buffer])[];

beforeAll(async () => {
  const source = await ArchivedNode.start();
  const write = () => source.client.askAll(Array.from({ length: 20 }, (_, i) => ["INCR", `k${i}`]));
  await write();
  await source.copy();
  for (let round = 0; round < 3; round++) {
    await write();
    await source.seal();
  }
  const paths = source.paths(/\.json$|\/\d{6}$|log\/\d/);
  objects = paths.map((path) => [relative(source.directory, path), readFileSync(path)]);
  await source.stop();
});

function openReader(patienceSeconds: number) {
  const store = new MemoryObjectStore(objects);
  const lines: string[] = [];
  const output = new Output({ isTty: false, columns: 200, write: (text) => lines.push(text) });
  const deps = { clock: new HastyClock(1000), output, random: () => 0, signal: new AbortController().signal };
  return { store, lines, reader: new ArchiveReader(store, patienceSeconds, deps) };
}

test("the archive reader retries through an outage of the store, and downloads each object only once", async () => {
  const { store, lines, reader } = openReader(FOREVER_SECONDS);
  const plan = await reader.plan({ table: "orders" }, undefined);
  const downloads: string[] = [];
  let failureCount = 0;
  store.before = (_, key) => {
    if (++failureCount <= 10) throw DOWN;
    downloads.push(key);
  };
  const runs = await Array.fromAsync(reader.readLog(plan));
  const parts = await Array.fromAsync(reader.readParts(plan.slots));
  expect([runs.flatMap(({ bodies }) => bodies).length, parts.flatMap((part) => [...part]).length]).toEqual([60, 20]);
  expect(downloads.sort()).toEqual(objects.map(([key]) => key).filter((key) => !key.endsWith(".json")));
  expect(lines[0]).toMatch(/^the server answers 503; trying again/);
});

test("a restore gives up after its time limit if the store is down, and at once if access is denied", async () => {
  const { store, reader } = openReader(10);
  store.before = () => Promise.reject(DOWN);
  await expect(reader.plan({ table: "orders" }, undefined)).rejects.toThrow(
    "gave up after 10 s: the server answers 503",
  );
  const denied = new OperatingError("StoreAccessDenied", "the server answers 403");
  store.before = () => Promise.reject(denied);
  await expect(reader.plan({ table: "orders" }, undefined)).rejects.toBe(denied);
});
