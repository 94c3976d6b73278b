/** rate-limiter-flexible: three servers of an API share a limit of 30 requests, which is neither exceeded nor reset by the kill. */

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";
import { logErrors, until, url, writeThroughKill } from "./halves.js";

const clients = [0, 1, 2].map(() => logErrors(new Redis(url)));
const limiters = clients.map((storeClient) => new RateLimiterRedis({ storeClient, points: 30, duration: 3600 }));

async function isAllowed(limiter) {
  try {
    await limiter.consume("alice");
    return true;
  } catch (refusal) {
    if (refusal instanceof RateLimiterRes) return false;
    throw refusal;
  }
}

async function countAllowed(requestCount) {
  const answers = await Promise.all(Array.from({ length: requestCount }, (_, i) => isAllowed(limiters[i % 3])));
  return answers.filter(Boolean).length;
}

assert.equal(await countAllowed(20), 20);

await writeThroughKill(() => limiters[0].consume("in-flight"), async () => (await limiters[0].get("in-flight"))?.consumedPoints ?? 0);

assert.equal(await countAllowed(40), 10);
const state = await limiters[1].get("alice");
assert.equal(state.consumedPoints, 60);
assert.ok(state.msBeforeNext > 0);
await limiters[2].block("alice", 1);
await until("the end of the block", () => isAllowed(limiters[0]));
process.exit(0);
