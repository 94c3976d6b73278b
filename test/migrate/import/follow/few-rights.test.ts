/**
 * Tests `pika import --follow` into a target whose ACL user lacks permissions.
 * The import must never report success while data is missing, and must warn before `finish`.
 */

import { join } from "node:path";
import { expect, test } from "vitest";
import { finish, follow } from "../../../support/backup/follow-bench.ts";
import { readAll, startRedis } from "../../../support/backup/import-bench.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { waitFor } from "../../../support/wait-for.ts";

const LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 1 end)";

async function start(rules: string) {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  const lines = ["SET a:1 v EX 1000", "HSET b:1 f v", "SET gone v", "XADD s 1-1 f v", "XGROUP CREATE s g 0"];
  await source.send([...lines.map((line) => line.split(" ")), ["FUNCTION", "LOAD", LIBRARY]]);
  await target.ask("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", ...rules.split(" "));
  const stateFile = join(makeFolder(), "state.json");
  const run = follow(source, { url: target.url.replace("//", "//app:secret@") }, { stateFile });
  return { source, target, stateFile, run };
}

test.each([
  "-restore",
  "-restore -pexpire -pexpireat",
  "-restore -xgroup",
  "-@dangerous +info",
  "-scan",
  "-dbsize",
  "-del -unlink",
  "-@read",
  "-@write",
  "resetkeys ~a:* ~pika-import:*",
  "resetkeys %W~*",
  "resetkeys %R~*",
])(
  "an import with restricted ACL rules either copies everything or fails with a permission error: %s",
  async (rules) => {
    const { source, target, stateFile, run } = await start(rules);
    const hasStarted = await run.copied().then(
      () => true,
      () => false,
    );
    await source.ask("DEL", "gone");
    const { result, lines } = hasStarted ? await finish(stateFile) : { result: await run.result, lines: [] };
    if (result !== true) return expect([result, ...lines].join("\n")).toMatch(/NOPERM|permission|may not/);
    expect(await readAll(target)).toEqual(await readAll(source));
    expect(await target.ask("FCALL", "f", "0")).toBe(1);
  },
);

test("import --follow reports a function library that the target refuses, without waiting for import finish", async () => {
  const { run, stateFile } = await start("-function|load");
  await waitFor(() => run.lines.some((line) => line.startsWith('not copied: function library "lib"')));
  expect((await finish(stateFile)).result).toBe(false);
});

test("import --follow reports once that the target has evicted keys, without waiting for import finish", async () => {
  const { source, target, run } = await start("+@all");
  await run.copied();
  const usedBytes = Number(/used_memory:(\d+)/.exec(String(await target.ask("INFO", "memory")))?.[1]);
  await target.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", `${usedBytes + 500_000}`);
  await source.send(Array.from({ length: 2000 }, (_, index) => ["SET", `k${index}`, `${index}`.padEnd(1000)]));
  const named = () => run.lines.filter((line) => line.startsWith("not copied: the target has evicted"));
  await waitFor(() => named().length > 0);
  expect(named()).toHaveLength(1);
});
