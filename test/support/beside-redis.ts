/** A node with a real data plane beside a redis-server, for suites that compare their decoded replies. */

import { afterAll, beforeAll } from "vitest";
import { LiveNode } from "./live-node.ts";
import { RedisServer, ReplySocket } from "./redis-server.ts";
import { type Decoded, decodeReplies } from "./reply-decoder.ts";

type Ask = (...command: readonly string[]) => Promise<{ ours: Decoded; theirs: Decoded }>;

/** Starts both before the suite that calls it, and stops them after it. Returns what sends one command to both. */
export function startBesideRedis(): Ask {
  let redis: RedisServer;
  let node: LiveNode;
  let client: ReplySocket;
  beforeAll(async () => {
    redis = await RedisServer.start();
    node = await LiveNode.start({ slots: 1 });
    client = await ReplySocket.connect(node.port);
  });
  afterAll(async () => {
    client.close();
    await Promise.all([redis.stop(), node.stop()]);
  });

  return async (...command) => {
    const [[ours], [theirs]] = await Promise.all([client.pipeline([command]), redis.pipeline([command])]);
    const decode = (bytes: Buffer | undefined) => decodeReplies(bytes as Buffer)[0] as Decoded;
    return { ours: decode(ours), theirs: decode(theirs) };
  };
}
