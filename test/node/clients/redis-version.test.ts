/** Tests how a table with `redisVersion: "7.4"` describes itself, and the connection commands added in Redis 7.2 and 7.4. */

import { describe, expect, test } from "vitest";
import { startProgram, startRedis, startTable, type TestEnd } from "../../support/backup/import-bench.ts";
import { hasMicromamba, MICROMAMBA_ADVICE } from "../../support/conda.ts";
import type { Harness } from "../../support/nodes/server-harness.ts";
import { startThreeNodes } from "../../support/nodes/server-harness.ts";
import { canRun } from "../../support/not-run.ts";
import { findRedisServer } from "../../support/redis/redis-releases.ts";
import { hasRedis } from "../../support/redis/side-by-side.ts";
import { waitFor } from "../../support/wait-for.ts";

const hasRedis74 = canRun("comparisons with Redis 7.4", hasMicromamba() ? "" : MICROMAMBA_ADVICE);
const namesIn = (text: unknown, separator: string) =>
  [...String(text).matchAll(new RegExp(`(?:^| )([\\w-]+)${separator}`, "gm"))].map(([, name]) => name as string);

async function start(): Promise<Harness> {
  const cluster = await startThreeNodes();
  cluster.changeTable("orders", { redisVersion: "7.4" });
  return cluster;
}

test("INFO, HELLO and LOLWUT report the version of the connection's table, also in a script on another node", async () => {
  const cluster = await start();
  const inScript = (name: string) => ["EVAL", `return redis.call('${name}')`, "1", "c"];
  for (const [client, version] of [
    [await cluster.client(0), "7.0.15"],
    [await cluster.owner(0), "7.4.1"],
  ] as const) {
    expect(await client.call("HELLO 2")).toContain(version);
    for (const command of ["INFO", inScript("INFO")])
      expect(await client.call(command)).toContain(`redis_version:${version}\r\n`);
    for (const command of ["LOLWUT", inScript("LOLWUT")])
      expect(await client.call(command)).toBe(`Redis ver. ${version}\n`);
  }
});

test("INFO and CLIENT INFO count subscribers, watched keys and blocking keys", async () => {
  const cluster = await start();
  const client = await cluster.owner(0, "WATCH a", "WATCH a {a}2", "CLIENT NO-TOUCH ON");
  await cluster.owner(0, "WATCH a");
  await cluster.owner(0, "SUBSCRIBE news");
  void (await cluster.owner(0)).call("BLPOP {a}x {a}y 0");
  void (await cluster.owner(0, "XGROUP CREATE {a}s g $ MKSTREAM")).call("XREADGROUP GROUP g c BLOCK 0 STREAMS {a}s >");
  await waitFor(async () => String(await client.call("INFO clients")).includes("total_blocking_keys:3\r\n"));
  const info = await client.call("INFO clients");
  for (const line of ["pubsub_clients:1", "watching_clients:2", "total_watched_keys:2", "on_nokey:1"]) {
    expect(info).toContain(`${line}\r\n`);
  }
  expect(await client.call("CLIENT INFO")).toMatch(/ flags=T .* multi=-1 watch=2 /);
  expect(await (await cluster.client(0, "CLIENT NO-TOUCH ON")).call("CLIENT INFO")).toMatch(
    / flags=N .* multi=-1 qbuf=/,
  );
});

test("INFO counts event-loop cycles, and disconnections caused by the output buffer limit", async () => {
  const cluster = await start();
  const admin = await cluster.client(0, "AUTH admin root", "SELECT orders", "CONFIG RESETSTAT");
  const read = async (name: string) =>
    Number(new RegExp(`${name}:(\\d+)`).exec(String(await admin.call("INFO stats")))?.[1]);
  expect(await read("eventloop_cycles")).toBeLessThan(await read("eventloop_cycles"));
  await admin.call(["CONFIG", "SET", "client-output-buffer-limit", "pubsub 1 0 0"]);
  const subscriber = await cluster.owner(0, "SUBSCRIBE news");
  subscriber.socket.pause();
  await waitFor(async () => (await admin.call(["PUBLISH", "news", "x".repeat(1_000_000)])) === 0);
  expect(await read("client_output_buffer_limit_disconnections")).toBe(1);
});

