/** The connections of `pika import` and `pika export` do not grow with the number of databases. */

import { join } from "node:path";
import { expect, test } from "vitest";
import { importBetween, openEnd, startRedis, type TestEnd } from "../../support/backup/import-bench.ts";
import { exportFile } from "../../support/backup/rdb-files.ts";
import { openNode } from "../../support/nodes/open-nodes.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const DATABASES = Array.from({ length: 16 }, (_, number) => String(number));

async function startLimited(): Promise<TestEnd> {
  const node = await openNode({ slots: 1 });
  node.calls.tables.default.maxConnections = 8;
  return await openEnd(node.port);
}

async function fill(end: TestEnd): Promise<TestEnd> {
  for (const database of DATABASES) {
    await end.ask("SELECT", database);
    await end.ask("SET", "k", database);
  }
  return end;
}

test("an import copies 16 databases into a table that allows only 8 connections", async () => {
  const [source, target] = [await fill(await startRedis()), await startLimited()];
  const { result, text } = await importBetween(source.url, target.url, { patienceSeconds: 2 });
  expect(result, text).toBe(true);
  expect(String(await target.ask("INFO", "keyspace")).match(/keys=1,/g)).toHaveLength(DATABASES.length);
});

test("an export reads 16 databases from a table that allows only 8 connections", async () => {
  const { url } = await fill(await startLimited());
  const run = await exportFile(url, join(makeFolder(), "all.rdb"), { patienceSeconds: 2 });
  expect(run).toEqual({ result: true, text: expect.stringContaining("wrote 16 keys") });
});
