import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { RespClient } from "../../../support/clients/resp-client.ts";
import type { Harness } from "../../../support/nodes/server-harness.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { hasRedis } from "../../../support/redis/side-by-side.ts";

const OPTIONS = ["bcast", "BCAST", "optin", "optout", "noloop", "prefix a", "prefix ab", "prefix c", "redirect 0"];
const KEYS = ["a", "ab", "b", "c", "d"];

function anyOptions(random: RandomSource): string {
  const options = [...random.picks(OPTIONS, 0, 3), ...random.picks(["", "", "", "", "prefix", "redirect x"], 1, 1)];
  // Avoid three prefixes: Redis 7.0 sends both an error and OK if the second prefix overlaps the third.
  const isSafe = options.filter((one) => one.startsWith("prefix ")).length < 3;
  return random.pick([
    `client tracking ${random.pick(["on", "on", "ON", "off", "maybe"])} ${isSafe ? options.join(" ") : ""}`.trim(),
    `client caching ${random.pick(["yes", "no", "maybe"])}`,
    random.pick(["client trackinginfo", "client getredir", "ping", "nosuch"]),
  ]);
}

describe.skipIf(!hasRedis)("CLIENT TRACKING, compared with redis-server", () => {
  let redis: RedisServer;
  let cluster: Harness;
  beforeAll(async () => {
    redis = await RedisServer.start();
  });
  beforeEach(async () => {
    cluster = await startThreeNodes();
  });
  afterAll(() => redis.stop());

  /** Runs the lines, and returns each one's reply and push messages. Lines that begin with `!` use a second connection. */
  async function transcribe(at: number | string, lines: readonly string[]): Promise<unknown[]> {
    const [reader, writer] = [new RespClient(at), new RespClient(at)];
    await writer.call("flushall");
    await reader.call("hello 3");
    const transcript: unknown[] = [];
    for (const line of lines) {
      const reply = await (line.startsWith("!") ? writer.call(line.slice(1)) : reader.call(line));
      // This round trip collects pending push messages. CLIENT GETNAME does not reset a preceding CLIENT CACHING.
      await reader.call("client getname");
      transcript.push([line, reply, (await reader.takePushes(0)).map((push) => JSON.stringify(push)).sort()]);
    }
    for (const { socket } of [reader, writer]) socket.destroy();
    return transcript;
  }

  async function compare(lines: readonly string[]): Promise<void> {
    expect(await transcribe(cluster.node(0).port, lines)).toEqual(await transcribe(redis.socketPath, lines));
  }

  it.each(seeds({ first: 1, count: 2 }))("the same options are accepted and refused (seed %i)", async (seed) => {
    const random = new RandomSource(seed);
    await compare(Array.from({ length: 200 }, () => anyOptions(random)));
  });

  it.each(seeds({ first: 1, count: 4 }))("the same commands invalidate the same keys (seed %i)", async (seed) => {
    const random = new RandomSource(seed);
    const mode = ["", " optin", " optout", " bcast prefix a prefix c"][seed % 4];
    const lines = Array.from({ length: 150 }, () => {
      const [key, other, who] = [random.pick(KEYS), random.pick(KEYS), random.pick(["!", "!", ""])];
      return random.pick([
        random.pick([`get ${key}`, `mget ${key} ${other}`, `exists ${key}`, `type ${key}`, `llen ${key}`]),
        who + random.pick([`set ${key} 1`, `setnx ${key} 2`, `del ${key}`, `incr ${key}`, `rpush ${key} x`]),
        `client caching ${random.pick(["yes", "no"])}`,
      ]);
    });
    await compare([`client tracking on${mode}`, ...lines]);
  });
});
