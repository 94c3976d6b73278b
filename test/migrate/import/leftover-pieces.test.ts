/** Tests that an import removes the pieces of an interrupted copy, also if the retry writes no pieces. */

import { expect, test } from "vitest";
import { importBetween, type Rewrite, startProxy, startRedis, startTable } from "../../support/backup/import-bench.ts";
import { importFile, saveFrom } from "../../support/backup/rdb-files.ts";

const OUT_OF_MEMORY = ["EVAL", "return redis.error_reply('OOM the memory is full')", "0"];

/**
 * Makes the target refuse the first RESTORE of the stream `events`, so that the import writes it in pieces. The check of those pieces
 * then fails too. Afterwards, the target has memory again.
 */
function runOutOfMemory({ canRename = true, onInterruption = () => {} } = {}) {
  const pending = ["RESTORE", "XLEN"];
  const rewrite: Rewrite = (command) => {
    const [name, key = ""] = command;
    if (!canRename && name === "RENAMENX") return ["UNKNOWN"];
    if (name !== pending[0] || (name === "RESTORE" && key !== "events")) return command;
    pending.shift();
    if (pending.length === 0) onInterruption();
    return OUT_OF_MEMORY;
  };
  return { rewrite, pending };
}

async function startSource() {
  const source = await startRedis();
  await source.ask("XADD", "events", "1-1", "field", "value");
  return source;
}

test.each([
  [true, false],
  [true, true],
  [false, false],
  [false, true],
])("a retry with RESTORE leaves no work key (RENAME works: %s, replace: %s)", async (canRename, isReplacing) => {
  const [source, target] = await Promise.all([startSource(), startRedis()]);
  const { rewrite, pending } = runOutOfMemory({ canRename });
  const { result } = await importBetween(source.url, await startProxy(target, rewrite), { isReplacing });
  expect([result, pending]).toEqual([true, []]);
  expect(await target.ask("KEYS", "*")).toEqual(["events"]);
  expect(await target.ask("XRANGE", "events", "-", "+")).toEqual([["1-1", ["field", "value"]]]);
});

test.each([true, false])(
  "a key that is deleted before the retry leaves nothing (RENAME works: %s)",
  async (canRename) => {
    const [source, target] = await Promise.all([startSource(), startRedis()]);
    let isDeleted = false;
    const { rewrite, pending } = runOutOfMemory({ canRename, onInterruption: () => (isDeleted = true) });
    const hide: Rewrite = (command) => command.map((part) => (isDeleted && part === "events" ? "missing" : part));
    const { result } = await importBetween(await startProxy(source, hide), await startProxy(target, rewrite));
    expect([result, pending]).toEqual([true, []]);
    expect(await target.ask("KEYS", "*")).toEqual([]);
  },
);

test("a retry with RESTORE leaves no work key in an import from a file", async () => {
  const [source, target] = await Promise.all([startSource(), startTable()]);
  const { rewrite, pending } = runOutOfMemory();
  const { result } = await importFile(await saveFrom(source), await startProxy(target, rewrite));
  expect([result, pending]).toEqual([true, []]);
  expect(await target.ask("KEYS", "*")).toEqual(["events"]);
});