test("CLUSTER MYSHARDID is the same within a shard, and differs between shards", async () => {
  const cluster = await start();
  const idsOf = () => Promise.all([0, 1, 2].map(async (node) => (await cluster.owner(node)).call("CLUSTER MYSHARDID")));
  const spread = await idsOf();
  expect(spread).toEqual(Array(3).fill(expect.stringMatching(/^[0-9a-f]{40}$/)));
  expect(new Set(spread).size).toBe(3);
  cluster.changeTable("orders", { leaders: "Together" });
  expect(new Set(await idsOf()).size).toBe(1);
});

test("scripts of a Redis 7.0 table may not call WAIT", async () => {
  const cluster = await start();
  const client = await cluster.client(0);
  expect(await client.call(["EVAL", "return redis.call('WAIT', 1, 0)", "0"])).toEqual({
    error: expect.stringContaining("not allowed from script"),
  });
});

describe.runIf(hasRedis && hasRedis74)("compared with Redis 7.4", () => {
  const startBoth = () =>
    Promise.all([
      startTable({ table: { redisVersion: "7.4", clientRouting: "standalone" } }),
      startProgram(findRedisServer("7.4"), ["--save", ""]),
    ]);

  test("INFO has the fields that Redis added after 7.0 only in a table with redisVersion 7.4", async () => {
    const [[ours, theirs], plain, older] = await Promise.all([startBoth(), startTable(), startRedis()]);
    const fieldsOf = async ({ ask }: TestEnd) => namesIn(await ask("INFO"), ":");
    const [own, its, plainOwn, olderIts] = await Promise.all([
      fieldsOf(ours),
      fieldsOf(theirs),
      fieldsOf(plain),
      fieldsOf(older),
    ]);
    expect(its.filter((name) => !own.includes(name))).toEqual([]);
    expect(own.filter((name) => !plainOwn.includes(name)).sort()).toEqual(
      its.filter((name) => !olderIts.includes(name)).sort(),
    );
  });

  test("CLIENT INFO and INFO keyspace have the same fields in the same order", async () => {
    const ends = await startBoth();
    const [ours, theirs] = await Promise.all(
      ends.map(({ send }) =>
        send([
          ["SET", "a", "1"],
          ["INFO", "keyspace"],
          ["CLIENT", "INFO"],
        ]),
      ),
    );
    expect(ours?.[1]).toBe(theirs?.[1]);
    expect(namesIn(ours?.[2], "=")).toEqual([...namesIn(theirs?.[2], "="), "table"]);
  });

  test("connection commands that Redis added after 7.0 give the same replies", async () => {
    const lines = [
      ...["WAITAOF 2 0 0", "WAITAOF -1 0 0", "WAITAOF x 0 0", "WAITAOF 0 -1 0", "WAITAOF 0 x 0", "WAITAOF 0 0 -1"],
      ...["WAITAOF 0 0 x", "WAITAOF 0 0", "CLIENT KILL MAXAGE 0", "CLIENT KILL MAXAGE -1", "CLIENT KILL MAXAGE x"],
      ...[
        "CLIENT KILL MAXAGE 9999",
        "CLIENT KILL MAXAGE",
        "CLIENT NO-TOUCH ON",
        "CLIENT NO-TOUCH x",
        "CLIENT NO-TOUCH",
      ],
      ...["CLIENT SETINFO LIB-NAME a", "CLIENT SETINFO Lib-Ver a\nb", "CLIENT SETINFO x a\nb", "CLUSTER MYSHARDID"],
      "CONFIG GET max-new-connections-per-cycle",
    ];
    const scripts = ["'WAIT', 1, 0", "'WAITAOF', 0, 1, 0", "'WAITAOF', 3, 1, 0"];
    const commands = [
      ...lines.map((line) => line.split(" ")),
      ...scripts.map((words) => ["EVAL", `return redis.pcall(${words})`, "0"]),
    ];
    const [ours, theirs] = await Promise.all(
      (await startBoth()).map(async ({ send }) => (await send(commands)).map((reply, i) => [commands[i], reply])),
    );
    expect(ours).toEqual(theirs);
  });
});
