/** Random commands of a family, sent to a node with a real data plane and to a redis-server. The node's log is replayed, too. */

import { expect, vi } from "vitest";
import { LiveNode } from "./live-node.ts";
import { type CommandFamily, RandomSource } from "./random-commands/family.ts";
import { RedisServer, ReplySocket } from "./redis-server.ts";

const BATCH_COMMANDS = 50;
const SHOWN_CHARACTERS = 400;

export interface Comparison {
  readonly seed: number;
  readonly count: number;
  /** Gives what is compared of a reply; all its bytes by default. */
  readonly normalize?: (reply: string, command: readonly string[]) => string;
}

/** An even seed speaks RESP3. */
export async function expectSameAsRedis(family: CommandFamily, { seed, count, normalize }: Comparison): Promise<void> {
  // Redis orders texts by the locale.
  vi.stubEnv("LC_ALL", "C");
  const redis = await RedisServer.start();
  vi.unstubAllEnvs();
  const node = await LiveNode.start({ slots: 1, cacheBytes: 128 * 1024 });
  const client = await ReplySocket.connect(node.port);
  try {
    const random = new RandomSource(seed);
    await Promise.all([client, redis].map((server) => server.pipeline([["hello", seed % 2 === 0 ? "3" : "2"]])));
    for (let sent = 0; sent < count; sent += BATCH_COMMANDS) {
      const commands = Array.from({ length: BATCH_COMMANDS }, () => family.generate(random));
      const replies = await Promise.all([client.pipeline(commands), redis.pipeline(commands)]);
      for (const [i, command] of commands.entries()) {
        const [ours, theirs] = replies.map((all) => (all[i] as Buffer).toString("latin1")) as [string, string];
        if (ours === theirs) continue;
        const what = `command ${sent + i}: ${JSON.stringify(command).slice(0, SHOWN_CHARACTERS)}`;
        expect(normalize?.(ours, command) ?? ours, what).toBe(normalize?.(theirs, command) ?? theirs);
      }
    }
    const { live, replayed } = await node.digests();
    expect(replayed).toEqual(live);
    expect(node.complaints).toEqual([]);
  } finally {
    client.close();
    await Promise.all([redis.stop(), node.stop()]);
  }
}
