import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { withoutLag } from "../../../differential/same-reply.ts";
import { checkStreams, StreamRunner } from "../../../support/commands/stream-runner.ts";
import { hangLimitMs, seeds } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { streamFamily } from "../../../support/random-commands/streams.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { hasRedis } from "../../../support/redis/side-by-side.ts";

const ROUND_COMMANDS = 800;
const CHECKED_EVERY = 50;

/** Rounds the times in an XINFO or XPENDING reply to 1,000 s, and removes the details of Redis's radix tree. */
function withoutNoise(parts: readonly string[], reply: string, nowMs: number): string {
  if (parts[0] !== "xinfo" && parts[0] !== "xpending") return reply;
  const roughly = (text: string) => Math.round((text.length === 13 ? nowMs - Number(text) : Number(text)) / 1e6) + 0;
  if (parts[0] === "xpending") return reply.replaceAll(/(?<=\n:)\d+(?=\r\n:)/g, (idle) => `${roughly(idle)}`);
  return withoutLag(reply)
    .replaceAll(parts[2] === "capped" ? /(?<=radix-tree-nodes\r\n:)\d+/g : /(?<=radix-tree-\w+\r\n:)\d+/g, "")
    .replaceAll(/(?<=\nidle\r\n:)\d+|(?<=\n:)\d{13}(?=\r)/g, (time) => `${roughly(time)}`);
}

/** Returns the random commands for a seed. For half of the seeds, they first build streams of several pages. */
function commandsOf(seed: number): (readonly string[])[] {
  const random = new RandomSource(seed);
  const commands: (readonly string[])[] = [];
  if (seed % 4 >= 2) {
    for (let i = 0; i < 260; i++) for (const key of ["a", "capped"]) commands.push(["xadd", key, "5-*", "f", "v"]);
    commands.push("xgroup create a g 0".split(" "), "xreadgroup group g ann count 200 streams a >".split(" "));
  }
  for (let i = 0; i < ROUND_COMMANDS; i++) commands.push(streamFamily.generate(random));
  for (const key of ["a", "b", "capped"]) commands.push(["xinfo", "stream", key, "full", "count", "0"]);
  return commands;
}

describe.runIf(hasRedis)("compared with redis-server", () => {
  let redis: RedisServer;
  beforeAll(async () => {
    redis = await RedisServer.start();
  });
  afterAll(() => redis.stop());

  it.each(seeds({ first: 1, count: 4 }))(
    "random stream commands give the same replies, seed %i",
    async (seed) => {
      const runner = new StreamRunner({});
      const commands = commandsOf(seed);
      runner.protocol = seed % 2 === 0 ? 3 : 2;
      runner.nowMs = Date.now();
      // At feature level 2, the commands behave as in Redis 7.0. test/differential compares the later levels.
      runner.level = 2;
      await redis.exchange([["flushall"], ["hello", `${runner.protocol}`]]);
      const replies = await redis.exchange(commands);
      for (const [i, parts] of commands.entries()) {
        const ours = withoutNoise(parts, runner.runRaw(parts), runner.nowMs);
        const theirs = withoutNoise(parts, replies[i]?.toString("latin1") ?? "", runner.nowMs);
        if (ours !== theirs) expect(ours, `command ${i}: ${parts.join(" ").slice(0, 300)}`).toBe(theirs);
        if (i % CHECKED_EVERY === 0) checkStreams(runner.tx);
      }
      expect(replies.filter((reply) => reply[0] !== "-".charCodeAt(0)).length).toBeGreaterThan(commands.length / 4);
    },
    hangLimitMs(),
  );
});
