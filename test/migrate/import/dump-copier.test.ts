/** Tests copying by batches of DUMP: the commands that the target gets, the load on the source, and the reported results. */

import { expect, onTestFinished, test } from "vitest";
import { KeyCopier } from "../../../migrate/import/key-copier.ts";
import { preflight } from "../../../migrate/import/preflight.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { readAddress } from "../../../operator/redis/address.ts";
import { Server } from "../../../operator/redis/server.ts";
import { workKeyOf } from "../../../operator/redis/writer/work-keys.ts";
import { importBetween, readAll, startProxy, startRedis } from "../../support/backup/import-bench.ts";

const clock = new SystemClock();

async function openCopier(sourceUrl: string, targetUrl: string) {
  const source = new Server(readAddress("source", { url: sourceUrl }), clock);
  const target = new Server(readAddress("target", { url: targetUrl }), clock);
  onTestFinished(() => {
    for (const server of [source, target]) server.close(new Error("the test has ended"));
  });
  const streams: string[] = [];
  const sizes = new Map<string, number>();
  const copier = new KeyCopier({ source, target }, await preflight({ source, target }), {
    clock,
    onLoss: () => {},
    onStream: (key) => streams.push(String(key)),
    onCopied: (key, sizeBytes) => sizes.set(String(key), sizeBytes),
  });
  const copy = (name: string) => copier.copy({ key: Buffer.from(name), isReplacing: true, mayBeWritten: false });
  return { source, copier, copy, streams, sizes };
}

test("the DUMP copier has at most 1 MiB of DUMPs in flight, and never runs DUMP on a huge value", async () => {
  const [redis, target] = await Promise.all([startRedis(), startRedis()]);
  const names = Array.from({ length: 30 }, (_, index) => `key ${index}`);
  await redis.send([...names.map((name) => ["SETRANGE", name, "200000", "x"]), ["SETRANGE", "huge", "4500000", "x"]]);
  const { source, copy, sizes } = await openCopier(redis.url, target.url);
  const callEach = source.callEach.bind(source);
  const dumps = { keys: [] as string[], count: 0, mostCount: 0 };
  source.callEach = async (commands, maxBytesOf) => {
    const keys = commands.filter(([name]) => name === "DUMP").map(([, key]) => String(key));
    dumps.keys.push(...keys);
    dumps.count += keys.length;
    dumps.mostCount = Math.max(dumps.mostCount, dumps.count);
    const results = await callEach(commands, maxBytesOf);
    dumps.count -= keys.length;
    return results;
  };
  expect(new Set(await Promise.all([...names, "huge"].map(copy)))).toEqual(new Set(["copied"]));
  expect(dumps.keys).toEqual(names);
  expect(dumps.mostCount).toBeLessThanOrEqual(5);
  expect(sizes.get("huge")).toBe(4_500_001);
});

test("the DUMP copier returns a separate outcome for each key of a batch, and reports which keys are streams", async () => {
  const [redis, target] = await Promise.all([startRedis(), startRedis()]);
  await redis.send([
    ["MSET", "first", "v", "failing", "v", "last", "v"],
    ["XADD", "stream", "*", "f", "v"],
  ]);
  const failing = await startProxy(target, (command) =>
    command[1] === "failing" ? ["EVAL", "return redis.error_reply('TRYAGAIN later')", "0"] : command,
  );
  const { copy, streams, sizes } = await openCopier(redis.url, failing);
  const names = ["first", "failing", "missing", "stream", "last"];
  const outcomes = await Promise.all(names.map((name) => copy(name).catch((error) => error.code)));
  expect(outcomes).toEqual(["copied", "Interrupted", "gone", "copied", "copied"]);
  expect([streams, [...sizes.keys()]]).toEqual([["stream"], ["first", "stream", "last"]]);
});

test("removing a key from the target also removes the work key of its unfinished copy", async () => {
  const [redis, target] = await Promise.all([startRedis(), startRedis()]);
  const key = Buffer.from("key");
  await target.ask("MSET", "key", "old", String(workKeyOf(key, undefined).name), "half", "other", "v");
  const { copier } = await openCopier(redis.url, target.url);
  expect([await copier.remove(key), await copier.remove(key)]).toEqual([true, false]);
  expect(await target.ask("KEYS", "*")).toEqual(["other"]);
});

test("an import sends Redis no listpack with a 16,378-byte entry, on whose encoding Redis versions disagree", async () => {
  const limits = ["--hash-max-listpack-value", "20000", "--zset-max-listpack-value", "20000"];
  const [redis, target] = await Promise.all([startRedis(...limits), startRedis()]);
  // `before` repeats the bytes of the large entry's header, so that compression hides that header in the DUMP payload.
  const [before, disputed] = ["\xf0\xfa\x3f\x00\x01", "\x00".repeat(16_378)];
  await redis.send([
    ["RPUSH", "list", before, disputed],
    ["HSET", "hash", before, disputed],
    ["ZADD", "zset", "1", before, "2", disputed],
    ["XADD", "stream", "1-1", before, disputed],
    ["RPUSH", "harmless", before, `${disputed}x`],
  ]);
  const types: Record<string, number | undefined> = {};
  const watched = await startProxy(target, (command) => {
    const [name, key = "", , payload] = command;
    if (name === "RESTORE" && !key.startsWith("pika-import:")) types[key] = payload?.charCodeAt(0);
    return command;
  });
  expect((await importBetween(redis.url, watched)).result).toBe(true);
  expect(types).toEqual({ list: 1, hash: 4, zset: 3, harmless: 18 });
  expect(await readAll(target)).toEqual(await readAll(redis));
});
