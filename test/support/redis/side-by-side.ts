/** Sends the same commands to a node with a real data plane and to this machine's redis-server 7.0, to compare the replies. */

import { spawnSync } from "node:child_process";
import { afterAll, beforeAll, expect, vi } from "vitest";
import { type Decoded, decodeReplies } from "../clients/reply-decoder.ts";
import { RespClient } from "../clients/resp-client.ts";
import { LiveNode } from "../nodes/live-node.ts";
import { canRun } from "../not-run.ts";
import { type CommandFamily, RandomSource } from "../random-commands/family.ts";
import { RedisServer } from "./redis-server.ts";

const version = /v=(\S+)/.exec(spawnSync("redis-server", ["--version"], { encoding: "utf8" }).stdout ?? "")?.[1];

export const hasRedis = canRun(
  "comparisons with redis-server",
  version?.startsWith("7.0.") === true
    ? ""
    : `redis-server is ${version ?? "not there"}, wanted is 7.0: make test-tools`,
);

interface Replies<T> {
  readonly ours: T;
  readonly theirs: T;
}

/** Returns the decoded replies, and in `raw` their bytes as latin1. */
type Ask = (...command: readonly string[]) => Promise<Replies<Decoded> & { readonly raw: Replies<string> }>;

/**
 * Starts a node and a redis-server before the calling suite, and stops them after it.
 * Returns a function that sends one command to both servers.
 */
export function startBesideRedis(): Ask {
  let redis: RedisServer;
  let node: LiveNode;
  let client: RespClient;
  beforeAll(async () => {
    redis = await RedisServer.start();
    node = await LiveNode.start({ slots: 1 });
    client = await RespClient.connect(node.port);
  });
  afterAll(async () => {
    client.close();
    await Promise.all([redis.stop(), node.stop()]);
  });

  return async (...command) => {
    const replies = await Promise.all([client.exchange([command]), redis.exchange([command])]);
    const [ours, theirs] = replies.flat() as [Buffer, Buffer];
    const decode = (bytes: Buffer) => decodeReplies(bytes)[0] as Decoded;
    const raw = { ours: ours.toString("latin1"), theirs: theirs.toString("latin1") };
    return { ours: decode(ours), theirs: decode(theirs), raw };
  };
}

const BATCH_COMMANDS = 50;
const SHOWN_CHARACTERS = 400;

export interface Comparison {
  readonly seed: number;
  readonly count: number;
  /** Returns the part of a reply that is compared. By default, the whole reply is compared. */
  readonly normalize?: (reply: string, command: readonly string[]) => string;
}

/**
 * Compares the replies to a family's random commands with Redis's. Then checks that replaying the node's log gives the same data.
 * An even seed uses RESP3.
 */
export async function expectSameAsRedis(family: CommandFamily, { seed, count, normalize }: Comparison): Promise<void> {
  // Set LC_ALL=C, because Redis sorts strings by the locale.
  vi.stubEnv("LC_ALL", "C");
  const redis = await RedisServer.start();
  vi.unstubAllEnvs();
  const node = await LiveNode.start({ slots: 1, cacheBytes: 128 * 1024 });
  const client = await RespClient.connect(node.port);
  try {
    const random = new RandomSource(seed);
    await Promise.all([client, redis].map((server) => server.exchange([["hello", seed % 2 === 0 ? "3" : "2"]])));
    for (let sent = 0; sent < count; sent += BATCH_COMMANDS) {
      const commands = Array.from({ length: BATCH_COMMANDS }, () => family.generate(random));
      const replies = await Promise.all([client.exchange(commands), redis.exchange(commands)]);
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
