/** `pika changes` on the log of a real node. */

import fs, { closeSync, cpSync, existsSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { packDocument } from "../../../backup/archive/container.ts";
import { printChanges } from "../../../backup/cli/print-changes.ts";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import type { ChangesQuery } from "../../../operator/cli/backup/changes-verb.ts";
import { ArchivedNode } from "../../support/backup/archived-node.ts";
import { waitFor } from "../../support/wait-for.ts";

const system = new SystemClock();
let nowMs = 0;
/** A clock whose wall time is that of the last write, and whose timers run 200 times faster than real time. */
const clock: Clock = {
  wallMs: () => nowMs,
  monotonicMs: () => system.monotonicMs(),
  after: (delayMs, run) => system.after(delayMs / 200, run),
};
let source: ArchivedNode;
let cursorFile: string;

function start(query: Partial<ChangesQuery> = {}, failure?: Error, fd?: number) {
  const stop = new AbortController();
  const seen = { text: "", warnings: "" };
  const write = (text: string, done: (error?: Error) => void) => {
    seen.text += text;
    setImmediate(done, failure);
  };
  const ended = printChanges(
    {
      location: { url: source.url, endpoint: "", region: "", caFile: "" },
      clusterId: undefined,
      table: "orders",
      since: undefined,
      cursorFile: undefined,
      hasArguments: false,
      isFollowing: false,
      ...query,
    },
    {
      clock,
      random: () => 0.5,
      signal: stop.signal,
      stdio: { stdout: { write, ...(fd && { fd }) }, stderr: { write: (text) => (seen.warnings += text) } },
    },
  );
  return { ended, seen, stop };
}

async function run(query: Partial<ChangesQuery> = {}) {
  const { ended, seen } = start(query);
  const isComplete = await ended;
  const lines = seen.text.split("\n").slice(0, -1);
  return { isComplete, text: seen.text, lines: lines.map((line) => JSON.parse(line)) };
}

async function write(...commands: (string | number)[][]): Promise<void> {
  nowMs = system.wallMs();
  await source.client.askAll(commands);
  await source.seal();
}

beforeAll(async () => {
  source = await ArchivedNode.start(1);
  cursorFile = join(source.directory, ".cursor");
  await source.copy();
  await write(
    ["SET", "\xff\x00", "\xc3\xa9\xc2\x9b\n"],
    ["SET", "", "\xef\xbb\xbf\xef\xbf\xbd"],
    ["FUNCTION", "LOAD", "#!lua name=secret\nredis.register_function('f', function() return 1 end)"],
    ["EVAL", "redis.call('HSET', KEYS[1], 'f', 1)", 1, "a"],
    ["RENAME", "a", "b"],
    ["MOVE", "b", 3],
    ["SWAPDB", 2, 3],
    ["FLUSHDB"],
    ["FLUSHALL"],
  );
});

afterAll(() => source.stop());

test("pika changes prints each write with its exact bytes, and omits writes to the internal database", async () => {
  const { isComplete, lines, text } = await run({ hasArguments: true });
  const binary = { base64: "/wA=" };
  expect(lines).toMatchObject([
    { type: "change", slot: 0, command: "SET", database: 0, keys: [binary], arguments: [binary, "é\x9b\n"] },
    { keys: [""], arguments: ["", "\ufeff\ufffd"] },
    { command: "HSET", keys: ["a"], arguments: ["a", "f", "1"] },
    { command: "RENAME", keys: ["a", "b"] },
    { command: "MOVE", database: 0, keys: ["b"] },
    { command: "MOVE", database: 3, keys: ["b"] },
    { type: "swap", databases: [2, 3] },
    { type: "flush", command: "FLUSHDB", databases: [0] },
    { type: "flush", command: "FLUSHALL" },
  ]);
  expect([isComplete, /secret|\x9b/.test(text)]).toEqual([true, false]);
  expect((await run()).text).not.toContain("arguments");
});

test("the saved cursor advances only past changes that were written to the output", async () => {
  await expect(start({ cursorFile }, new Error("EPIPE")).ended).rejects.toThrow("EPIPE");
  expect((await run({ cursorFile })).lines).toHaveLength(9);
  await write(["SET", "next", "v"]);
  expect((await run({ cursorFile, since: { timeMs: 0 } })).lines).toMatchObject([{ keys: ["next"] }]);
  expect((await run({ cursorFile })).lines).toEqual([]);
});

test("if the output is a file, it is synced before the cursor is saved", async () => {
  const [path, ownCursor] = [join(source.directory, ".output"), join(source.directory, ".own-cursor")];
  const fd = openSync(path, "w");
  const { fsyncSync } = fs;
  const hadCursor: boolean[] = [];
  const spy = vi.spyOn(fs, "fsyncSync").mockImplementation((synced) => {
    if (synced === fd) hadCursor.push(existsSync(ownCursor));
    fsyncSync(synced);
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
    closeSync(fd);
  });
  await start({ cursorFile: ownCursor }, undefined, fd).ended;
  expect([hadCursor[0], existsSync(ownCursor)]).toEqual([false, true]);
});

test("pika changes --follow continues after an outage of the object store", async () => {
  const logs = dirname(source.paths(/log\/./)[0] as string);
  const { ended, seen, stop } = start({ cursorFile, isFollowing: true });
  await write(["SET", "before", "v"]);
  await waitFor(() => seen.text.includes("before"));
  renameSync(logs, `${logs}-down`);
  writeFileSync(logs, "");
  await waitFor(() => seen.warnings.includes("trying again"));
  rmSync(logs);
  renameSync(`${logs}-down`, logs);
  await write(["SET", "after", "v"]);
  await waitFor(() => seen.text.includes("after"));
  stop.abort(new Error("interrupted"));
  await expect(ended).rejects.toThrow();
  expect(seen.text.match(/\n/g)).toHaveLength(2);
});

test("pika changes warns if the archive is out of date, and with --follow warns only once", async () => {
  nowMs += 3_600_000;
  const once = start();
  expect([await once.ended, once.seen.warnings]).toEqual([false, expect.stringContaining("is complete only up to")]);
  const { ended, seen, stop } = start({ isFollowing: true });
  await waitFor(() => seen.warnings !== "");
  await write(["SET", "again", "v"]);
  await waitFor(() => seen.warnings.includes("up to date again"));
  stop.abort(new Error("interrupted"));
  await expect(ended).rejects.toThrow();
  expect(seen.warnings.match(/\n/g)).toHaveLength(2);
});

test("PKPATTERNMATCHDEL reaches the archive as DELs of the keys that it has deleted", async () => {
  await write(
    ["SET", "old:1", "v"],
    ["SADD", "old:2", "m"],
    ["PKPATTERNMATCHDEL", "old:*", "set"],
    ["PKPATTERNMATCHDEL", "old:*"],
  );
  expect((await run()).lines.slice(-2)).toMatchObject([
    { command: "DEL", keys: ["old:2"] },
    { command: "DEL", keys: ["old:1"] },
  ]);
});

test("pika changes refuses a cursor that is damaged, belongs to another table, or predates the table's recreation", async () => {
  await expect(run({ cursorFile, table: "carts" })).rejects.toThrow("belongs to table orders");
  writeFileSync(`${cursorFile}2`, "{");
  await expect(run({ cursorFile: `${cursorFile}2` })).rejects.toThrow("is not a cursor");
  const [path = ""] = source.paths(/table\.json/);
  const { content } = JSON.parse(readFileSync(path, "utf8"));
  const folder = join(dirname(path), "..", `${content.id + 1}-${content.hashSeed}`);
  cpSync(path, join(folder, "table.json"));
  writeFileSync(join(folder, "table.json"), packDocument({ ...content, id: content.id + 1 }));
  await expect(run({ cursorFile })).rejects.toThrow("was deleted and created again");
  expect(await run({ since: { timeMs: 1 } })).toMatchObject({ isComplete: false, lines: [{ type: "gap" }] });
  rmSync(dirname(path), { recursive: true });
  await expect(run({ cursorFile })).rejects.toThrow("changes may have been missed");
});
