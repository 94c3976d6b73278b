/** Imports of the append-only files that a real server has written. */

import { copyFileSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { startRedis, startTable, type TestEnd } from "../../support/backup/import-bench.ts";
import { importFile, saveFile } from "../../support/backup/rdb-files.ts";
import { makeFolder } from "../../support/temporary-folder.ts";
import { waitFor } from "../../support/wait-for.ts";

const REMEDY = /To get all data, start redis-server/;

function write(server: TestEnd, from: number, to: number): Promise<unknown> {
  return server.send(Array.from({ length: to - from }, (_, i) => ["SET", `key:${from + i}`, "v"]));
}

/** Starts a Redis with AOF turned on, whose base file has 100 keys. */
async function startAppending(name: string, ...options: readonly string[]) {
  const redis = await startRedis("--appendonly", "yes", "--appendfilename", name, ...options);
  await write(redis, 0, 100);
  await redis.ask("BGREWRITEAOF");
  await waitFor(async () => /aof_rewrite_in_progress:0.*aof_rewrites:1/s.test(String(await redis.ask("INFO"))));
  const folder = join(((await redis.ask("CONFIG", "GET", "dir")) as string[])[1] as string, "appendonlydir");
  return { redis, folder, pathOf: (ending: string) => join(folder, `${name}.${ending}`) };
}

test.each(["appendonly.aof", 'my "füle".aof'])(
  "an AOF import fails as incomplete if the incremental file has writes: %s",
  async (name) => {
    const [{ redis, folder, pathOf }, table] = await Promise.all([startAppending(name), startTable()]);
    const sources = [folder, pathOf("manifest"), pathOf("2.base.rdb")];
    for (const source of sources)
      expect((await importFile(source, table.url, { isReplacing: true })).result).toBe(true);
    expect(await table.ask("DBSIZE")).toBe(100);
    await write(redis, 100, 1000);
    for (const source of sources) {
      const { result, text } = await importFile(source, table.url, { isReplacing: true });
      expect([result, text]).toEqual([false, expect.stringMatching(REMEDY)]);
      expect(text).toContain(`not copied: the writes in ${name}.2.incr.aof (`);
    }
  },
);

test("an AOF import fails as incomplete if commands follow the RDB data, or the manifest or an incremental file is missing", async () => {
  const [{ redis, folder, pathOf }, table] = await Promise.all([startAppending("a"), startTable()]);
  await write(redis, 100, 1000);
  const alone = join(makeFolder(), "dump.rdb");
  copyFileSync(pathOf("2.base.rdb"), alone);
  const single = saveFile(Buffer.concat([readFileSync(alone), readFileSync(pathOf("2.incr.aof"))]));
  rmSync(pathOf("2.incr.aof"));
  for (const [source, cause] of [
    [alone, "whose manifest is not beside it"],
    [single, "which follow the RDB data"],
    [folder, "a.2.incr.aof (missing or unreadable)"],
  ] as const) {
    const { result, text } = await importFile(source, table.url, { isReplacing: true });
    expect([result, text, text]).toEqual([false, expect.stringContaining(cause), expect.stringMatching(REMEDY)]);
  }
});

test("an import refuses an AOF without an RDB preamble, and says what to do instead", async () => {
  const [{ folder }, table] = await Promise.all([startAppending("a", "--aof-use-rdb-preamble", "no"), startTable()]);
  expect((await importFile(folder, table.url)).result).toMatch(REMEDY);
  expect(await table.ask("DBSIZE")).toBe(0);
});
