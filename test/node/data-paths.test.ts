/** A node keeps its data, however its data directory is spelled. */

import { existsSync, mkdirSync, renameSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { RespClient } from "../support/clients/resp-client.ts";
import { createWholeNode } from "../support/nodes/whole-node.ts";
import { makeFolder } from "../support/temporary-folder.ts";

let root: string;
beforeEach(() => {
  const before = process.cwd();
  root = makeFolder();
  mkdirSync(join(root, "home"));
  mkdirSync(join(root, "other/disk"), { recursive: true });
  symlinkSync("../other/disk", join(root, "home/link"));
  process.chdir(join(root, "home"));
  return () => process.chdir(before);
});

async function start(dataDir: string) {
  const node = createWholeNode({ dataDir, cacheBytes: "8Mi" });
  onTestFinished(() => node.stop());
  await node.start();
  const client = await RespClient.connect(node.clientPort);
  onTestFinished(() => client.close());
  return { node, client };
}

const keys = Array.from({ length: 120 }, (_, i) => `key:${i}`);
const textOf = (key: string) => key.repeat(15_000);
async function countKept(client: RespClient) {
  let count = 0;
  for (const key of keys) if (String(await client.ask("GET", key)) === textOf(key)) count++;
  return count;
}

test("with --data-dir ., data that exceed the cache are read back, also after a restart", async () => {
  const { node, client } = await start(".");
  for (const key of keys) await client.ask("SET", key, textOf(key));
  expect(await countKept(client)).toBe(keys.length);
  await node.stop();
  expect(await countKept((await start(".")).client)).toBe(keys.length);
});

test.each([
  ["my data/", "home/my data"],
  ["link/", "other/disk"],
  // As with `cd`, the dots undo the link.
  ["link/../data", "home/data"],
])("--data-dir %s is the directory %s", async (typed, meant) => {
  const { node, client } = await start(typed);
  await client.ask("SET", "key", "value");
  await node.stop();
  expect(String(await (await start(join(root, meant))).client.ask("GET", "key"))).toBe("value");
});

test("a start undoes an interrupted forced close of a database that is a link", async () => {
  const { node, client } = await start("data");
  await client.ask("SET", "key", "value");
  await node.stop();
  renameSync("data/database", join(root, "other/database.closing"));
  symlinkSync(join(root, "other/database"), "data/database");
  expect(String(await (await start("data")).client.ask("GET", "key"))).toBe("value");
});

test("an empty --data-dir, and a link to a missing directory, are refused by name", async () => {
  await expect(start("")).rejects.toThrow(/dataDir is empty/);
  symlinkSync("../unmounted", "gone");
  await expect(start("gone")).rejects.toThrow(/gone is a link to \.\.\/unmounted, which does not exist/);
  expect([existsSync("lock"), existsSync("../unmounted")]).toEqual([false, false]);
});
