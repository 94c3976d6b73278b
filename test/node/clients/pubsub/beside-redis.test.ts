import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { command, RespClient } from "../../../support/clients/resp-client.ts";
import { Harness } from "../../../support/nodes/server-harness.ts";
import { seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { hasRedis } from "../../../support/redis/side-by-side.ts";

const CHANNELS = ["", "a", "ab", "b\xff"];
/** No channel matches two of these patterns, because Redis would send the two messages in an unspecified order. */
const PATTERNS = ["a*", "[^a]\xff", "", "\\*"];
const END = "the end";

function generate(random: RandomSource): string[] {
  const channel = random.pick(CHANNELS);
  return random.pick([
    [random.pick(["subscribe", "ssubscribe"]), ...random.picks(CHANNELS, 0, 3)],
    ["psubscribe", ...random.picks(PATTERNS, 0, 2)],
    [random.pick(["unsubscribe", "sunsubscribe"]), ...random.picks(CHANNELS, 1, 3)],
    ["punsubscribe", ...random.picks(PATTERNS, 1, 2)],
    ["ping", ...random.picks(["x"], 0, 2)],
    random.pick([["get", "k"], ["client", "getname"], ["nosuch"], ["reset"], ["pubsub", "numsub", channel]]),
  ]);
}

/** Sends the commands, and returns everything that the client receives up to their last reply. */
async function exchange(client: RespClient, commands: readonly (readonly string[])[]): Promise<string> {
  client.send([...commands, ["ping", END]].map((parts) => command(...parts)).join(""));
  return await client.takeThrough(`${END}\r\n`);
}

describe.runIf(hasRedis)("compared with redis-server", () => {
  let redis: RedisServer;
  let harness: Harness;
  beforeAll(async () => {
    [redis, harness] = await Promise.all([RedisServer.start(), new Harness({ nodeCount: 2 }).start()]);
  });
  afterAll(() => Promise.all([redis.stop(), harness.stop()]));

  it.each(seeds({ first: 1, count: 2 }))(
    "random pub/sub commands give identical replies and messages, seed %i",
    async (seed) => {
      const random = new RandomSource(seed);
      const theirs = () => new RespClient(redis.socketPath);
      const subscribers = [await harness.client(0), theirs()];
      const publishers = [await harness.client(0), theirs()];
      const requesters = [await harness.client(1), theirs()];
      const both = async (clients: RespClient[], ...commands: string[][]) => {
        const [own, its] = await Promise.all(clients.map((client) => exchange(client, commands)));
        expect(own, JSON.stringify(commands)).toBe(its);
      };
      for (let round = 0; round < 150; round++) {
        const commands = Array.from({ length: random.integer(1, 3) }, () => generate(random));
        if (random.chance(0.1)) await Promise.all(subscribers.map((client) => exchange(client, [["hello", "3"]])));
        await both(subscribers, ...(random.chance(0.2) ? [["multi"], ...commands, ["exec"]] : commands));
        await both(publishers, [random.pick(["publish", "spublish"]), random.pick(CHANNELS), String(round)]);
        await both(
          requesters,
          ["pubsub", "numpat"],
          ["pubsub", "shardnumsub", ...CHANNELS],
          ["pubsub", "channels", "?b"],
        );
      }
      await both(subscribers, ["reset"], ["unsubscribe"], ["punsubscribe"], ["sunsubscribe"]);
      for (const client of [...subscribers, ...publishers, ...requesters]) client.socket.destroy();
    },
  );
});
