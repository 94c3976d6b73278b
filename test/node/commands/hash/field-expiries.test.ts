/** Compares the commands for hash field expiry with Redis 7.4, Redis 8 and Valkey 9: replies, events and DUMP payloads. */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { startTable, type TestEnd } from "../../../support/backup/import-bench.ts";
import { FAR_MS, numbered } from "../../../support/backup/rdb-data.ts";
import type { Decoded } from "../../../support/clients/reply-decoder.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { LinkedNodes } from "../../../support/nodes/linked-nodes.ts";
import { budget, hangLimitMs, seedOr } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { drawFieldExpiryCommand } from "../../../support/random-commands/field-expiries.ts";
import { hasNewerServers, NEWER_SERVERS, type NewerServer, startNewer } from "../../../support/redis/field-servers.ts";
import { waitFor } from "../../../support/wait-for.ts";

const SEED = seedOr(1);
const WORDS = { keys: ["a", "b", "text"], fields: ["f", "g", "h", "", "7"], values: ["1", "", "v".repeat(5600)] };
const MARK = "next";

/**
 * Whether the command's result is independent of the exact time at which each server runs it.
 * GT and LT with a relative TTL are not, because they compare expiries that were set at different moments.
 */
function isSteady([name = "", , ...words]: readonly string[]): boolean {
  return !(/^hp?expire$/.test(name) && words.some((word) => /^(gt|lt)$/i.test(word)));
}

function roughly([name = ""]: readonly string[], reply: Decoded | undefined): Decoded | undefined {
  if (!Array.isArray(reply) || !/ttl$|time$/.test(name)) return reply;
  const step = name.startsWith("hp") ? 1_000_000 : 1000;
  // Absolute expiries, which all lie after the year 2090 in this test, are compared exactly.
  const isExact = (time: number) => time < 0 || (name.endsWith("time") && time > 3_900_000 * step);
  return reply.map((time) => (isExact(Number(time)) ? time : Math.round(Math.log10(Number(time) / step))));
}

/** Runs the commands, and returns each one's reply and keyspace events. */
async function observe(end: TestEnd, commands: readonly string[][]): Promise<unknown[]> {
  const listener = new RespClient(end.port, { keepsHistory: true });
  onTestFinished(() => void listener.socket.destroy());
  await end.send([["CONFIG", "SET", "notify-keyspace-events", "EAn"]]);
  await listener.call("PSUBSCRIBE *");
  const replies = await end.send(commands.flatMap((command) => [command, ["PUBLISH", MARK, ""]]));
  const channelsOf = () => listener.history.slice(1).map((message) => String((message as Decoded[])[2]));
  await waitFor(() => channelsOf().filter((channel) => channel === MARK).length === commands.length);
  const events = channelsOf().join(" ").replaceAll("__keyevent@0__:", "").split(MARK);
  return commands.map((command, i) => [command.join(" ").slice(0, 99), roughly(command, replies[2 * i]), events[i]]);
}

describe.runIf(hasNewerServers)("hash field expiry, compared with servers that support it", () => {
  test.each([
    ["7.4", NEWER_SERVERS.redis74],
    ["8", NEWER_SERVERS.redis8],
  ] as const)(
    `random commands have the replies and events of Redis %s, seed ${SEED}`,
    { timeout: hangLimitMs() },
    async (version, server) => {
      const random = new RandomSource(SEED, version);
      const draw = () =>
        random.chance(0.2)
          ? ["hset", random.pick(["a", "b"]), random.pick(WORDS.fields), random.pick(WORDS.values)]
          : drawFieldExpiryCommand(random, WORDS);
      const commands = [["set", "text", "v"], ...Array.from({ length: budget(1500) }, draw).filter(isSteady)];
      const [ours, theirs] = await Promise.all([startTable({ slots: 1 }), startNewer(server)]);
      const [own, its] = await Promise.all([observe(ours, commands), observe(theirs, commands)]);
      const differences = own.flatMap((one, i) =>
        JSON.stringify(one) === JSON.stringify(its[i]) ? [] : [[one, its[i]]],
      );
      expect(differences.slice(0, 5)).toEqual([]);
    },
  );

  test.each(Object.entries(NEWER_SERVERS))(
    "RESTORE keeps the field expiries in a DUMP payload from %s",
    async (name, server: NewerServer) => {
      const [ours, theirs] = await Promise.all([startTable(), startNewer(server)]);
      for (const count of [4, 1200]) {
        const read = (end: TestEnd, key: string) =>
          end.send([
            ["HPEXPIRETIME", key, "FIELDS", "4", "0", "2", "4", "none"],
            ["HMGET", key, "0", "2"],
            ["HLEN", key],
          ]);
        await theirs.send([
          ["HSET", "h", ...numbered(count + 2)],
          ["HPEXPIREAT", "h", String(FAR_MS), "FIELDS", "1", "0"],
          ["HPEXPIREAT", "h", String(FAR_MS + 70_000), "FIELDS", "1", "4"],
        ]);
        const wanted = await read(theirs, "h");
        expect(wanted[0]).toEqual([FAR_MS, -1, FAR_MS + 70_000, -2]);
        await ours.ask("RESTORE", "h", "0", String(await theirs.ask("DUMP", "h")), "REPLACE");
        // These two keys are in different slots, so RENAME logs the value as a DUMP payload.
        await ours.ask("RENAME", "h", "other");
        expect(await read(ours, "other")).toEqual(wanted);
        const restored = await theirs.ask("RESTORE", "back", "0", String(await ours.ask("DUMP", "other")), "REPLACE");
        if (name === "valkey9") expect(restored).toHaveProperty("error");
        else expect(await read(theirs, "back")).toEqual(wanted);
      }
    },
  );
});

describe("in a cluster", () => {
  let nodes: LinkedNodes;
  beforeAll(async () => {
    nodes = await new LinkedNodes({ slots: 4, cacheBytes: 128 * 1024 }).start();
  });
  afterAll(() => nodes.stop());

  test("hash fields expire when a forwarded transaction or script has set them in a database other than 0", async () => {
    const [client, reader] = [2, 1].map((node) => new RespClient(nodes.node(node).server.port));
    if (client === undefined || reader === undefined) throw new Error("two clients");
    onTestFinished(() => [client, reader].forEach(({ socket }) => void socket.destroy()));
    await client.pipeline("SELECT 3", "MULTI", "HSET a kept 1", "HSETEX a PX 60 FIELDS 1 f 1");
    await client.pipeline("HSETEX b PX 60 FIELDS 1 f 1", "HSETEX c EX 900 FIELDS 1 f 1", "MOVE c 4", "EXEC");
    await client.call(["EVAL", "redis.call('HSETEX', KEYS[1], 'PX', 60, 'FIELDS', 1, 'g', 1)", "1", "a"]);
    await waitFor(() => nodes.node(0).plane.engine.expirer.expiredFieldCount === 3);
    await nodes.caughtUp();
    const replies = await reader.pipeline(
      "READONLY",
      "SELECT 3",
      "HGETALL a",
      "EXISTS b",
      "SELECT 4",
      "HTTL c FIELDS 1 f",
    );
    expect(replies.slice(2)).toEqual([["kept", "1"], 0, "OK", [expect.toSatisfy((left: number) => left > 800)]]);
    const digestsAt = (node: number) =>
      Promise.all([...nodes.node(node).plane.replicas.all()].map((one) => one.digest()));
    expect((await digestsAt(1)).sort()).toEqual((await digestsAt(0)).sort());
    expect(nodes.complaints).toEqual([]);
  });
});
