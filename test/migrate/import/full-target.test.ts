/** Tests that an import into a table with a quota reports the keys that did not fit. */

import { expect, test } from "vitest";
import { runFileImport } from "../../../migrate/rdb/run-file-import.ts";
import type { TableQuota } from "../../../node/meta/tables/table-quota.ts";
import { createDeps, newStateFile } from "../../support/backup/follow-bench.ts";
import { importBetween, openEnd, type Rewrite, startProxy, startRedis } from "../../support/backup/import-bench.ts";
import { openNodes } from "../../support/nodes/open-nodes.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const CACHE: TableQuota = { maxBytes: 100_000, evictionPolicy: "allkeys-lru" };

async function startEnds(quota: TableQuota) {
  const folder = makeFolder();
  const [source, nodes] = await Promise.all([startRedis("--dir", folder), openNodes({ quota })]);
  await source.send(Array.from({ length: 200 }, (_, i) => ["SET", `k${i}`, "v".repeat(1000)]));
  return { source, folder, target: await openEnd(nodes.node(0).port) };
}

async function importInto(quota: TableQuota, rewrite?: Rewrite) {
  const { source, target } = await startEnds(quota);
  return await importBetween(source.url, rewrite ? await startProxy(target, rewrite) : target.url, {
    patienceSeconds: 0.2,
  });
}

test("a full table ends the import with an error that names the quota", async () => {
  const { result } = await importInto({ maxBytes: 100_000 });
  expect(result).toMatch(/^the target is full: it uses .* raise its quota\.maxBytes/);
});

test("an import fails as incomplete if the target evicts keys", async () => {
  const { result, text } = await importInto(CACHE);
  expect(text).toMatch(/not copied: the target has evicted \d{3} keys to stay within its limit/);
  expect(result).toBe(false);
});

test.each([
  ["memory", /not copied: the target has evicted \d{3} keys/],
  ["memory stats", /not copied: the target has evicted keys/],
  ["memory stats LOGS", /not checked: whether the target has evicted keys/],
])(
  "an import into an evicting table fails as incomplete even if the table hides these statistics: %s",
  async (hidden, line) => {
    const hide: Rewrite = (command) => (hidden.split(" ").includes(command[1] ?? "") ? ["NOSUCHCOMMAND"] : command);
    expect(await importInto(CACHE, hide)).toEqual({ result: false, text: expect.stringMatching(line) });
  },
);

test("an RDB import fails as incomplete if the target evicts keys", async () => {
  const { source, folder, target } = await startEnds(CACHE);
  await source.ask("SAVE");
  const { lines, deps } = createDeps();
  const options = {
    path: `${folder}/dump.rdb`,
    target,
    isReplacing: false,
    stateFile: newStateFile(),
    patienceSeconds: 20,
  };
  expect(await runFileImport(options, deps)).toBe(false);
  expect(lines).toContainEqual(expect.stringMatching(/^not copied: the target has evicted/));
});

test("an import into a table with an eviction policy succeeds if all keys fit", async () => {
  expect((await importInto({ maxBytes: 1_000_000, evictionPolicy: "allkeys-lru" })).result).toBe(true);
});
