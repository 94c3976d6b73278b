/** Runs a whole node without managers, whose background syncs the test can hold back. */

import fs, { mkdtempSync, rmSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { expect, onTestFinished, test, vi } from "vitest";
import { readOptions } from "../../../node/base/options.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { createWholeNode } from "../../support/nodes/whole-node.ts";
import { waitFor } from "../../support/wait-for.ts";

async function start(fsync: string | undefined) {
  const dataDir = mkdtempSync(join(tmpdir(), "pika-synced-"));
  const node = createWholeNode({ dataDir, standaloneSlots: "4", fsync });
  await node.start();
  const connect = () => new Redis({ port: node.clientPort, host: "127.0.0.1", retryStrategy: () => null });
  const clients = [connect(), connect(), connect()] as const;
  await clients[0].set("other", "old");
  await clients[0].call("WAITAOF", 1, 0, 0);
  const { fdatasync } = fs;
  const held: (() => void)[] = [];
  const background = vi
    .spyOn(fs, "fdatasync")
    .mockImplementation((fd, done) => void held.push(() => fdatasync(fd, done)));
  const blocking = vi.spyOn(fs, "fdatasyncSync");
  syncBuiltinESMExports();
  const release = () => {
    background.mockRestore();
    syncBuiltinESMExports();
    for (const sync of held.splice(0)) sync();
  };
  onTestFinished(async () => {
    blocking.mockRestore();
    release();
    for (const client of clients) client.disconnect();
    await node.stop();
    rmSync(dataDir, { recursive: true });
  });
  return { clients, held, blocking, release };
}

test("fsync defaults to `always` only without managers", () => {
  const read = (values: Record<string, string>) => readOptions(nodeOptions, [{ describe: String, values }]).fsync;
  expect([read({}), read({ managers: "http://127.0.0.1:1" }), read({ fsync: "no" })]).toEqual([
    "always",
    "everysec",
    "no",
  ]);
});

test.each([
  ["by default", undefined],
  ["after CONFIG SET", "no"],
])("%s, a write and the reads of its key wait for the sync, and other reads do not", async (_, fsync) => {
  const { clients, held, blocking, release } = await start(fsync);
  const [writer, reader, other] = clients;
  const answered: string[] = [];
  const pipeline = fsync === undefined ? writer.pipeline() : writer.pipeline().config("SET", "appendfsync", "always");
  const written = pipeline
    .set("key", "new")
    .exec()
    .finally(() => answered.push("write"));
  await waitFor(() => held.length > 0);
  const read = reader.get("key").finally(() => answered.push("read"));
  await waitFor(async () => /^cmdstat_get:/m.test(await other.info("commandstats")));
  // A switch makes the whole log of each slot wait for one sync.
  if (fsync === undefined) expect(await other.get("other")).toBe("old");
  expect(await other.config("GET", "appendfsync")).toEqual(["appendfsync", "always"]);
  expect(answered).toEqual([]);
  release();
  expect([(await written)?.at(-1), await read]).toEqual([[null, "OK"], "new"]);
  expect(await other.info("persistence")).toContain("binlog_fsync:always");
  expect([await writer.wait(0, 0), await writer.call("WAITAOF", 1, 0, 0)]).toEqual([0, [1, 0]]);
  expect(blocking).not.toHaveBeenCalled();
});

test("after CONFIG SET appendfsync no, only earlier writes and WAITAOF wait for a sync", async () => {
  const { clients, held, release } = await start(undefined);
  const [writer, waiter, other] = clients;
  const answered: string[] = [];
  const written = writer.set("key", "first").finally(() => answered.push("write"));
  await waitFor(() => held.length > 0);
  await other.config("SET", "appendfsync", "no");
  expect(await waiter.set("key", "second")).toBe("OK");
  const synced = waiter.call("WAITAOF", 1, 0, 0).finally(() => answered.push("wait"));
  expect(await other.info("persistence")).toContain("binlog_fsync:no");
  expect(answered).toEqual([]);
  release();
  expect([await written, await synced]).toEqual(["OK", [1, 0]]);
});
