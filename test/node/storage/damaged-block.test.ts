/** Tests a damaged block in an SST file of a slot's only replica. */

import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { ALL_KEYS } from "../../../node/storage/conversion.ts";
import { startTable } from "../../support/backup/import-bench.ts";
import { exportFile, importFile } from "../../support/backup/rdb-files.ts";
import { startDiskNode } from "../../support/nodes/disk-node.ts";
import { numberedKeys } from "../../support/nodes/ordered-nodes.ts";
import { createDiskStore, filesIn } from "../../support/storage/disk-stores.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const KEYS = numberedKeys("key:", 3000);
const textOf = (key: string) => `${key} `.repeat(10);

test("a corrupt block makes SCAN and KEYS fail, but an export still saves the readable keys", async () => {
  const directory = makeFolder();
  const first = await startDiskNode(directory);
  await first.send(KEYS.map((key) => ["SET", key, textOf(key)]));
  await first.stop();
  const store = createDiskStore(join(directory, "database"));
  await store.open();
  await store.compact(ALL_KEYS);
  await store.close();
  const [path] = filesIn(join(directory, "database"), /\.sst$/) as [string];
  const at = Math.floor(0.4 * statSync(path).size);
  writeFileSync(path, readFileSync(path).fill(0xff, at, at + 100));

  const node = await startDiskNode(directory);
  const damaged = { error: expect.stringMatching(/^ERR the database .* is damaged/) };
  expect(await node.ask("KEYS", "*")).toEqual(damaged);
  let page = await node.ask("SCAN", "0");
  while (Array.isArray(page) && page[0] !== "0") page = await node.ask("SCAN", page[0] as string);
  expect(page).toEqual(damaged);

  const file = join(makeFolder(), "dump.rdb");
  const run = await exportFile(node.url, file);
  expect([run.result, run.text]).toEqual([false, expect.stringMatching(/not written: the keys from SCAN cursor/)]);
  const restored = await startTable();
  await importFile(file, restored.url);
  const [readable, saved] = await Promise.all(
    [node, restored].map(async ({ send }) => {
      const values = await send(KEYS.map((key) => ["GET", key]));
      return new Set(KEYS.filter((key, i) => values[i] === textOf(key)));
    }),
  );
  expect(readable?.size).toSatisfy((size) => size > KEYS.length - 100 && size < KEYS.length);
  expect(readable?.difference(saved ?? new Set()).size).toBe(0);
}, 60_000);
