/** ioredis finds the master through Sentinel. It is given one Sentinel, and discovers the others through it. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { Redis } from "ioredis";
import { logErrors, url, writeThroughKill } from "./halves.js";

const { username, password } = new URL(url);
const redis = logErrors(
  new Redis({
    name: username,
    sentinels: [{ host: "127.0.0.1", port: Number(process.env.SENTINEL_PORTS.split(",")[0]) }],
    ...{ username, password, sentinelUsername: username, sentinelPassword: password },
    failoverDetector: true,
  }),
);
await once(redis, "failoverSubscribed");
const firstPort = redis.stream.remotePort;
assert.equal(await redis.incr("io-sentinel:visits"), 1);

await writeThroughKill(() => redis.rpush("io-sentinel:log", "in-flight"), () => redis.llen("io-sentinel:log"));

assert.equal(await redis.incr("io-sentinel:visits"), 2);
assert.notEqual(redis.stream.remotePort, firstPort);
process.exit(0);
